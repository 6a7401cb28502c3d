// The page of an invitation's link. Opening it changes nothing, so a reload or a scanner of links does not use the
// invitation up.
import { useSyncExternalStore } from 'react';
import { useLoginMethods } from '#dashboard/api/current-user.ts';
import { Loaded } from '#dashboard/ui/layout.tsx';
import { Logo } from '#dashboard/ui/logo.tsx';
import { AddPasskey, PasswordForm, useAccount } from './own-login.tsx';

function onHashChange(notify: () => void): () => void {
  addEventListener('hashchange', notify);
  return () => removeEventListener('hashchange', notify);
}

/** Opens the dashboard, and removes the invitation's link from the browser's history. */
const enter = (): void => location.replace('/');

/** Shows the page on which an invited user sets up a login. */
export function Invitation() {
  // A mail program may add a full stop or a bracket.
  const invitation = useSyncExternalStore(onHashChange, () => /\w+/.exec(location.hash)?.[0] ?? 'none');
  const { data: methods } = useLoginMethods();
  const account = useAccount(invitation);
  return (
    <main className="alone">
      <title>Invitation · PhotonCloud</title>
      <Logo />
      <h1>Set up your login</h1>
      <Loaded query={account}>
        {(data) => (
          <div className="card padded column">
            <p>
              You are invited as <strong>{data.name}</strong>.{' '}
              {methods?.passkey ? 'Add a passkey, or choose' : 'Choose'} a password.
            </p>
            {methods?.passkey && <AddPasskey invitation={invitation} onDone={enter} />}
            <PasswordForm account={data} invitation={invitation} onDone={enter} />
          </div>
        )}
      </Loaded>
      {account.error && <a href="/">Go to the login</a>}
    </main>
  );
}
