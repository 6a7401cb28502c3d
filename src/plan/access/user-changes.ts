// Plans the changes in etcd that give its users the rights from src/plan/access/access-roles.ts. Pure.
// Guarantees: at every step, a user has only complete roles; after a partial change, the next plan contains the rest.
// Users and roles that this cluster does not name are never changed, and etcd's `root` is only created if it is
// missing.
import {
  nodeOfRole,
  type DirectRole,
  userRoleOf,
  rolesFor,
  rootRole,
  type StoreClient,
  storeRoles,
  storeUser,
} from './access-roles.ts';

export type StoreUserStep =
  | { step: 'add_role' | 'delete_role'; role: string }
  /** `read`: absent if the role may also read. */
  | { step: 'grant_right'; role: string; prefix: string; write: boolean; read?: false }
  | { step: 'revoke_right'; role: string; prefix: string }
  | { step: 'add_user' | 'delete_user'; user: string }
  | { step: 'grant_role' | 'revoke_role'; user: string; role: string };

export type StoreRight = 'read' | 'write' | 'readwrite';

/** The users and roles of etcd. Where no rights are compared, names are sufficient. */
export interface StoreUsers {
  /** User → its roles. */
  users: ReadonlyMap<string, readonly string[]>;
  /** Role → prefix → right. */
  roles: ReadonlyMap<string, ReadonlyMap<string, StoreRight>>;
}

/** All users and roles of a store, including those of other programs, as in an export. */
export interface SavedUsers {
  users: Record<string, string[]>;
  roles: Record<string, Record<string, StoreRight>>;
}

/** Returns the steps that add the saved users, roles and rights that another store lacks. */
export function stepsToRestore({ users, roles }: SavedUsers, found: StoreUsers): StoreUserStep[] {
  return [
    ...Object.entries(roles).flatMap(([role, rights]) => roleSteps(role, new Map(Object.entries(rights)), found)),
    ...Object.entries(users).flatMap(([user, own]) => userSteps(user, own, found)),
  ];
}

/**
 * Returns the steps that give these clients their etcd users, roles and rights, and revoke excess rights of their
 * roles.
 */
export function stepsToGrant(clusterId: string, clients: readonly StoreClient[], found: StoreUsers): StoreUserStep[] {
  const steps: StoreUserStep[] = [];
  const roles = new Map(
    clients.flatMap((client) => rolesFor(clusterId, client)).map((role) => [role.name, role.rights]),
  );
  for (const [role, rights] of roles) {
    const desired = new Map(rights.map(({ prefix, write }) => [prefix, write ? 'readwrite' : 'read'] as const));
    steps.push(...roleSteps(role, desired, found));
    if (role === rootRole) continue;
    for (const prefix of found.roles.get(role)?.keys() ?? [])
      if (!desired.has(prefix)) steps.push({ step: 'revoke_right', role, prefix });
  }
  for (const client of clients) {
    const own = storeRoles(clusterId, client).map(({ name }) => name);
    steps.push(
      ...(client.kind === 'operator'
        ? operatorSteps(clusterId, client, found)
        : userSteps(storeUser(clusterId, client), own, found)),
    );
  }
  return steps;
}

/**
 * Plans the steps that give a user a role. The previous role is revoked first, so that an interruption leaves no excess
 * rights.
 */
function operatorSteps(
  clusterId: string,
  client: Extract<StoreClient, { kind: 'operator' }>,
  found: StoreUsers,
): StoreUserStep[] {
  const user = storeUser(clusterId, client);
  const currentRoles = found.users.get(user) ?? [];
  const role = client.role ?? userRoleOf(clusterId, currentRoles) ?? 'operator';
  const desired = storeRoles(clusterId, { kind: 'operator', role }).map(({ name }) => name);
  const excess = new Set(
    rolesFor(clusterId, client).flatMap(({ name }) =>
      currentRoles.includes(name) && !desired.includes(name) ? [name] : [],
    ),
  );
  return [
    ...[...excess].map((name) => ({ step: 'revoke_role', user, role: name }) as const),
    ...userSteps(user, desired, found),
  ];
}

/** A user of the store who is a user, with the role in this cluster. */
export interface StoreOperator {
  user: string;
  role: DirectRole;
}

/** Picks the users of this cluster, with their roles, from the users of etcd. */
export function usersIn(clusterId: string, users: StoreUsers['users']): StoreOperator[] {
  return [...users].flatMap(([user, roles]) => {
    const role = userRoleOf(clusterId, roles);
    return role ? [{ user, role }] : [];
  });
}

/** Returns the steps that create a role of the store if it is missing, and grant the rights that it lacks. */
function roleSteps(role: string, desired: ReadonlyMap<string, StoreRight>, found: StoreUsers): StoreUserStep[] {
  const has = found.roles.get(role);
  const steps: StoreUserStep[] = has ? [] : [{ step: 'add_role', role }];
  // etcd's own role has all rights, and no list of them.
  if (role === rootRole) return steps;
  for (const [prefix, right] of desired) {
    if (has?.get(prefix) === right) continue;
    steps.push({
      step: 'grant_right',
      role,
      prefix,
      write: right !== 'read',
      ...(right === 'write' && { read: false }),
    });
  }
  return steps;
}

function userSteps(user: string, roles: readonly string[], found: StoreUsers): StoreUserStep[] {
  const has = found.users.get(user);
  return [
    ...(has ? [] : [{ step: 'add_user', user } as const]),
    ...roles.filter((role) => !has?.includes(role)).map((role) => ({ step: 'grant_role', user, role }) as const),
  ];
}

/**
 * Returns the steps that delete the etcd users of these clients, and the roles that only they have. A node's role is
 * deleted last, as it shows which node the user belonged to.
 */
export function stepsToRevoke(clusterId: string, clients: readonly StoreClient[], found: StoreUsers): StoreUserStep[] {
  return clients.flatMap((client) => {
    const user = storeUser(clusterId, client);
    const own = storeRoles(clusterId, client).filter(
      ({ name }) => nodeOfRole(clusterId, name) !== undefined && found.roles.has(name),
    );
    return [
      ...(found.users.has(user) ? [{ step: 'delete_user', user } as const] : []),
      ...own.map(({ name }) => ({ step: 'delete_role', role: name }) as const),
    ];
  });
}

/** Returns the nodes of this cluster that have a role in etcd. */
export function nodesWithRoles(clusterId: string, roles: Iterable<string>): StoreClient[] {
  return [...roles].flatMap((role) => {
    const name = nodeOfRole(clusterId, role);
    return name === undefined ? [] : [{ kind: 'node', name }];
  });
}
