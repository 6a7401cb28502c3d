// Access rights in the store: etcd's users, roles and permissions. Pure.
// Guarantees: a user's name fits into a certificate's common name, and no two clients share a user, not even in
// different clusters. Every role but `root` has rights only below the prefixes of its own cluster. A node writes no key
// that another node's agent or sidecar reads.
import { sha256Hex } from '#model/core/digest.ts';
import {
  clusterPrefix,
  covers,
  deployerPrefix,
  keyOf,
  prefixOf,
  reportsPrefix,
  secretsPrefix,
} from '#model/core/keys.ts';

/**
 * The roles that have direct access to the store, from the fewest rights to the most. Other users have only the API.
 */
export const directRoles = ['operator', 'admin'] as const;
export type DirectRole = (typeof directRoles)[number];

/** The agent of a node. A suspended one only reads. */
export interface NodeClient {
  kind: 'node';
  name: string;
  isSuspended?: boolean;
}

/** A client of etcd. */
export type StoreClient =
  | NodeClient
  /** A user with photoncloud-ctl. Without a role: keeps the current one, and a new user is an operator. */
  | { kind: 'operator'; name?: string; role?: DirectRole }
  /** `mesh`: the sidecar of any service. `etcd`: a member of the store itself, without rights. */
  | { kind: 'mesh' | 'controller' | 'etcd' };

interface StoreRight {
  prefix: string;
  write: boolean;
}

/** The rights of one role. Prefixes are written as in the Store port. */
export interface StoreRole {
  name: string;
  rights: readonly StoreRight[];
}

/** RFC 5280, ub-common-name. */
const maxNameLength = 64;

/** Returns the etcd user of a client. etcd reads it from the common name of the client's certificate. */
export function storeUser(clusterId: string, client: StoreClient): string {
  const name = 'name' in client && client.name !== undefined ? `-${client.name}` : '';
  const user = `${client.kind}${name}@${clusterId}`;
  return user.length <= maxNameLength ? user : `${client.kind}-${sha256Hex(user).slice(0, 40)}`;
}

/** Checks whether a name from `storeUser` is that of a node. */
export function isNodeUser(user: string): boolean {
  return user.startsWith('node-');
}

/** Checks whether a name from `storeUser` is that of a user with photoncloud-ctl. */
export function isOperatorUser(user: string): boolean {
  return user.startsWith('operator');
}

/** etcd's own role with all rights, including users and the keys of other clusters. Only this role can manage users. */
export const rootRole = 'root';

const read = (prefix: string): StoreRight => ({ prefix, write: false });
const write = (prefix: string): StoreRight => ({ prefix, write: true });

/** Returns the roles that a client of the store needs, each with its key ranges. */
export function storeRoles(clusterId: string, client: StoreClient): StoreRole[] {
  const role = (name: string) => `${rolePrefix(clusterId)}${name}`;
  switch (client.kind) {
    case 'node':
      return [
        {
          name: role('node'),
          rights: [
            read(keyOf(clusterId, 'cluster')),
            read(keyOf(clusterId, 'history')),
            read(keyOf(clusterId, 'ca')),
            read(prefixOf(clusterId, 'revoked-certificate')),
            read(prefixOf(clusterId, 'client-certificate')),
            read(prefixOf(clusterId, 'controller')),
            read(prefixOf(clusterId, 'peer')),
            read(prefixOf(clusterId, 'container-range')),
            read(prefixOf(clusterId, 'grant')),
            read(prefixOf(clusterId, 'policy')),
            read(prefixOf(clusterId, 'service-address')),
            read(prefixOf(clusterId, 'instance')),
            read(prefixOf(clusterId, 'call-target')),
          ],
        },
        {
          name: `${ownRolePrefix(clusterId)}${client.name}`,
          rights: [
            read(prefixOf(clusterId, 'assignment', client.name)),
            read(prefixOf(clusterId, 'volume-order', client.name)),
            read(keyOf(clusterId, 'ingress', client.name)),
            read(keyOf(clusterId, 'node', client.name)),
            ...[reportsPrefix(clusterId, client.name), keyOf(clusterId, 'liveness', client.name)].map(
              client.isSuspended ? read : write,
            ),
          ],
        },
      ];
    case 'mesh':
      return [
        {
          name: role('mesh'),
          rights: [
            read(keyOf(clusterId, 'cluster')),
            read(keyOf(clusterId, 'history')),
            read(prefixOf(clusterId, 'call-target')),
            read(prefixOf(clusterId, 'instance')),
            read(prefixOf(clusterId, 'policy')),
            read(prefixOf(clusterId, 'service-address')),
            read(prefixOf(clusterId, 'revoked-certificate')),
          ],
        },
      ];
    case 'operator':
      return rolesOfUser(clusterId, client.role ?? 'operator');
    case 'controller':
      return [{ name: rootRole, rights: [write('')] }];
    case 'etcd':
      return [];
  }
}

function rolesOfUser(clusterId: string, role: DirectRole): StoreRole[] {
  const rights = [clusterPrefix, deployerPrefix, secretsPrefix].map((prefix) => write(prefix(clusterId)));
  return [
    { name: `${rolePrefix(clusterId)}operator`, rights },
    ...(role === 'admin' ? [{ name: rootRole, rights: [write('')] }] : []),
  ];
}

/**
 * Returns the roles that must exist for a client. Operators share theirs, so that each is complete before a user gets
 * it.
 */
export function rolesFor(clusterId: string, client: StoreClient): StoreRole[] {
  return client.kind === 'operator' ? rolesOfUser(clusterId, 'admin') : storeRoles(clusterId, client);
}

/** Returns a user's role in the cluster, from its roles in etcd; undefined if it is not a user of this cluster. */
export function userRoleOf(clusterId: string, roles: readonly string[]): DirectRole | undefined {
  return directRoles.findLast((principal) =>
    rolesOfUser(clusterId, principal).every(({ name }) => roles.includes(name)),
  );
}

/** Checks whether one of the roles may read or write a key. */
export function isAllowed(roles: readonly StoreRole[], key: string, toWrite: boolean): boolean {
  return roles.some(({ rights }) => rights.some((right) => covers(right.prefix, key) && (right.write || !toWrite)));
}

/** Lists the store's clients for a cluster with these nodes. Other users keep their roles. */
export function clientsOf(nodes: readonly NodeClient[]): StoreClient[] {
  return [{ kind: 'controller' }, { kind: 'operator' }, { kind: 'mesh' }, ...nodes];
}

/** Returns the node that a role belongs to; undefined if it is not a node's own role in this cluster. */
export function nodeOfRole(clusterId: string, role: string): string | undefined {
  const prefix = ownRolePrefix(clusterId);
  return role.startsWith(prefix) ? role.slice(prefix.length) : undefined;
}

function rolePrefix(clusterId: string): string {
  return `photoncloud/${clusterId}/`;
}

function ownRolePrefix(clusterId: string): string {
  return `${rolePrefix(clusterId)}node/`;
}
