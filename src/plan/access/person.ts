// A person or a pipeline that has logged in to the API, whatever the credential was.
import { type PersonRole, personRoles } from './access-roles.ts';

/** Without `stack`, the role holds for the whole cluster. */
export interface RoleBinding {
  role: PersonRole;
  stack?: string;
}

/** `name` is the actor in the audit. */
export interface Person {
  name: string;
  roles: readonly RoleBinding[];
}

/** The highest role that holds for the whole cluster. */
export function clusterRoleOf({ roles }: Person): PersonRole | undefined {
  return personRoles.findLast((role) => roles.some((one) => one.role === role && one.stack === undefined));
}
