// Logs in by a password, a passkey, a link or the cluster's OIDC provider. Also shown at any other address once the
// session has ended.
import { startAuthentication } from '@simplewebauthn/browser';
import { useMutation } from '@tanstack/react-query';
import { useEffect, useState } from 'react';
import { commandLine } from '#model/core/advice.ts';
import { loginPaths, type OidcLogin } from '#api/user-protocol.ts';
import { call, deviceSecret, post, statusOf } from '#dashboard/api/client.ts';
import { logIn, useLoginMethods } from '#dashboard/api/current-user.ts';
import { SecretField, TextField, useFields } from '#dashboard/ui/fields.tsx';
import { Failure, Loading } from '#dashboard/ui/layout.tsx';
import { Logo } from '#dashboard/ui/logo.tsx';

async function logInByPasskey(): Promise<void> {
  await logIn(loginPaths.passkey, await startAuthentication({ optionsJSON: await post(loginPaths.passkeyOptions) }));
}

interface UserLoginProps {
  /** Of a user that logs in again. */
  name?: string;
  onDone: () => void;
}

/** Shows the ways in which a user logs in. */
export function UserLogin({ name, onDone }: UserLoginProps) {
  const { data: methods } = useLoginMethods();
  const { values, bind } = useFields({ name: name ?? '', password: '', code: '' });
  const { mutate, error, isPending } = useMutation({
    gcTime: 0,
    mutationFn: (steps: () => Promise<void>) => steps(),
    onSuccess: onDone,
  });
  return (
    <form
      className="column"
      onSubmit={(event) => {
        event.preventDefault();
        mutate(() => logIn(loginPaths.password, { ...values, device: deviceSecret() }));
      }}
    >
      {methods?.passkey && (
        <button type="button" disabled={isPending} onClick={() => mutate(logInByPasskey)}>
          Log in with a passkey
        </button>
      )}
      <TextField label="Name" autoComplete="username" required readOnly={name !== undefined} {...bind('name')} />
      <SecretField label="Password" autoComplete="current-password" required {...bind('password')} />
      <TextField
        label="Code"
        hint="Only if you have set up an authenticator app"
        autoComplete="one-time-code"
        inputMode="numeric"
        {...bind('code')}
      />
      {error && <Failure error={error} />}
      <button type="submit" className="primary" disabled={isPending}>
        Log in
      </button>
    </form>
  );
}

/** Loads the dashboard again after a login, so that nothing of a previous session stays in memory. */
function enter(): void {
  if (location.pathname === '/login') location.replace('/');
  else location.reload();
}

/** Not in the storage of the tab: a provider may continue in another one, by a link in an email. */
const flowItem = 'photoncloud-oidc-flow';

async function openProvider(): Promise<void> {
  const { flow, url } = await post<OidcLogin>(loginPaths.oidc);
  localStorage.setItem(flowItem, flow);
  location.assign(url);
}

/** Finishes the login if the OIDC provider has sent the browser here. */
function useProviderReturn(run: (steps: () => Promise<void>) => void): void {
  useEffect(() => {
    const query = location.search;
    if (location.pathname !== '/login' || !new URLSearchParams(query).has('state')) return;
    history.replaceState(null, '', '/login');
    const flow = localStorage.getItem(flowItem) ?? '';
    localStorage.removeItem(flowItem);
    run(() => logIn(loginPaths.oidcSession, { flow, query }));
  }, [run]);
}

/**
 * Handles a login link, whose token is in the URL's fragment. Without a session, it logs in through `run`. Otherwise it
 * returns the token, so that the user can confirm: any member can send a link that would replace the session.
 */
function useLink(run: (steps: () => Promise<void>) => void): { token?: string; isChecking?: boolean } {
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
          if (status === 401) run(() => logIn(loginPaths.link, { token }));
        });
    };
    redeem();
    addEventListener('hashchange', redeem);
    return () => removeEventListener('hashchange', redeem);
  }, [run]);
  return link;
}

/** Shows the login page: for a password, a passkey, single sign-on, or a login link. */
export function Login() {
  const { data: methods } = useLoginMethods();
  const { mutate, error, isPending, isSuccess } = useMutation({
    mutationFn: (steps: () => Promise<void>) => steps(),
    onSuccess: enter,
  });
  const { token, isChecking } = useLink(mutate);
  useProviderReturn(mutate);
  const provider = useMutation({ mutationFn: openProvider });
  const failure = provider.error ?? error;
  return (
    <main className="alone">
      <title>Log in · PhotonCloud</title>
      <Logo />
      <h1>Log in</h1>
      {failure && <Failure error={failure} />}
      {isChecking || isPending || isSuccess ? (
        <Loading />
      ) : token && !error ? (
        <div className="card padded column">
          <p>This link replaces your session, and logs you in as the user who created it. Use it only if you did.</p>
          <a className="button primary" href="/">
            Keep my session
          </a>
          <button type="button" onClick={() => mutate(() => logIn(loginPaths.link, { token }))}>
            Use the link
          </button>
        </div>
      ) : (
        <div className="card padded column">
          {methods?.oidc && (
            <button type="button" className="primary" onClick={() => provider.mutate()}>
              Log in with single sign-on
            </button>
          )}
          <UserLogin onDone={enter} />
          <p className="muted">
            No login? Ask an admin for an invitation. An operator also gets a link with{' '}
            <code>{commandLine('createLoginLink')}</code>.
          </p>
        </div>
      )}
    </main>
  );
}
