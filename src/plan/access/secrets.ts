// Decides what a user may do with a secret. Pure.
import { commandName } from '#model/core/advice.ts';
import { isTargetSecret, repositoryPathIn } from '#model/backups/backups.ts';
import { certificateStack } from '#model/ingress/dns-certificates.ts';
import {
  clusterScope,
  isAlertSecret,
  isLogReceiverSecret,
  isOidcSecret,
  type SecretId,
} from '#model/secrets/secrets.ts';
import { defaultIn } from '#model/stacks/defaults.ts';
import { loginIn } from '#plan/secrets/registry-logins.ts';
import type { UserRole } from '#plan/access/principal.ts';

/** Returns why the user may not read, compare or change a secret; undefined if that is allowed. */
export function secretRefusal(role: UserRole, { name, scope }: SecretId, isChange: boolean): string | undefined {
  if (isOidcSecret({ name, scope }))
    return role === 'admin'
      ? undefined
      : `the client secret for OIDC needs the role admin, and you have ${role}. Log in as an admin with ${commandName('login').text}`;
  if (isAlertSecret({ name, scope }) || isLogReceiverSecret({ name, scope })) {
    const what = isAlertSecret({ name, scope }) ? 'an alert channel' : 'the receiver of logs';
    if (!isChange) return `the URL of ${what} is only for controllers`;
    return role === 'viewer' || role === 'deployer'
      ? `${what} needs the role operator, and you have ${role}`
      : undefined;
  }
  const isTarget = isTargetSecret({ name, scope });
  if (isTarget && !isChange) return 'the keys of a backup target are only for controllers and nodes';
  if (isTarget || (!isChange && repositoryPathIn({ name, scope }) !== undefined))
    return role === 'viewer' || role === 'deployer'
      ? `the keys of backups need the role operator, and you have ${role}`
      : undefined;
  // A deployer reads those that its stack inherits through `inheritedSecret`.
  if (scope === clusterScope && defaultIn(name) !== undefined)
    return role === 'viewer' || role === 'deployer'
      ? `a default of the cluster needs the role operator, and you have ${role}`
      : undefined;
  if (scope === clusterScope) return "the cluster's own keys are only for controllers";
  if (scope === certificateStack && (role === 'viewer' || role === 'deployer'))
    return `the secrets of the stack ${certificateStack} need the role operator, and you have ${role}`;
  const login = loginIn({ name, scope });
  if (login && !isChange) return 'a registry login is only for controllers and nodes';
  if (login && login.stack === undefined && (role === 'viewer' || role === 'deployer'))
    return `a login for all stacks needs the role operator, and you have ${role}; a deployer can use --stack`;
  return role === 'viewer' ? 'this needs the role deployer, and you have viewer' : undefined;
}
