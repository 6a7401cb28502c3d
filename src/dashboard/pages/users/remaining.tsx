// What a user or a token has created, after it has lost its login or a role.
import { commandLine } from '#model/core/advice.ts';
import { describeRoles } from '#dashboard/api/current-user.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { Notice } from '#dashboard/ui/layout.tsx';
import { Command } from '#dashboard/ui/text.tsx';

export function hasAny(remaining: ResultOf<'setUserRoles'>['remaining']): boolean {
  return Object.values(remaining).some(({ length }) => length > 0);
}

/**
 * After a user or token has lost rights, lists the tokens and invitations of it that were revoked, and the users,
 * tokens and store certificate that stay valid.
 */
export function Remaining({ name, ...remaining }: { name: string } & ResultOf<'disableUser'>) {
  const { tokens, ended_tokens: endedTokens, users, ended_invitations: ended, certificate } = remaining;
  return (
    <>
      {endedTokens.length > 0 && (
        <Notice tone="warn" title={`The tokens that ${name} has created are revoked`}>
          <p>{endedTokens.join(', ')}</p>
        </Notice>
      )}
      {ended.length > 0 && (
        <Notice tone="warn" title={`The open invitations from ${name} have ended`}>
          <p>Invite these users again: {ended.join(', ')}</p>
        </Notice>
      )}
      {users.length > 0 && (
        <Notice tone="warn" title={`${name} has invited these users, and so could have set their logins`}>
          <p>{users.join(', ')}</p>
        </Notice>
      )}
      {tokens.length > 0 && (
        <Notice tone="warn" title={`${name} has created these tokens, which stay valid`}>
          {tokens.map(({ id, roles, user }) => (
            <p key={id}>
              <code>{user}</code>: {describeRoles(roles)}
            </p>
          ))}
          <p>You can revoke them in API tokens on the page Users.</p>
        </Notice>
      )}
      {remaining.revoked_certificate && (
        <Notice tone="warn" title={`The certificate of ${name} for the store is revoked`} />
      )}
      {certificate && (
        <Notice tone="warn" title={`The certificate of ${name} for the store stays valid`}>
          <p>To revoke it, you need a terminal on a controller's machine, as root:</p>
          <Command text={commandLine('storeCredentials', { name: certificate, revoke: true })} />
        </Notice>
      )}
    </>
  );
}
