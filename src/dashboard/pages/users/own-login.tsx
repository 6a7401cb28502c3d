// Sets a user's own password, TOTP and passkeys: after an invitation, or on the page Account. These are no `Action`s:
// no command does the same, and they have no difference to show.
import { startRegistration } from '@simplewebauthn/browser';
import { useMutation, useQuery } from '@tanstack/react-query';
import { Secret, TOTP } from 'otpauth/slim';
import { useState } from 'react';
import {
  type Account,
  accountPaths,
  type BrowserSession,
  type NewPassword,
  passwordLength,
} from '#api/user-protocol.ts';
import { deviceSecret, send, sessionKey } from '#dashboard/api/client.ts';
import { CheckField, CopyField, SecretField, TextField, useFields } from '#dashboard/ui/fields.tsx';
import { Failure } from '#dashboard/ui/layout.tsx';
import { QrCode } from '#dashboard/ui/qr-code.tsx';

interface ChangeProps {
  /** The fragment of the link; absent: the session is the proof. */
  invitation?: string;
  onDone: () => void;
}

/** Sends a request about the account; with a body, a POST. */
async function ask<R>(path: string, invitation: string | undefined, body?: unknown): Promise<R | undefined> {
  const headers = {
    'content-type': 'application/json',
    ...(invitation !== undefined && { authorization: `Bearer ${invitation}` }),
  };
  const response = await send(path, {
    headers,
    ...(body !== undefined && { method: 'POST', body: JSON.stringify(body) }),
  });
  return response.status === 204 ? undefined : ((await response.json()) as R);
}

/** Saves a change, and keeps the session that an invitation gives. */
async function save(path: string, invitation: string | undefined, body: unknown): Promise<void> {
  const session = await ask<BrowserSession>(path, invitation, body);
  if (session) sessionKey.save(session.key);
}

/**
 * Returns the query for the user's own account, or for that of an invitation. Fails with the status 404 for a login
 * that is no user.
 */
export function useAccount(invitation?: string) {
  return useQuery({
    queryKey: ['account', invitation],
    queryFn: async () => (await ask<Account>(accountPaths.account, invitation)) as Account,
    meta: { watch: [] },
  });
}

export function AddPasskey({ invitation, onDone }: ChangeProps) {
  const { mutate, error, isPending } = useMutation({
    async mutationFn() {
      const response = await startRegistration({
        optionsJSON: (await ask(accountPaths.passkeyOptions, invitation, {})) as never,
      });
      await save(accountPaths.passkey, invitation, { response, name: navigator.platform || 'browser' });
    },
    onSuccess: onDone,
  });
  return (
    <>
      <button type="button" disabled={isPending} onClick={() => mutate()}>
        Add a passkey
      </button>
      {error && <Failure error={error} />}
    </>
  );
}

/** Shows the form in which users set their password and their authenticator app. */
export function PasswordForm({ account, invitation, onDone }: ChangeProps & { account: Account }) {
  const { values, bind, reset } = useFields({ password: '', repeated: '', code: '' });
  const [usesTotp, setUsesTotp] = useState(account.has_totp);
  const [seed, setSeed] = useState(() => new Secret().base32);
  const isNewTotp = usesTotp && !account.has_totp;
  const { mutate, error, isPending, isSuccess } = useMutation({
    gcTime: 0,
    async mutationFn() {
      const { code, password, repeated } = values;
      if (password !== repeated) throw new Error('the two passwords differ');
      const totp = isNewTotp ? { seed, code } : false;
      const body: NewPassword = {
        ...(password !== '' && { password }),
        ...(usesTotp !== account.has_totp && { totp }),
      };
      await save(accountPaths.password, invitation, { ...body, device: deviceSecret() });
    },
    onSuccess() {
      reset();
      setSeed(new Secret().base32);
      onDone();
    },
  });
  const isUnchanged = account.has_password && values.password === '' && usesTotp === account.has_totp;
  return (
    <form
      className="column"
      onSubmit={(event) => {
        event.preventDefault();
        mutate();
      }}
    >
      <TextField label="Name" autoComplete="username" readOnly value={account.name} />
      <SecretField
        label="New password"
        hint={`At least ${passwordLength.min} characters${account.has_password ? '. Leave it empty to keep your password' : ''}`}
        required={!account.has_password}
        minLength={passwordLength.min}
        {...bind('password')}
      />
      <SecretField label="Repeat the password" required={values.password !== ''} {...bind('repeated')} />
      <CheckField
        label="Also ask for a code of an authenticator app (TOTP)"
        checked={usesTotp}
        onChange={setUsesTotp}
      />
      {isNewTotp && (
        <>
          <QrCode
            label="QR code for your authenticator app"
            width={220}
            text={new TOTP({
              issuer: `PhotonCloud ${location.hostname.replaceAll(':', '-')}`,
              label: account.name,
              secret: seed,
            }).toString()}
          />
          <CopyField label="Key" hint="Scan the QR code with your app, or enter this key there" text={seed} />
          <TextField
            label="Code"
            hint="The six digits that the app shows"
            inputMode="numeric"
            required
            {...bind('code')}
          />
        </>
      )}
      {error && <Failure error={error} />}
      <button type="submit" className="primary" disabled={isPending || isUnchanged}>
        Save the password
      </button>
      <p role="status" className="muted">
        {isSuccess && isUnchanged && 'Saved.'}
      </p>
    </form>
  );
}
