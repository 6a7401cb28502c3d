// Sessions, passkeys and API tokens. A person sees the own ones, and an operator all.
import { startRegistration } from '@simplewebauthn/browser';
import { useMutation } from '@tanstack/react-query';
import { type ReactNode, useState } from 'react';
import { Link } from 'wouter';
import { loginPaths } from '#api/people-protocol.ts';
import { post } from '#dashboard/api/client.ts';
import { noteChanges } from '#dashboard/api/live.ts';
import { useLoginMethods } from '#dashboard/api/person.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import type { InputOf, ResultOf } from '#dashboard/api/types.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { Empty, Failure, Field, Page, Section } from '#dashboard/ui/layout.tsx';
import { LoadedTable } from '#dashboard/ui/table.tsx';
import { Command, ctl, printable, Time, wordsOf } from '#dashboard/ui/text.tsx';

type Credential = ResultOf<'listSessions'>[number];
type Role = InputOf<'createApiToken'>['role'];

const types = {
  session: { title: 'Sessions', name: 'Login', list: 'listSessions', verb: 'end', end: 'endSession' },
  passkey: { title: 'Passkeys', name: 'Device', list: 'listPasskeys', verb: 'delete', end: 'deletePasskey' },
  token: { title: 'API tokens', name: 'Purpose', list: 'listApiTokens', verb: 'revoke', end: 'revokeApiToken' },
} as const;

const rolesOf = ({ roles }: Credential): string => roles.map(({ role, stack }) => (stack ? `${role} of ${stack}` : role)).join(', ');

export function People() {
  const { data: methods } = useLoginMethods();
  const adding = useMutation({
    async mutationFn() {
      const response = await startRegistration({ optionsJSON: await post(loginPaths.newPasskeyOptions) });
      await post(loginPaths.newPasskey, { response, name: navigator.platform || 'browser' });
    },
    onSuccess: () => noteChanges(),
  });
  // No `Action`: the browser asks for the confirmation, and there is no such command.
  const add = methods?.passkey && (
    <button type="button" disabled={adding.isPending} onClick={() => adding.mutate()}>
      Add a passkey
    </button>
  );
  return (
    <Page title="People and tokens" summary="The logins of people and pipelines">
      <div className="logins">
        <Credentials type="session" />
        <Credentials type="passkey" actions={add} error={adding.error}>
          {methods?.passkey === false
            ? 'Browsers use passkeys only at a host name, not at an address.'
            : 'With one, you log in without a link.'}
        </Credentials>
        <Credentials type="token" actions={<CreateToken />}>
          A token lets a pipeline deploy, also limited to one stack. Operators create tokens.
        </Credentials>
      </div>
    </Page>
  );
}

interface CredentialsProps {
  type: keyof typeof types;
  actions?: ReactNode;
  error?: Error | null;
  /** Shown if there is none. */
  children?: ReactNode;
}

function Credentials({ type, actions, error, children }: CredentialsProps) {
  const { title, name, list, verb, end } = types[type];
  // The stream of changes has no credentials.
  const credentials = useOperation(list, {}, { watch: [], everyMs: 5000 });
  const ending = ({ id, user, is_current: isCurrent }: Credential) => (
    <Action
      label={wordsOf(verb)}
      look="danger"
      title={`${wordsOf(verb)} the ${type} of ${user}`}
      operation={end}
      input={{ id }}
      changes={[
        { subject: `${type}/${id}`, action: 'delete', notes: [isCurrent ? 'this logs you out' : 'the logins that came from it end too'] },
      ]}
      command={ctl(type, verb, id)}
    />
  );
  return (
    <Section title={title} note={credentials.data?.length || undefined} actions={actions}>
      {error && <Failure error={error} />}
      <LoadedTable
        label={`${type}s`}
        query={credentials}
        first={10}
        keyOf={({ id }) => id}
        textOf={(one) => `${one.user} ${one.name} ${rolesOf(one)}`}
        empty={<Empty title={`No ${type}s yet`}>{children}</Empty>}
        columns={[
          {
            title: 'Name',
            cell: ({ user, is_current: isCurrent }) => (
              <>
                <Link href={`/audit?actor=${encodeURIComponent(user)}`}>{printable(user)}</Link>
                {isCurrent && <span className="muted"> · this browser</span>}
              </>
            ),
          },
          { title: name, kind: 'detail', cell: (one) => printable(one.name ?? '') },
          { title: 'Roles', kind: 'detail', cell: (one) => <span className="muted">{rolesOf(one)}</span> },
          { title: 'Created', kind: 'detail', cell: ({ created_at: at }) => <Time at={at} /> },
          { title: 'Expires', kind: 'detail', cell: ({ expires_at: at }) => <Time at={at} /> },
          { title: 'Actions', kind: 'actions', cell: ending },
        ]}
      />
    </Section>
  );
}

const roles: readonly Role[] = ['viewer', 'deployer', 'operator', 'admin'];
const defaults = { name: '', role: 'deployer', stacks: '', days: '90' };

function CreateToken() {
  const [fields, setFields] = useState(defaults);
  const { name, role, days } = fields;
  const stacks = fields.stacks.split(/[ ,]+/).filter(Boolean);
  const bound = (field: keyof typeof defaults) => ({
    value: fields[field],
    onChange: ({ target }: { target: { value: string } }) => setFields({ ...fields, [field]: target.value }),
  });
  const flags = ['--role', role, ...stacks.flatMap((stack) => ['--stack', stack]), '--ttl', `${days}d`, ...(name ? ['--name', name] : [])];
  return (
    <Action
      label="Create a token"
      title="Create an API token"
      operation="createApiToken"
      input={{ role: role as Role, stacks, ttlMs: Number(days) * 86_400_000, ...(name !== '' && { name }) }}
      changes={[{ subject: 'token', action: 'create', notes: [`it is ${role} of ${stacks.join(', ') || 'the whole cluster'}`] }]}
      command={ctl('token', 'create', ...flags)}
      onOpen={() => setFields(defaults)}
      showResult={({ token }) => (
        <>
          <p>Copy the token now. It is shown only once.</p>
          <Command text={token} />
        </>
      )}
    >
      <div className="fields">
        <Field label="Purpose">
          <input placeholder="Pipeline of the shop" {...bound('name')} />
        </Field>
        <Field label="Days until it expires">
          <input type="number" min={1} max={365} required {...bound('days')} />
        </Field>
        <Field label="Role">
          <select {...bound('role')}>
            {roles.map((one) => (
              <option key={one}>{one}</option>
            ))}
          </select>
        </Field>
        <Field label="Stacks">
          <input placeholder="The whole cluster" autoCapitalize="off" {...bound('stacks')} />
        </Field>
      </div>
    </Action>
  );
}
