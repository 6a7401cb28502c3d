// The caller's own password, passkeys, personal tokens, VPN devices and sessions.
import { commandLine } from '#model/core/advice.ts';
import { statusOf } from '#dashboard/api/client.ts';
import { noteChanges } from '#dashboard/api/live.ts';
import { describeRoles, useLoginMethods, useCurrentUser } from '#dashboard/api/current-user.ts';
import { UserLogin } from '#dashboard/pages/login.tsx';
import { OwnDevices } from '#dashboard/pages/peers.tsx';
import { Loaded, Notice, Page, Section } from '#dashboard/ui/layout.tsx';
import { Command } from '#dashboard/ui/text.tsx';
import { CreateToken, Credentials } from './credentials.tsx';
import { AddPasskey, PasswordForm, useAccount } from './own-login.tsx';

const refresh = (): void => noteChanges();

export function Account() {
  const { data: principal } = useCurrentUser();
  const { data: methods } = useLoginMethods();
  const account = useAccount();
  if (!principal) return null;
  const { name, roles } = principal;
  return (
    <Page title="Account" summary={`${name}: ${describeRoles(roles)}`}>
      <div className="logins">
        {statusOf(account.error) === 404 ? (
          <Notice tone="idle" title="You have logged in with a certificate, a token or single sign-on">
            <p>Only an invited user has a password, passkeys and personal tokens.</p>
          </Notice>
        ) : (
          <Loaded query={account}>
            {(data) => (
              <>
                <Section title="Login">
                  <div className="card padded column own-login">
                    {data.may_change ? (
                      <>
                        {methods?.passkey && <AddPasskey onDone={refresh} />}
                        <PasswordForm account={data} onDone={refresh} />
                      </>
                    ) : (
                      <>
                        <p>To change your password, authenticator app or passkeys, log in again.</p>
                        <UserLogin name={name} onDone={refresh} />
                      </>
                    )}
                  </div>
                </Section>
                <Credentials type="passkey" user={name}>
                  {methods?.passkey === false
                    ? 'Browsers use passkeys only at a host name, not at an address.'
                    : 'With one, you log in without a password.'}
                </Credentials>
                <Credentials type="token" user={name} actions={<CreateToken isPersonal />}>
                  A personal token acts as you, and is revoked if your user is disabled. The command line asks for it,
                  or with --user for your password:
                  <Command text={commandLine('login', { url: location.origin })} />
                </Credentials>
                <OwnDevices user={name} />
              </>
            )}
          </Loaded>
        )}
        <Credentials type="session" user={name} />
      </div>
    </Page>
  );
}
