// The operator's audit chain, signed with a key in a file of this machine.
// Guarantees: opens the key and the chain only for the first write. If the key file can't be used, still records the
// write, in a separate chain.
import { join } from 'node:path';
import { asPhotonError } from '#model/core/errors.ts';
import type { AuditChain, AuditChainOptions } from '#store/audit/chain.ts';
import type { Environment } from './options.ts';
import { stateDirectory } from '#platform/user-directories.ts';

/** Returns the file with the operator's audit key for a cluster. */
export function auditKeyFile(env: Environment, clusterId: string): string {
  return join(stateDirectory(env), `audit-${clusterId}.key`);
}

/** Returns the operator's audit chain, which loads its key at the first write. */
export function openOperatorChain(
  options: Omit<AuditChainOptions, 'key'>,
  keyFile: string,
  warn: (text: string) => void,
): AuditChain {
  let opened: Promise<AuditChain> | undefined;
  const open = async (): Promise<AuditChain> => {
    // Loaded on demand, because most commands need neither keys nor certificates.
    const { auditKey, openAuditChain } = await import('#store/audit/chain.ts');
    const key = await auditKey(keyFile).catch((thrown: unknown) => {
      warn(
        `could not use the key of your audit records, so this record is signed with a temporary key: ${asPhotonError(thrown).explain()}\n`,
      );
      return auditKey(undefined);
    });
    return openAuditChain({ ...options, key, ignoresAge: true });
  };
  return {
    commit: async (group, acts) => (await (opened ??= open())).commit(group, acts),
    close: async () => (await opened)?.close(),
  };
}
