// The certificates of routes.
import { type HostCertificate, hostCertificates } from '#plan/why/https.ts';
import type { OpContext } from './context.ts';
import { checkExists, listKind } from './records/read.ts';

/** Each host with HTTPS on each ingress node. */
export async function listHostCertificates(context: OpContext): Promise<HostCertificate[]> {
  const lists = await Promise.all((['ingress', 'tls-report', 'node', 'liveness'] as const).map((kind) => listKind(context, kind)));
  const rows = hostCertificates(lists.flat(), context.clock.now());
  if (rows.length === 0) await checkExists(context);
  return rows;
}
