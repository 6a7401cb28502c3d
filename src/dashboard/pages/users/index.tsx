// The users of the cluster, and all tokens, sessions and passkeys. Only an admin changes users.
import { useState } from 'react';
import { commandLine } from '#model/core/advice.ts';
import { describeRoles, type Roles, useCurrentUser } from '#dashboard/api/current-user.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { CheckField, CopyField, TextField } from '#dashboard/ui/fields.tsx';
import { Empty, Page } from '#dashboard/ui/layout.tsx';
import { LoadedTable } from '#dashboard/ui/table.tsx';
import { Status, Time, wordsOf } from '#dashboard/ui/text.tsx';
import { Actor, actorRule, CreateToken, Credentials } from './credentials.tsx';
import { hasAny, Remaining } from './remaining.tsx';
import { roleArguments, RoleFields } from './roles.tsx';

type User = ResultOf<'listUsers'>[number];

const tones = { active: 'good', invited: 'busy', expired: 'warn', disabled: 'idle' } as const;
const endsLogin = 'the password, passkeys, sessions, personal tokens and VPN devices end at once';

export function Users() {
  const { data: principal } = useCurrentUser();
  // The stream of changes has no users.
  const users = useOperation('listUsers', {}, { watch: [], everyMs: 5000 });
  return (
    <Page title="Users" summary="The logins of users and pipelines" actions={<Invite />}>
      <LoadedTable
        label="users"
        first={10}
        query={users}
        keyOf={({ name }) => name}
        textOf={({ name, roles, state }) => `${name} ${state} ${describeRoles(roles)}`}
        empty={<Empty title="No users yet">An admin invites a user with a link.</Empty>}
        columns={[
          { title: 'Name', cell: ({ name }) => <Actor name={name} /> },
          { title: 'State', cell: ({ state }) => <Status tone={tones[state]}>{wordsOf(state)}</Status> },
          { title: 'Roles', kind: 'detail', cell: ({ roles }) => describeRoles(roles) },
          {
            title: 'Login',
            kind: 'detail',
            cell: ({ methods }) => <span className="muted">{methods.join(', ').replace('totp', 'TOTP')}</span>,
          },
          {
            title: 'Actions',
            kind: 'actions',
            cell: (user) => <UserActions user={user} isOwn={user.name === principal?.name} />,
          },
        ]}
      />
      <div className="logins">
        <Credentials type="token" actions={<CreateToken />}>
          A token lets a pipeline deploy, also limited to one stack.
        </Credentials>
        <Credentials type="session" />
        <Credentials type="passkey">Users add them on their page Account.</Credentials>
      </div>
    </Page>
  );
}

function showInvitation({ expires_at: end, name, remaining, url }: ResultOf<'inviteUser'>) {
  const hint = (
    <>
      Send it only to {name}. It is shown only now, works once, and expires <Time at={end} />.
    </>
  );
  return (
    <>
      <CopyField label="Invitation link" hint={hint} text={url} />
      {remaining && <Remaining name={name} {...remaining} />}
    </>
  );
}

function Invite() {
  const [name, setName] = useState('');
  const [roles, setRoles] = useState<Roles>([]);
  return (
    <Action
      label="Invite a user"
      look="primary"
      title="Invite a user"
      operation="inviteUser"
      input={{ name, roles }}
      isIncomplete={name === ''}
      changes={[
        {
          subject: `user/${name || 'NAME'}`,
          action: 'create',
          differences: [{ path: 'roles', after: describeRoles(roles) }],
        },
      ]}
      command={commandLine('inviteUser', { name: name || 'NAME', roles: roleArguments(roles) })}
      onOpen={() => {
        setName('');
        setRoles([{ role: 'viewer' }]);
      }}
      showResult={showInvitation}
    >
      <TextField
        label="Name"
        hint="For the login and the audit log, such as anna or anna.meyer"
        {...actorRule}
        value={name}
        onChange={({ target }) => setName(target.value.toLowerCase())}
      />
      <RoleFields roles={roles} onChange={setRoles} />
    </Action>
  );
}

/** Shows the actions on a user, such as changing the roles, disabling and deleting. */
function UserActions({ user, isOwn }: { user: User; isOwn: boolean }) {
  const { name } = user;
  const [roles, setRoles] = useState(user.roles);
  // The dialog with the remaining access must outlast the new state.
  const [isDisabling, setDisabling] = useState(false);
  const [revokeCreated, setRevokeCreated] = useState(false);
  const revokeField = (
    <CheckField
      label={`Also revoke the pipeline tokens that ${name} has created, and their certificate for the store`}
      checked={revokeCreated}
      onChange={setRevokeCreated}
    />
  );
  const subject = `user/${name}`;
  return (
    <div className="user-actions">
      <Action
        label="Change roles"
        title={`Change the roles of ${name}`}
        operation="setUserRoles"
        input={{ name, roles }}
        changes={[
          {
            subject,
            action: 'update',
            differences: [{ path: 'roles', before: describeRoles(user.roles), after: describeRoles(roles) }],
          },
        ]}
        command={commandLine('setUserRoles', { name, roles: roleArguments(roles) })}
        onOpen={() => setRoles(user.roles)}
        showResult={({ remaining }) => hasAny(remaining) && <Remaining name={name} {...remaining} />}
      >
        <RoleFields roles={roles} onChange={setRoles} />
      </Action>
      {!isOwn && (
        <Action
          label="Invite again"
          title={`Invite ${name} again`}
          operation="inviteUser"
          input={{ name, reset: true }}
          changes={[
            { subject, action: 'update', notes: [user.state === 'active' ? endsLogin : 'only the new link works'] },
          ]}
          command={commandLine('inviteUser', { name, reset: true })}
          showResult={showInvitation}
        />
      )}
      {!isOwn && (user.state !== 'disabled' || isDisabling) && (
        <Action
          label="Disable"
          look="danger"
          title={`Disable ${name}`}
          operation="disableUser"
          input={{ name, revokeCreated }}
          changes={[{ subject, action: 'update', notes: [endsLogin, 'only a new invitation enables the user again'] }]}
          command={commandLine('disableUser', { name, revokeCreated })}
          onOpen={() => {
            setDisabling(true);
            setRevokeCreated(false);
          }}
          onClose={() => setDisabling(false)}
          showResult={(remaining) => (
            <>
              <p>{name} is disabled.</p>
              <p>Accounts in your apps, such as Samba, stay valid. Remove them there.</p>
              <Remaining name={name} {...remaining} />
            </>
          )}
        >
          {revokeField}
        </Action>
      )}
      {user.state === 'disabled' && (
        <Action
          label="Delete"
          look="danger"
          title={`Delete ${name}`}
          operation="deleteUser"
          input={{ name, revokeCreated }}
          changes={[
            { subject, action: 'delete', notes: ['the audit log keeps its records, and a new user can get this name'] },
          ]}
          command={commandLine('deleteUser', { name, revokeCreated })}
          onOpen={() => setRevokeCreated(false)}
        >
          {revokeField}
        </Action>
      )}
    </div>
  );
}
