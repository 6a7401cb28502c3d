// A cluster with volumes of all sorts.
import type { Service, Volume } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import type { OpContext } from '#ops/core/context.ts';
import { MemoryAgents } from './agents.ts';
import { putAs } from './context.ts';

export const measured_at = '2026-11-30T23:58:00Z';

/** Writes the records, and returns the agents of n1 and n2; that of n3 is down. */
export async function putVolumes(context: OpContext): Promise<MemoryAgents> {
  const created_at = '2026-11-01T00:00:00Z';
  const key = (kind: Parameters<typeof keyOf>[1], ...ids: string[]): string => keyOf('demo', kind, ...ids);
  await putAs(context, key('cluster'), { cluster_id: 'demo', environment: 'dev', created_at, uid: 'uid00000' });
  for (const [at, node_id] of ['n1', 'n2', 'n3'].entries())
    await putAs(context, key('node', node_id), { node_id, ip: `10.0.0.${at + 1}` });
  const service = (name: string, ...sources: string[]): Service => ({
    name,
    protocol: 'tcp',
    ports: { tcp: 1 },
    run: { image: 'x', volumes: sources.map((source) => ({ source, target: `/${source}`.replace('//', '/') })) },
  });
  const volume = (name: string, node_id: string, ...sources: string[]): Volume => ({
    service: name,
    slot: '0',
    node_id,
    sources,
    created_at,
  });
  await putAs(context, key('service', 'db'), service('db', 'db-data'));
  await putAs(context, key('service', 'backup'), service('backup', 'db-data'));
  await putAs(context, key('volume', 'db', '0'), volume('db', 'n1', 'db-data'));
  // Their services are deleted.
  await putAs(context, key('volume', 'app', '0'), volume('app', 'n2', 'old', '/srv/app'));
  await putAs(context, key('volume', 'wiki', '0'), volume('wiki', 'n2', 'legacy'));
  await putAs(context, key('volume', 'mail', '0'), volume('mail', 'n3', 'mails'));
  return new MemoryAgents({
    n1: { volumes: [{ source: 'db-data', is_own: true, size_bytes: 3 * 2 ** 30, measured_at }] },
    n2: {
      volumes: [
        { source: 'old', is_own: true, size_bytes: 2048, measured_at },
        { source: 'legacy', is_own: false, size_bytes: 1, measured_at },
        // No record of the cluster names it.
        { source: 'private', is_own: false },
      ],
    },
  });
}
