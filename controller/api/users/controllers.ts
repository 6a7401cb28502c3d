// Lists the controllers at which a client can continue, and their CAs.
import type { FastifyInstance } from 'fastify';
import { type ClusterAccess, controllersPath } from '#api/user-protocol.ts';
import type { ClusterStore } from '#platform/ports.ts';
import { controllerApis } from '#api/user-identity.ts';
import type { Callers } from './callers.ts';

export interface ControllersOptions extends ClusterStore {
  authorities: { bundlePem(): string };
}

export function addControllersRoute(
  app: FastifyInstance,
  { authorities, callers, clusterId, store }: ControllersOptions & { callers: Callers },
): void {
  app.get(controllersPath, { onRequest: callers.admit }, async (): Promise<ClusterAccess> => {
    const controllers = await controllerApis({ clusterId, store });
    return { cluster_id: clusterId, controllers: [...new Set(controllers)].sort(), roots_pem: authorities.bundlePem() };
  });
}
