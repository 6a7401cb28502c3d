// Lists the controllers at which a client can continue, and their CAs.
import type { FastifyInstance } from 'fastify';
import { type ClusterAccess, controllersPath } from '#api/people-protocol.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { prefixOf } from '#model/core/keys.ts';
import type { ClusterStore } from '#platform/ports.ts';
import type { Callers } from './callers.ts';

export interface ControllersOptions extends ClusterStore {
  authorities: { bundlePem(): string };
}

export function addControllersRoute(
  app: FastifyInstance,
  { authorities, callers, clusterId, store }: ControllersOptions & { callers: Callers },
): void {
  app.get(controllersPath, { onRequest: callers.admit }, async (): Promise<ClusterAccess> => {
    const found = (await store.list(prefixOf(clusterId, 'controller'))).kvs.map((kv) => parseEntry(clusterId, kv));
    const controllers = found.flatMap((one) => (one?.ok && one.kind === 'controller' ? one.entry.record.api : []));
    return { cluster_id: clusterId, controllers: [...new Set(controllers)].sort(), roots_pem: authorities.bundlePem() };
  });
}
