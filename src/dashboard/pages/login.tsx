// Logs in by a link, a passkey or the cluster's OIDC provider. Also shown at any other address once the session has ended.
import { startAuthentication } from '@simplewebauthn/browser';
import { useMutation } from '@tanstack/react-query';
import { useEffect, useState } from 'react';
import { loginPaths } from '#api/people-protocol.ts';
import { call, post, statusOf } from '#dashboard/api/client.ts';
import { useLoginMethods } from '#dashboard/api/person.ts';
import { Failure, Loading, Notice } from '#dashboard/ui/layout.tsx';
import { Logo } from '#dashboard/ui/logo.tsx';
import { Command, Output } from '#dashboard/ui/text.tsx';

async function logInByPasskey(): Promise<void> {
  await post(loginPaths.passkey, await startAuthentication({ optionsJSON: await post(loginPaths.passkeyOptions) }));
}

/** Takes the token from the address. Returns it instead of using it if that could replace a session: any member can send a link. */
function useLink(run: (logIn: () => Promise<void>) => void): { token?: string; isChecking?: boolean } {
  const [link, setLink] = useState({});
  useEffect(() => {
    const redeem = (): void => {
      const token = location.hash.slice(1);
      if (location.pathname !== '/login' || token === '') return;
      history.replaceState(null, '', '/login');
      setLink({ isChecking: true });
      void call('whoAmI', {})
        .then(() => 200, statusOf)
        .then((status) => {
          setLink(status === 401 ? {} : { token });
          if (status === 401) run(() => post(loginPaths.link, { token }));
        });
    };
    redeem();
    addEventListener('hashchange', redeem);
    return () => removeEventListener('hashchange', redeem);
  }, [run]);
  return link;
}

export function Login() {
  const { data: methods } = useLoginMethods();
  const { mutate, error, isPending, isSuccess } = useMutation({
    networkMode: 'always',
    mutationFn: (logIn: () => Promise<void>) => logIn(),
    // Nothing of a previous session stays in the page's memory.
    onSuccess: () => (location.pathname === '/login' ? location.replace('/') : location.reload()),
  });
  const { token, isChecking } = useLink(mutate);
  const refusal = new URLSearchParams(location.search).get('error');
  return (
    <main className="alone">
      <title>Log in · PhotonCloud</title>
      <Logo />
      <h1>Log in</h1>
      {error && <Failure error={error} />}
      {refusal && !error && (
        <Notice tone="bad" title="The login failed">
          <p>This reason comes from the page's address. If another person sent you that address, do not trust it.</p>
          <Output label="Reason" text={refusal} />
        </Notice>
      )}
      {isChecking || isPending || isSuccess ? (
        <Loading />
      ) : token && !error ? (
        <div className="card padded column">
          <p>This link replaces your session, and logs you in as the person who created it. Use it only if you did.</p>
          <a className="button primary" href="/">
            Keep my session
          </a>
          <button type="button" onClick={() => mutate(() => post(loginPaths.link, { token }))}>
            Use the link
          </button>
        </div>
      ) : (
        <div className="card padded column">
          {methods?.oidc && (
            <a className="button primary" href={loginPaths.oidc}>
              Log in with single sign-on
            </a>
          )}
          {methods?.passkey && (
            <button type="button" onClick={() => mutate(logInByPasskey)}>
              Log in with a passkey
            </button>
          )}
          <p className="muted">{methods?.oidc || methods?.passkey ? 'Or get' : 'Get'} a login link in a terminal:</p>
          <Command text="photoncloud-ctl dashboard" />
        </div>
      )}
    </main>
  );
}
