// A user or a pipeline that has logged in to the API, whatever the credential was.

/** The roles of users, from the fewest rights to the most. */
export const userRoles = ['viewer', 'deployer', 'operator', 'admin'] as const;
export type UserRole = (typeof userRoles)[number];

/** Without `stack`, the role holds for the whole cluster. */
export interface RoleBinding {
  role: UserRole;
  stack?: string;
}

/** `name` is the actor in the audit log. */
export interface Principal {
  name: string;
  roles: readonly RoleBinding[];
}

/** Returns the user's highest role in a stack or, without a stack, in the whole cluster. */
export function roleIn({ roles }: Principal, stack?: string): UserRole | undefined {
  return userRoles.findLast((role) =>
    roles.some((candidate) => candidate.role === role && (candidate.stack === undefined || candidate.stack === stack)),
  );
}

/** Checks whether the user has at least this role in a stack or, without a stack, in the whole cluster. */
export function hasRole(principal: Principal, needed: UserRole, stack?: string): boolean {
  const role = roleIn(principal, stack);
  return role !== undefined && userRoles.indexOf(role) >= userRoles.indexOf(needed);
}

/** Checks whether a user's writes count as those of a deployer. Direct access to the store, without a user, does not. */
export function isDeployer(principal: Principal | undefined): boolean {
  return principal !== undefined && !hasRole(principal, 'operator');
}

/** Checks whether a node's engine may unpack a user's images. `allowed`: the node's `policy.deployers`. */
export function mayPushImages(principal: Principal | undefined, allowed: readonly string[] | undefined): boolean {
  if (!principal || !allowed || !isDeployer(principal)) return true;
  return allowed.some((stack) => stack === '*' || hasRole(principal, 'deployer', stack));
}

/** Returns the stacks for which the user has a binding with at least this role. */
export function stacksWith({ roles }: Principal, needed: UserRole): string[] {
  return roles.flatMap(({ role, stack }) =>
    stack !== undefined && userRoles.indexOf(role) >= userRoles.indexOf(needed) ? stack : [],
  );
}
