// The secrets, and one secret with its versions.
// Guarantees: a value is read only after the user has confirmed that, and is shown only until the dialog closes.
import { Link, useLocation, useParams } from 'wouter';
import { commandLine } from '#model/core/advice.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { TextArea, TextField, useFields } from '#dashboard/ui/fields.tsx';
import { Empty, Page, Section } from '#dashboard/ui/layout.tsx';
import { LoadedTable } from '#dashboard/ui/table.tsx';
import { Command, Status, Time } from '#dashboard/ui/text.tsx';
import { ServiceLinks } from './subjects.tsx';

interface Named {
  name: string;
  stack?: string | undefined;
}

const watch = ['secret', 'service'] as const;
const titleOf = ({ name, stack }: Named): string => (stack ? `${stack}/${name}` : name);

export function Secrets() {
  const { first, second } = useParams();
  if (first === undefined) return <SecretList />;
  return <SecretPage key={second} secret={second === undefined ? { name: first } : { stack: first, name: second }} />;
}

function SecretList() {
  const secrets = useOperation('listSecrets', {}, { watch });
  return (
    <Page title="Secrets" summary="Passwords, keys and certificates of services" actions={<Write />}>
      <LoadedTable
        label="secrets"
        query={secrets}
        keyOf={titleOf}
        textOf={(secret) => [titleOf(secret), ...secret.services].join(' ')}
        empty={<Empty title="No secrets yet" />}
        columns={[
          {
            title: 'Secret',
            cell: (secret) => (
              <Link href={`/secrets/${titleOf(secret)}`} className="long">
                {titleOf(secret)}
              </Link>
            ),
          },
          { title: 'Services', kind: 'detail', cell: ({ services }) => <ServiceLinks names={services} /> },
          {
            title: 'Set by',
            kind: 'detail',
            cell: ({ created_by: author }) => <span className="muted">{author}</span>,
          },
          { title: 'Updated', kind: 'number', cell: ({ created_at: at }) => <Time at={at} /> },
        ]}
      />
    </Page>
  );
}

function SecretPage({ secret }: { secret: Named }) {
  const [, navigate] = useLocation();
  const history = useOperation('secretHistory', secret, { watch });
  const title = titleOf(secret);
  const users = [...new Set(history.data?.flatMap(({ services }) => services))];
  const actions = history.isSuccess && (
    <>
      <Action
        label="Delete"
        look="danger"
        title={`Delete the secret ${title}`}
        operation="deleteSecret"
        input={secret}
        stack={secret.stack}
        changes={[
          { subject: `secret/${title}`, action: 'delete', notes: ['this deletes all its versions permanently'] },
        ]}
        command={commandLine('deleteSecret', secret)}
        onDone={() => navigate('/secrets')}
      />
      <Write existing={secret} users={users} />
    </>
  );
  return (
    <Page title={title} parents={[{ label: 'Secrets', href: '/secrets' }]} actions={actions}>
      <Section title="Versions">
        <LoadedTable
          label="versions"
          query={history}
          keyOf={({ version }) => version}
          columns={[
            {
              title: 'State',
              cell: (version) =>
                version === history.data?.[0] ? (
                  <Status tone="good">Current</Status>
                ) : (
                  <Status tone="idle">Previous</Status>
                ),
            },
            { title: 'Services', kind: 'detail', cell: ({ services }) => <ServiceLinks names={services} /> },
            {
              title: 'Set by',
              kind: 'detail',
              cell: ({ created_by: author }) => <span className="muted">{author}</span>,
            },
            { title: 'Created', cell: ({ created_at: at }) => <Time at={at} /> },
            { title: 'Actions', kind: 'actions', cell: ({ version }) => <Show secret={secret} version={version} /> },
          ]}
        />
      </Section>
    </Page>
  );
}

function Show({ secret, version }: { secret: Named; version: string }) {
  return (
    <Action
      label="Show"
      title={`Show the value of ${titleOf(secret)}`}
      operation="showSecret"
      input={{ ...secret, version }}
      stack={secret.stack}
      command={commandLine('showSecret', { ...secret, version })}
      showResult={({ value }) => <Value base64={value} />}
    >
      <p>The value appears on your screen, and the audit records that you have read it.</p>
    </Action>
  );
}

/** Shows a secret's value as text, or in base64 if it has control characters or is not UTF-8. */
function Value({ base64 }: { base64: string }) {
  const text = new TextDecoder('utf-8', { ignoreBOM: true }).decode(
    Uint8Array.from(atob(base64), (character) => character.charCodeAt(0)),
  );
  if (!/[^\P{Cc}\t\r\n]|\ufffd/u.test(text)) return <Command text={text} />;
  return (
    <>
      <p>The value is not a text. This is it in base64:</p>
      <Command text={base64} />
    </>
  );
}

const blank = { name: '', stack: '', value: '' };

/**
 * Shows the action that creates a secret, or gives the `existing` one a new version. `users` are the services that use
 * it.
 */
function Write({ existing, users = [] }: { existing?: Named; users?: readonly string[] }) {
  const { bind, reset, values: fields } = useFields(blank);
  const secret = existing ?? { name: fields.name, ...(fields.stack !== '' && { stack: fields.stack }) };
  const value = btoa(Array.from(new TextEncoder().encode(fields.value), (byte) => String.fromCharCode(byte)).join(''));
  const notes = ['it gets the new version, and restarts unless its `on_change` says otherwise'];
  return (
    <Action
      label={existing ? 'Set a new value' : 'Create a secret'}
      look="primary"
      title={existing ? `Set ${titleOf(existing)}` : 'Create a secret'}
      operation="setSecret"
      input={{ ...secret, value, isNew: !existing }}
      stack={existing?.stack}
      changes={[
        { subject: `secret/${titleOf(secret)}`, action: existing ? 'update' : 'create' },
        ...users.map((name) => ({ subject: `service/${name}`, action: 'update' as const, notes })),
      ]}
      command={commandLine(existing ? 'setSecret' : 'createSecret', {
        ...secret,
        name: secret.name || 'NAME',
        file: 'FILE',
      })}
      isIncomplete={secret.name === '' || value === ''}
      onOpen={reset}
      onDone={reset}
    >
      {!existing && (
        <div className="fields">
          <TextField label="Name" required {...bind('name')} />
          <TextField label="Stack" placeholder="None" {...bind('stack')} />
        </div>
      )}
      <TextArea label="Value" rows={3} required {...bind('value')} />
    </Action>
  );
}
