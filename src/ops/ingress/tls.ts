// The certificates of routes.
import { type HostCertificate, hostCertificates } from '#plan/explain/findings/https.ts';
import type { OpContext } from '#ops/core/context.ts';
import { checkExists, listKind } from '#ops/store/read.ts';
import { type SecretsContext, withSecrets } from '#ops/core/secret-values.ts';

/** Returns each host with HTTPS on each ingress node. @role viewer for stacks */
export async function listHostCertificates(context: OpContext): Promise<HostCertificate[]> {
  const lists = await Promise.all(
    (['ingress', 'tls-report', 'node', 'liveness'] as const).map((kind) => listKind(context, kind)),
  );
  const rows = hostCertificates(lists.flat(), context.clock.now());
  if (rows.length === 0) await checkExists(context);
  return rows;
}

/**
 * Returns the root that clients of routes with `tls: internal` must trust; before it, that of an external CA. Throws as
 * `Secrets`.
 * @role viewer for stacks
 */
export async function readInternalRoot(context: SecretsContext): Promise<{ root_pem: string }> {
  await checkExists(context);
  return { root_pem: await withSecrets(context, (secrets) => secrets.internalRoot()) };
}
