// The tables of sessions, passkeys and API tokens, and the form for a new token.
import { type ReactNode, useState } from 'react';
import { Link } from 'wouter';
import { commandLine } from '#model/core/advice.ts';
import { describeRoles, type Roles } from '#dashboard/api/current-user.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { CopyField, SelectField, TextField, useFields } from '#dashboard/ui/fields.tsx';
import { Empty, Loaded, Section } from '#dashboard/ui/layout.tsx';
import { type Column, Table } from '#dashboard/ui/table.tsx';
import { printable, Time, wordsOf } from '#dashboard/ui/text.tsx';
import { Remaining } from './remaining.tsx';

type Credential = ResultOf<'listSessions'>[number];
export type Role = Roles[number]['role'];

export const roleNames: readonly Role[] = ['viewer', 'deployer', 'operator', 'admin'];
/** Spread it into the field for the name of a user or a token. */
export const actorRule = {
  pattern: '[a-z0-9][a-z0-9._\\-]{0,31}',
  title: 'Lower-case letters, digits, dots and dashes',
} as const;

const types = {
  session: { title: 'Sessions', name: 'Login', list: 'listSessions', verb: 'end', end: 'endSession' },
  passkey: { title: 'Passkeys', name: 'Device', list: 'listPasskeys', verb: 'delete', end: 'deletePasskey' },
  token: { title: 'API tokens', name: 'Name', list: 'listApiTokens', verb: 'revoke', end: 'revokeApiToken' },
} as const;

/** Shows a name in the audit log, with a link to its records there. */
export function Actor({ name }: { name: string }) {
  return <Link href={`/audit?actor=${encodeURIComponent(name)}`}>{printable(name)}</Link>;
}

interface CredentialsProps {
  type: keyof typeof types;
  /** Only those of this user; by default all that the caller may see. */
  user?: string;
  actions?: ReactNode;
  /** Shown if there is none. */
  children?: ReactNode;
}

/** Lists the credentials of one type, of one user or of all, each with the action that ends it. */
export function Credentials({ type, user, actions, children }: CredentialsProps) {
  const { title, name, list, verb, end } = types[type];
  // The stream of changes has no credentials.
  const credentials = useOperation(list, {}, { watch: [], everyMs: 5000 });
  const shown = credentials.data?.filter((credential) => (user ?? credential.user) === credential.user);
  // Not in the dialog, which closes with the row of the token.
  const [revoked, setRevoked] = useState<ResultOf<'revokeApiToken'>>();
  const endAction = ({ id, name: label, user: owner, is_current: isCurrent }: Credential) => (
    <Action
      label={wordsOf(verb)}
      look="danger"
      title={`${wordsOf(verb)} the ${type} of ${owner}`}
      operation={end}
      input={{ id }}
      changes={[
        {
          subject: label ? `${type} ${printable(label)}` : `${type} of ${owner}`,
          action: 'delete',
          notes: [isCurrent ? 'this logs you out' : 'the logins that came from it end too'],
        },
      ]}
      command={commandLine(end, { id })}
      onDone={(ended) => 'remaining' in ended && setRevoked(ended)}
    >
      {type === 'token' && (
        <p>Its open invitations end with it. If it is a pipeline's, so do the tokens that it has created.</p>
      )}
      {type === 'passkey' && <p>Another user without a password or a second passkey then needs a new invitation.</p>}
    </Action>
  );
  const withCurrent = (text: ReactNode, { is_current: isCurrent }: Credential) => (
    <>
      {text}
      {isCurrent && <span className="muted"> · this browser</span>}
    </>
  );
  const names: Column<Credential>[] =
    user === undefined
      ? [
          { title: 'User', cell: (credential) => withCurrent(<Actor name={credential.user} />, credential) },
          { title: name, kind: 'detail', cell: (credential) => printable(credential.name ?? '') },
        ]
      : [{ title: name, cell: (credential) => withCurrent(printable(credential.name ?? ''), credential) }];
  return (
    <Section title={title} note={shown?.length || undefined} actions={actions}>
      {revoked && <Remaining name={printable(revoked.name ?? revoked.user)} {...revoked.remaining} />}
      <Loaded query={credentials}>
        {() => (
          <Table
            label={`${type}s`}
            rows={shown ?? []}
            first={10}
            keyOf={({ id }) => id}
            textOf={(credential) =>
              `${credential.user} ${credential.name} ${credential.created_by} ${describeRoles(credential.roles)}`
            }
            empty={<Empty title={`No ${type}s yet`}>{children}</Empty>}
            columns={[
              ...names,
              {
                title: 'Roles',
                kind: 'detail',
                cell: ({ roles }) => <span className="muted">{describeRoles(roles)}</span>,
              },
              {
                title: 'Created',
                kind: 'detail',
                cell: (credential) => (
                  <>
                    <Time at={credential.created_at} />
                    {credential.created_by &&
                      credential.created_by !== credential.user &&
                      ` by ${printable(credential.created_by)}`}
                  </>
                ),
              },
              { title: 'Expires', kind: 'detail', cell: ({ expires_at: at }) => <Time at={at} /> },
              { title: 'Actions', kind: 'actions', cell: endAction },
            ]}
          />
        )}
      </Loaded>
    </Section>
  );
}

/** Shows the action that creates a personal token, or one for a pipeline. */
export function CreateToken({ isPersonal = false }) {
  const { values, bind, reset } = useFields({ name: '', role: isPersonal ? '' : 'deployer', stacks: '', days: '90' });
  const { name, role, days } = values;
  const stacks = role === '' ? [] : values.stacks.split(/[ ,]+/).filter(Boolean);
  const roles = role === '' ? 'it has your roles' : `it is ${role} of ${stacks.join(', ') || 'the whole cluster'}`;
  const operation = isPersonal ? 'createPersonalToken' : 'createApiToken';
  return (
    <Action
      label="Create a token"
      title={isPersonal ? 'Create a personal token' : 'Create a token for a pipeline'}
      operation={operation}
      input={{
        stacks,
        ttlMs: Number(days) * 86_400_000,
        ...(role !== '' && { role: role as Role }),
        ...(name !== '' && { name }),
      }}
      changes={[
        {
          subject: 'token',
          action: 'create',
          notes: [roles, isPersonal ? 'it is revoked if your user is disabled' : 'it stays if you leave'],
        },
      ]}
      command={commandLine(operation, { role, stacks, ttl: `${days}d`, name })}
      onOpen={reset}
      showResult={({ token }) => (
        <CopyField label="Token" hint="Copy the token now. It is shown only once." text={token} />
      )}
    >
      <div className="fields">
        <TextField
          label="Name"
          hint={`In lower case, such as ${isPersonal ? 'laptop' : 'shop-ci'}`}
          {...actorRule}
          {...bind('name')}
        />
        <TextField label="Days until it expires" type="number" min={1} max={365} required {...bind('days')} />
        <SelectField
          label="Role"
          options={[...(isPersonal ? [{ value: '', label: 'Your roles' }] : []), ...roleNames]}
          {...bind('role')}
        />
        <TextField label="Stacks" placeholder="The whole cluster" disabled={role === ''} {...bind('stacks')} />
      </div>
    </Action>
  );
}
