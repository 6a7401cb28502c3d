// The logins for private registries.
import { commandLine } from '#model/core/advice.ts';
import { useOwnStack } from '#dashboard/api/current-user.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { nameRule, SecretField, TextField, useFields } from '#dashboard/ui/fields.tsx';
import { Empty, Notice, Section } from '#dashboard/ui/layout.tsx';
import { LoadedTable } from '#dashboard/ui/table.tsx';
import { Paragraph, Time } from '#dashboard/ui/text.tsx';

type Login = ResultOf<'listLogins'>[number];

export function Registries() {
  const logins = useOperation('listLogins', {}, { watch: ['secret'] });
  return (
    <Section
      title="Registry logins"
      note="For private images"
      actions={logins.data && <AddLogin logins={logins.data} />}
    >
      <LoadedTable
        label="registry logins"
        query={logins}
        keyOf={({ registry, stack }) => `${stack} ${registry}`}
        textOf={({ registry, stack = '' }) => `${stack} ${registry}`}
        empty={
          <Empty title="No registry logins yet">
            <p>Public images need none. For a private image, add its registry.</p>
          </Empty>
        }
        columns={[
          { title: 'Registry', cell: ({ registry }) => <strong className="clipped">{registry}</strong> },
          { title: 'Stack', cell: ({ stack }) => stack ?? <span className="muted">All</span> },
          {
            title: 'Set by',
            kind: 'detail',
            cell: ({ updated_by: author }) => <span className="muted">{author}</span>,
          },
          { title: 'Updated', kind: 'detail', cell: ({ updated_at: at }) => <Time at={at} /> },
          { title: 'Actions', kind: 'actions', cell: (login) => <LoginActions {...login} /> },
        ]}
      />
    </Section>
  );
}

const accepted = (
  <Notice tone="good" title="The registry accepts the login">
    <p>
      A controller has logged in. Only a deployment shows whether this user may pull its images, and whether the nodes
      reach the registry.
    </p>
  </Notice>
);

function LoginActions({ registry, stack }: Login) {
  const notes = [
    `running instances continue; new pulls have ${stack === undefined ? 'only the logins of their stacks' : 'only a login for all stacks'}`,
  ];
  const common = { input: { registry, stack }, stack };
  return (
    <>
      <Action
        label="Test"
        title={`Test the login for ${registry}`}
        operation="testLogin"
        command={commandLine('testLogin', { registry, stack })}
        showResult={() => accepted}
        {...common}
      >
        <p>A controller logs in at the registry.</p>
      </Action>
      <Action
        label="Remove"
        look="danger"
        title={`Remove the login for ${registry}`}
        operation="logoutRegistry"
        changes={[{ subject: `login for ${registry}`, action: 'delete', notes }]}
        command={commandLine('logoutRegistry', { registry, stack })}
        {...common}
      />
    </>
  );
}

/** Shows the action that adds or replaces the login for a registry. */
function AddLogin({ logins }: { logins: readonly Login[] }) {
  const own = useOwnStack();
  const { bind, reset, values } = useFields({ registry: '', stack: own ?? '', username: '', password: '' });
  const registry = values.registry.trim().replaceAll(/^https?:\/\/|\/$/g, '');
  const stack = values.stack || undefined;
  const exists = logins.some((login) => login.registry === registry && login.stack === stack);
  const notes = [
    `it is for the images of ${stack === undefined ? 'all stacks without a login of their own' : `the stack ${stack}`}`,
    ...(exists ? ['the present login stays unless the registry accepts this one'] : []),
  ];
  return (
    <Action
      label="Add a registry"
      look="primary"
      title="Add a login for a registry"
      operation="loginRegistry"
      input={{ ...values, registry, stack }}
      changes={[{ subject: `login for ${registry || 'a registry'}`, action: exists ? 'update' : 'create', notes }]}
      command={commandLine('loginRegistry', {
        registry: registry || 'HOST',
        username: values.username || 'USER',
        stack,
      })}
      onClose={reset}
      showResult={({ unchecked }) =>
        unchecked === undefined ? (
          accepted
        ) : (
          <Notice tone="warn" title="The login is saved, but could not be checked">
            <Paragraph text={unchecked} />
          </Notice>
        )
      }
    >
      <div className="fields">
        <TextField
          label="Registry"
          hint="What the names of its images start with."
          placeholder="registry.example.com"
          required
          {...bind('registry')}
        />
        <TextField
          label="Stack"
          placeholder="All stacks"
          required={own !== undefined}
          {...nameRule}
          {...bind('stack')}
        />
        <TextField label="User name" required {...bind('username')} />
        <SecretField label="Password or token" required {...bind('password')} />
      </div>
    </Action>
  );
}
