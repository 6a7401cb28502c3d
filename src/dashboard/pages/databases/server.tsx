// One database server: its state, databases and backups, and the changes that the controller carries out.
import { Link, useLocation } from 'wouter';
import { commandLine } from '#model/core/advice.ts';
import { useOperation, useServers } from '#dashboard/api/queries.ts';
import { Problems, ServiceLinks, serviceOf } from '#dashboard/pages/subjects.tsx';
import { Backups } from '#dashboard/pages/volumes/backups.tsx';
import { Moves } from '#dashboard/pages/volumes/moves.tsx';
import { Action } from '#dashboard/ui/action.tsx';
import { changeOf } from '#dashboard/ui/changes.tsx';
import { nameRule, SelectField, TextField, useFields } from '#dashboard/ui/fields.tsx';
import { Empty, Failure, Loaded, Notice, Page, Section } from '#dashboard/ui/layout.tsx';
import { Table } from '#dashboard/ui/table.tsx';
import { Output, Sentence } from '#dashboard/ui/text.tsx';
import { ConnectionString, CreateDatabase } from './consumers.tsx';
import { KeptDatabases, RestoreWindows } from './restore.tsx';
import { consumersOf, type Server, ServerStatus } from './servers.tsx';
import { CancelActivity, useActivities } from '#dashboard/pages/activities.tsx';

export function ServerPage({ name }: { name: string }) {
  const servers = useServers();
  const server = servers.data?.find((server) => server.server === name);
  const summary = server && (
    <>
      {server.image} · <Link href={`/services/${name}`}>Instances, logs and usage</Link>
    </>
  );
  return (
    <Page
      title={name}
      parents={[{ label: 'Databases', href: '/databases' }]}
      status={server && <ServerStatus {...server} />}
      summary={summary}
      actions={server && <ServerActions {...server} />}
    >
      <Loaded query={servers}>
        {() =>
          server ? <Details {...server} /> : <Empty title={`There is no database server ${name} that you may see`} />
        }
      </Loaded>
    </Page>
  );
}

/** Shows the problems, databases, backups and moves of a database server. */
function Details(server: Server) {
  const { databases, server: name } = server;
  const { data: all, error } = useOperation('listProblems', {});
  const names = new Set<unknown>([name, ...databases.map(({ job }) => job)]);
  // `Change` shows a failed change, with its output.
  const problems =
    all?.filter((problem) => names.has(serviceOf(problem)) && problem.reason !== 'database_change_failed') ?? [];
  return (
    <>
      {error && <Failure error={error} />}
      {problems.length > 0 && <Problems problems={problems} />}
      <Change {...server} />
      <Section title="Databases" actions={<CreateDatabase server={name} />}>
        <Table
          label="databases"
          rows={databases}
          keyOf={({ database }) => database}
          textOf={({ database, services }) => [database, ...services].join(' ')}
          empty={
            <Empty title="No databases yet">
              <p>Create one for a service, which then gets the connection string as an environment variable.</p>
            </Empty>
          }
          columns={[
            {
              title: 'Database',
              kind: 'detail',
              cell: ({ database, is_missing: isMissing }) => (
                <strong>{isMissing ? `${database} (missing)` : database}</strong>
              ),
            },
            { title: 'Consumers', cell: ({ services }) => <ServiceLinks names={services} /> },
            { title: 'Actions', kind: 'actions', cell: (database) => <ConnectionString {...database} /> },
          ]}
        />
      </Section>
      <RestoreWindows {...server} />
      <KeptDatabases {...server} />
      <Backups
        service={name}
        warning={`All databases of ${name} go back to this backup. This affects ${consumersOf(server).join(', ') || 'no service'}`}
      />
      <Moves service={name} />
      <AllowedStacks {...server} />
    </>
  );
}

/** Shows the upgrade, rotation or restore that is under way, or has ended within a day. */
export function Change({ change, problem, server }: Server) {
  const activity = useActivities('database-change').data?.find(({ service }) => service === server);
  const text = problem ?? change;
  if (text === undefined) return null;
  const tone = problem !== undefined ? 'bad' : activity?.state === 'succeeded' ? 'good' : 'busy';
  const output = activity?.failure?.output;
  return (
    <div role="status">
      <Notice tone={tone} title={<Sentence text={text} />}>
        {activity?.state === 'cancelling' && <p>A user has asked to cancel it. The controller has not ended it yet.</p>}
        {output && <Output label="Output of the change" text={output.join('\n')} />}
        {activity?.is_cancellable && (
          <div>
            <CancelActivity activity={activity} />
          </div>
        )}
      </Notice>
    </div>
  );
}

/** Shows the actions on a database server: rotate passwords, add replicas, upgrade, and, without consumers, delete. */
function ServerActions(listed: Server) {
  const { server, stack } = listed;
  const [, navigate] = useLocation();
  return (
    <>
      {listed.databases.length > 0 && (
        <Action
          label="Rotate passwords"
          title={`Give the databases of ${server} new passwords`}
          operation="startDatabaseRotation"
          input={{ server }}
          stack={stack}
          changes={consumersOf(listed).map((name) => ({
            subject: `service/${name}`,
            action: 'update',
            notes: ['it gets a new password, and restarts if it is running'],
          }))}
          command={commandLine('startDatabaseRotation', { server })}
        />
      )}
      {listed.can_add_replicas && <AddReplicas {...listed} />}
      <Upgrade {...listed} />
      {consumersOf(listed).length === 0 && (
        <Action
          label="Delete"
          look="danger"
          title={`Delete ${server}`}
          operation="deleteRecords"
          input={{ kind: 'service', ids: [server] }}
          stack={stack}
          changes={[
            { subject: `service/${server}`, action: 'delete', notes: ['it stops; its data stays in its volume'] },
          ]}
          command={commandLine('deleteRecords', { kind: 'service', ids: [server] })}
          onDone={() => navigate('/databases')}
        />
      )}
    </>
  );
}

export function Upgrade({ image: before, server, stack, unmanaged }: Server) {
  const { bind, reset, values } = useFields({ image: before });
  const image = values.image.trim();
  const notes = ['the server is down while its data is dumped and loaded into a new volume; the previous volume stays'];
  if (unmanaged) notes.push('afterwards, give it this image in its compose file too');
  return (
    <Action
      label="Upgrade"
      title={`Upgrade ${server}`}
      operation="startDatabaseUpgrade"
      input={{ server, image }}
      stack={stack}
      changes={[{ ...changeOf(`service/${server}`, { image: before }, { image }), notes }]}
      command={commandLine('startDatabaseUpgrade', { server, image })}
      isIncomplete={image === before}
      onOpen={reset}
    >
      <TextField label="Image" required {...bind('image')} />
    </Action>
  );
}

function AddReplicas({ image, server, stack }: Server) {
  const { bind, reset, values } = useFields({ count: '3' });
  const name = stack === undefined ? server : server.slice(stack.length + 1);
  const replicas = Number(values.count);
  const notes = [
    'a node installs Patroni and etcd into the image, so it must reach the package mirrors. Then the server restarts once, with its data',
    'afterwards, the number of members cannot be reduced',
  ];
  return (
    <Action
      label="Add replicas"
      title={`Give ${server} replicas and failover`}
      operation="createDatabaseServer"
      input={{ image, name, stack, resources: {}, replicas }}
      stack={stack}
      changes={[{ ...changeOf(`service/${server}`, { replicas: 1 }, { replicas }), notes }]}
      command={commandLine('createDatabaseServer', { image, name, stack, replicas })}
      onOpen={reset}
    >
      <SelectField
        label="Members"
        hint="Each member needs a node of its own."
        options={['3', '5']}
        {...bind('count')}
      />
    </Action>
  );
}

/** Lists the stacks that may create databases on a server, with buttons to change them. */
function AllowedStacks({ allowed_stacks: allowed, server, stack: owner }: Server) {
  const { bind, reset, values } = useFields({ stack: '' });
  const actionProps = (stack: string, allow: boolean) => {
    const after = allow ? [...allowed, stack] : allowed.filter((other) => other !== stack);
    return {
      operation: 'allowDatabases',
      input: { server, stack, allow },
      stack: owner,
      changes: [changeOf(`service/${server}`, { allowed_stacks: allowed }, { allowed_stacks: after })],
      command: commandLine(allow ? 'allowDatabases' : 'disallowDatabases', { server, stack: stack || 'STACK' }),
    } as const;
  };
  const allowing = (
    <Action
      label="Allow a stack"
      title={`Let a stack create databases on ${server}`}
      onClose={reset}
      {...actionProps(values.stack, true)}
    >
      <TextField label="Stack" required {...nameRule} {...bind('stack')} />
    </Action>
  );
  const disallowing = (stack: string) => (
    <Action
      label="Disallow"
      look="danger"
      title={`Keep ${stack} from creating further databases`}
      {...actionProps(stack, false)}
    />
  );
  return (
    <Section
      title="Allowed stacks"
      note="Users who deploy only such a stack may create databases here"
      actions={allowing}
    >
      {allowed.length > 0 && (
        <Table
          label="allowed stacks"
          rows={allowed}
          keyOf={(stack) => stack}
          columns={[
            { title: 'Stack', cell: (stack) => <Link href={`/stacks/${stack}`}>{stack}</Link> },
            { title: 'Actions', kind: 'actions', cell: disallowing },
          ]}
        />
      )}
    </Section>
  );
}
