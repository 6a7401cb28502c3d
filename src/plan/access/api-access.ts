// Decides what a person may ask of an agent's API. Pure.
// Guarantees: an unknown, expired or revoked certificate gets nothing. A function does not compile without the role that it needs.
import type { ClientCertificate, NodePolicy, RevokedCertificate } from '#model/core/generated.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { type PersonRole, personRoles } from './access-roles.ts';
import { ruleAgainstPushes } from '#plan/grants/node-policy.ts';
import { isRefused } from '#plan/certificates/revocation.ts';

/** The functions of the API, each with the rule of the node's policy that can switch it off, and with the role that it needs. */
const functions = {
  logs: { rule: 'logs', role: 'viewer' },
  /** Logs of the node's own programs, which have the addresses of callers and operators. */
  program_logs: { rule: 'logs', role: 'operator' },
  tunnel: { rule: 'tunnel', role: 'operator' },
  usage: { rule: 'usage', role: 'viewer' },
  debug: { rule: 'debug', role: 'operator' },
  /** It uses the channel of `debug`, so it needs that too. */
  exec: { rule: 'exec', role: 'operator' },
  /** To delete one. */
  volumes: { rule: 'volumes', role: 'operator' },
  /** To send the files of a new volume. They count only for a service whose record has their hash. */
  archives: { rule: 'volumes', role: 'deployer' },
  /** To find the data of other programs, at any path that an operator can grant. */
  data: { rule: 'volumes', role: 'operator' },
  /** To learn whether Docker Compose has a project with the name of a stack. */
  project: { rule: 'volumes', role: 'deployer' },
  /** To send an image: a deployer chooses images anyway. The rules about images switch it off. */
  push: { rule: undefined, role: 'deployer' },
} as const satisfies Record<string, { rule: keyof NodePolicy | undefined; role: PersonRole }>;
export type ApiFunction = keyof typeof functions;

export function roleForFunction(asked: ApiFunction): PersonRole {
  return functions[asked].role;
}

/** Whether the certificate is valid now. */
export function isAccepted(client: ClientCertificate, revocation: RevokedCertificate | undefined, nowMs: number): boolean {
  return (parseTimestamp(client.expires_at) ?? 0) > nowMs && !(revocation && isRefused(revocation, nowMs));
}

/** Why the person may not use a function on this node; undefined if it is allowed. */
export function functionRefusal(asked: ApiFunction, { role }: Pick<ClientCertificate, 'role'>, policy: NodePolicy): string | undefined {
  const { role: needed, rule } = functions[asked];
  if (personRoles.indexOf(role) < personRoles.indexOf(needed)) return `this needs the role ${needed}, and you have ${role}`;
  const against = rule === undefined ? ruleAgainstPushes(policy) : policy[rule] === false ? rule : undefined;
  return against && `the policy of this node does not allow it (policy.${against})`;
}
