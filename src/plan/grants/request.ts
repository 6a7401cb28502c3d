// Decides what an operator is asked before a grant is written, and what the confirmation holds for. Pure.
import { backupCommandsOf } from '#model/backups/backups.ts';
import { canonicalJson, sha256Hex } from '#model/core/digest.ts';
import type { Grant, Service } from '#model/core/generated.ts';
import { requestedDatabasesOf, urlSecretOf } from '#model/databases/requests.ts';
import { type SecretId, secretKey } from '#model/secrets/secrets.ts';
import { withVersions } from '#plan/secrets/versions.ts';
import { describeHostAccess, type OthersSecret } from './describe-access.ts';
import { workloadOfService } from './grants.ts';
import { accessBeyond } from './host-access.ts';
import type { Reserved } from './reserved.ts';

/** What an operator confirms. */
export type GrantTerms = Pick<Grant, 'service' | 'access' | 'spec_sha256' | 'later_revisions' | 'placement'>;

/** A grant that needs an operator's confirmation. */
export interface AccessRequest extends GrantTerms {
  /** Digest of the terms and of `executes`: a confirmation holds for nothing else. */
  id: string;
  /** What each entry of `access` permits, in plain words. */
  descriptions: string[];
  /** The part of `access` that the present grant has already. */
  granted: string[];
  /** The stack of the service, which has its secrets. */
  stack?: string;
  /** Apart from what the operator has just typed, `executes` is what another grant holds for. */
  is_seen?: true;
  /** `executes` comes from the store, and not from the operator's documents. */
  is_stored?: true;
  /** The versions of secrets that another user has set. */
  secrets?: OthersSecret[];
  /** The fields of the service that decide what executes. */
  executes: Partial<
    Pick<Service, 'run' | 'ports' | 'protocol' | 'extra_ports' | 'health' | 'pre_stop' | 'backup' | 'mesh_mode'>
  >;
}

/**
 * Returns the request that an operator must confirm for a grant with these terms. Its `id` is a digest of the terms and
 * of what the service executes, so a confirmation holds for nothing else. `after`: the service after the change.
 * `supplied`: the secrets that the same operation stores.
 */
export function accessRequestOf(
  terms: GrantTerms,
  {
    after,
    grant,
    othersSecrets,
    reserved,
  }: { after: Service; grant: Grant | undefined; othersSecrets: readonly OthersSecret[]; reserved: Reserved },
  supplied: readonly SecretId[] = [],
): AccessRequest {
  // The call that carries the confirmation generates the passwords of new databases again, so the id leaves out the
  // versions of their URLs.
  const newUrlSecrets = new Set(requestedDatabasesOf(after).map(urlSecretOf).map(secretKey)).intersection(
    new Set(supplied.map(secretKey)),
  );
  const withoutUrlVersions = withVersions(after, (used) => (newUrlSecrets.has(secretKey(used)) ? '' : undefined));
  const spec = terms.spec_sha256 && workloadOfService(withoutUrlVersions, reserved).spec;
  const notYetGranted = accessBeyond(grant?.access ?? [], terms.access);
  return {
    ...terms,
    id: sha256Hex(canonicalJson({ terms: { ...terms, spec_sha256: spec }, executes: executesOf(withoutUrlVersions) })),
    descriptions: terms.access.map(describeHostAccess),
    granted: terms.access.filter((access) => !notYetGranted.includes(access)),
    executes: executesOf(after),
    ...(othersSecrets.length > 0 && { secrets: [...othersSecrets] }),
    ...(after.stack !== undefined && { stack: after.stack }),
  };
}

function executesOf(service: Service): AccessRequest['executes'] {
  const names = ['run', 'ports', 'protocol', 'extra_ports', 'health', 'pre_stop', 'mesh_mode'];
  return {
    ...Object.fromEntries(Object.entries(service).filter(([name]) => names.includes(name))),
    ...backupCommandsOf(service),
  };
}
