// The times to which a server can be restored, and the form that starts such a restore.
import { useState } from 'react';
import { Link, useLocation } from 'wouter';
import { commandLine } from '#model/core/advice.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { Action } from '#dashboard/ui/action.tsx';
import type { Change } from '#dashboard/ui/changes.tsx';
import { CheckField, nameRule, SelectField, TextField, useFields } from '#dashboard/ui/fields.tsx';
import { Empty, Notice, Section } from '#dashboard/ui/layout.tsx';
import { Command, Paragraph, Sentence } from '#dashboard/ui/text.tsx';
import { localValue } from '#dashboard/ui/time-range.tsx';
import { consumersOf, type Server } from './servers.tsx';

// The start is rounded up, so that the second that it shows is in the window.
const describe = ({ from, until }: Server['windows'][number]): string =>
  `From ${new Date(Math.min(Math.ceil(Date.parse(from) / 1000) * 1000, Date.parse(until))).toLocaleString()} to ${new Date(until).toLocaleString()}`;

export function RestoreWindows(server: Server) {
  const { archive_problems: problems, windows } = server;
  return (
    <Section
      title="Restore window"
      note="Operators can restore to any time in it"
      actions={windows.length > 0 && <Restore {...server} />}
    >
      {problems.map((text) => (
        <Notice key={text} tone="warn" title={<Sentence text={text} />} />
      ))}
      {windows.length === 0 ? (
        <Empty title="It can't be restored to a point in time">
          <p>
            PostgreSQL 15 and newer can, from its first base backup at a backup target. Other servers have only their
            backups.
          </p>
        </Empty>
      ) : (
        <ul className="card list">
          {windows.map((window) => (
            <li key={window.from}>{describe(window)}</li>
          ))}
        </ul>
      )}
    </Section>
  );
}

/**
 * Shows how to list, read and delete the databases that restores have kept. The records have only the last change of a
 * server, and do not show which databases it has now.
 */
export function KeptDatabases({ members, restore, server, windows }: Server) {
  const kept = restore?.kept_as;
  if (kept === undefined && windows.length === 0) return null;
  const name = kept ?? 'NAME';
  const steps = (
    <>
      <p>
        Open <Link href={`/services/${server}/terminal`}>a terminal of {members ? 'the primary' : server}</Link>, with
        the shell “In the app's container”. To list all databases:
      </p>
      <Command text="psql -U postgres -l" />
      <p>To read a kept database:</p>
      <Command text={`psql -U postgres -d ${name}`} />
      <p>To delete it permanently:</p>
      <Command text={`dropdb -U postgres ${name}`} />
    </>
  );
  return (
    <Section title="Kept databases">
      <div className="card padded column">
        {kept !== undefined && (
          <p>
            The last restore kept the previous {restore?.database}, with its later writes, as <code>{kept}</code>.
          </p>
        )}
        <p className="muted">
          A restore of one database keeps the previous one as before_ID_NAME until you delete it. This page names it
          only until the next restore, upgrade or rotation, and does not know whether it still exists.
        </p>
        <details>
          <summary>List, read or delete them</summary>
          <div className="column">{steps}</div>
        </details>
      </div>
    </Section>
  );
}

/** Values of the field "Restore" that no database has as its name. */
const wholeServer = '*';
const newServer = '+';

/**
 * Describes what a restore changes. `scope` is `newServer` for a copy of the server with the name `as`, `wholeServer`
 * to replace the server's data, or the name of the one database to replace.
 */
function changeFor(server: Server, scope: string, as: string): Change {
  const target = server.stack === undefined ? as : `${server.stack}-${as}`;
  if (scope === newServer)
    return {
      subject: `service/${target}`,
      action: 'create',
      notes: [`${server.server} and its apps stay as they are`],
    };
  const consumers =
    scope === wholeServer
      ? consumersOf(server)
      : (server.databases.find(({ database }) => database === scope)?.services ?? []);
  const notes = [
    scope === wholeServer
      ? 'the server restarts; its present data is kept as another volume'
      : 'the present database is kept under another name',
    `later writes are only in that data. This affects ${consumers.join(', ') || 'no service'}`,
  ];
  return { subject: scope === wholeServer ? `service/${server.server}` : `database ${scope}`, action: 'update', notes };
}

const outsideWindows = (
  <div role="status">
    <Notice tone="warn" title="This time is in no restore window">
      <p>Choose one of the times above.</p>
    </Notice>
  </div>
);

/** Shows the action that restores a database server to a point in time. */
function Restore(listed: Server) {
  const { databases, server, state, windows } = listed;
  const [, navigate] = useLocation();
  const { bind, reset, values } = useFields({ time: localValue(windows.at(-1)?.until, true), scope: '', as: '' });
  const [isOff, setOff] = useState(false);
  const [started, setStarted] = useState<ResultOf<'startDatabaseRestore'>>();
  const { scope, time } = values;
  const at = Number.isNaN(Date.parse(time)) ? '' : new Date(time).toISOString();
  const isOutside =
    at !== '' &&
    !windows.some(({ from, until }) => Date.parse(from) <= Date.parse(at) && Date.parse(at) <= Date.parse(until));
  // With its offset: the field is ambiguous in the hour that repeats when daylight saving time ends.
  const differences =
    at === ''
      ? []
      : [{ path: 'data as of', after: new Date(at).toLocaleString(undefined, { timeZoneName: 'longOffset' }) }];
  const mayBeLost = scope === wholeServer && state !== 'ready';
  const as = scope === newServer ? values.as : undefined;
  const database = scope === wholeServer || scope === newServer ? undefined : scope;
  const isMachineOff = mayBeLost && isOff;
  const scopes = [
    { value: '', label: 'Choose…' },
    { value: wholeServer, label: 'The whole server' },
    ...databases.map((it) => ({ value: it.database, label: `Only the database ${it.database}` })),
    { value: newServer, label: 'Into a new server' },
  ];
  return (
    <Action
      label="Restore to a time"
      look="danger"
      title={`Restore ${server} to a point in time`}
      operation="startDatabaseRestore"
      input={{ server, at, as, database, isMachineOff, confirm: true }}
      {...(scope !== '' && !isOutside && { changes: [{ ...changeFor(listed, scope, values.as), differences }] })}
      command={commandLine('startDatabaseRestore', { server, at, as, database, isMachineOff })}
      isIncomplete={at === '' || isOutside || scope === ''}
      onOpen={() => {
        reset();
        setOff(false);
        setStarted(undefined);
      }}
      onDone={setStarted}
      onClose={() => {
        if (!started) return;
        navigate(`/databases/${started.server}`);
        scrollTo(0, 0);
      }}
      showResult={({ kept_as: kept, warnings }) => (
        <Notice tone={warnings.length > 0 ? 'warn' : 'busy'} title="The restore has started">
          <p>The server's page shows its progress. {kept && `The present database is kept as ${kept}.`}</p>
          {warnings.map((text) => (
            <Paragraph key={text} text={text} />
          ))}
        </Notice>
      )}
    >
      <TextField
        label="Time"
        hint={`In your time zone. ${windows.map(describe).join('. ')}.`}
        type="datetime-local"
        step={1}
        required
        {...bind('time')}
      />
      {isOutside && outsideWindows}
      <SelectField label="What to restore" options={scopes} {...bind('scope')} />
      {scope === newServer && <TextField label="Name of the new server" required {...nameRule} {...bind('as')} />}
      {mayBeLost && (
        <CheckField
          label="Its node is lost, and I have made sure that the machine is off"
          checked={isOff}
          onChange={setOff}
        />
      )}
    </Action>
  );
}
