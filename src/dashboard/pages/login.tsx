// Logs in by a link, a passkey or the cluster's OIDC provider. Also shown at any other address once the session has ended.
import { startAuthentication } from '@simplewebauthn/browser';
import { useMutation } from '@tanstack/react-query';
import { useEffect } from 'react';
import { loginPaths } from '#api/people-protocol.ts';
import { post } from '#dashboard/api/client.ts';
import { useLoginMethods } from '#dashboard/api/person.ts';
import { Failure, Loading, Notice } from '#dashboard/ui/layout.tsx';
import { Logo } from '#dashboard/ui/logo.tsx';
import { Command } from '#dashboard/ui/text.tsx';

async function logInByPasskey(): Promise<void> {
  await post(loginPaths.passkey, await startAuthentication({ optionsJSON: await post(loginPaths.passkeyOptions) }));
}

export function Login() {
  const { data: methods } = useLoginMethods();
  const { mutate, error, isPending, isSuccess } = useMutation({
    networkMode: 'always',
    mutationFn: (logIn: () => Promise<void>) => logIn(),
    // Nothing of a previous session stays in the page's memory.
    onSuccess: () => (location.pathname === '/login' ? location.replace('/') : location.reload()),
  });
  useEffect(() => {
    const redeem = (): void => {
      const token = location.hash.slice(1);
      if (location.pathname !== '/login' || token === '') return;
      history.replaceState(null, '', '/login');
      mutate(() => post(loginPaths.link, { token }));
    };
    redeem();
    addEventListener('hashchange', redeem);
    return () => removeEventListener('hashchange', redeem);
  }, [mutate]);
  const refusal = new URLSearchParams(location.search).get('error');
  return (
    <main className="alone">
      <title>Log in · PhotonCloud</title>
      <Logo />
      <h1>Log in</h1>
      {error && <Failure error={error} />}
      {refusal && !error && (
        <Notice tone="bad" title="The login was refused">
          <p>{refusal}</p>
        </Notice>
      )}
      {isPending || isSuccess ? (
        <Loading />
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
