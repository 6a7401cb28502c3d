// A person or a pipeline that has logged in to the API, whatever the credential was.

/** The roles of users, from the fewest rights to the most. */
export const personRoles = ['viewer', 'deployer', 'operator', 'admin'] as const;
export type PersonRole = (typeof personRoles)[number];

/** Without `stack`, the role holds for the whole cluster. */
export interface RoleBinding {
  role: PersonRole;
  stack?: string;
}

/** `name` is the actor in the audit log. */
export interface Person {
  name: string;
  roles: readonly RoleBinding[];
}

/** Returns the user's highest role in a stack or, without a stack, in the whole cluster. */
export function roleIn({ roles }: Person, stack?: string): PersonRole | undefined {
  return personRoles.findLast((role) =>
    roles.some((candidate) => candidate.role === role && (candidate.stack === undefined || candidate.stack === stack)),
  );
}

/** Checks whether the user has at least this role in a stack or, without a stack, in the whole cluster. */
export function hasRole(person: Person, needed: PersonRole, stack?: string): boolean {
  const role = roleIn(person, stack);
  return role !== undefined && personRoles.indexOf(role) >= personRoles.indexOf(needed);
}

/** Checks whether a user's writes count as those of a deployer. Direct access to the store, without a user, does not. */
export function isDeployer(person: Person | undefined): boolean {
  return person !== undefined && !hasRole(person, 'operator');
}

/** Checks whether a node's engine may unpack a user's images. `allowed`: the node's `policy.deployers`. */
export function mayPushImages(person: Person | undefined, allowed: readonly string[] | undefined): boolean {
  if (!person || !allowed || !isDeployer(person)) return true;
  return allowed.some((stack) => stack === '*' || hasRole(person, 'deployer', stack));
}

/** Returns the stacks for which the user has a binding with at least this role. */
export function stacksWith({ roles }: Person, needed: PersonRole): string[] {
  return roles.flatMap(({ role, stack }) =>
    stack !== undefined && personRoles.indexOf(role) >= personRoles.indexOf(needed) ? stack : [],
  );
}
