// The database servers with their databases, and the form that creates a server.
import { Link, useLocation, useParams } from 'wouter';
import { commandLine } from '#model/core/advice.ts';
import { useOwnStack } from '#dashboard/api/current-user.ts';
import { useAllServers } from '#dashboard/api/queries.ts';
import { ServiceLinks } from '#dashboard/pages/subjects.tsx';
import { Action } from '#dashboard/ui/action.tsx';
import { changeOf } from '#dashboard/ui/changes.tsx';
import { nameRule, SelectField, TextField, useFields } from '#dashboard/ui/fields.tsx';
import { Empty, Loaded, Page, Section } from '#dashboard/ui/layout.tsx';
import { type Column, Table } from '#dashboard/ui/table.tsx';
import { Status, Time } from '#dashboard/ui/text.tsx';
import { withoutDigests } from '#dashboard/ui/differences.ts';
import { CreateDatabase } from './consumers.tsx';
import { Change, ServerPage, Upgrade } from './server.tsx';
import { consumersOf, type Server, ServerStatus } from './servers.tsx';

export function Databases() {
  const { name } = useParams();
  return name === undefined ? <ServerList /> : <ServerPage key={name} name={name} />;
}

function ServerList() {
  const servers = useAllServers();
  const managed = servers.data?.filter(({ unmanaged }) => !unmanaged) ?? [];
  const others = servers.data?.filter(({ unmanaged }) => unmanaged) ?? [];
  return (
    <Page
      title="Databases"
      summary="The database servers of your apps"
      actions={
        <>
          <CreateServer isFirst={managed.length === 0} />
          {managed.length > 0 && <CreateDatabase />}
        </>
      }
    >
      <Loaded query={servers}>
        {(all) => (
          <>
            {all.length === 0 && (
              <Empty title="No databases yet">
                <p>
                  First create a database server. Then create a database on it for a service, which gets the connection
                  string.
                </p>
              </Empty>
            )}
            {managed.length > 0 && <ManagedServers servers={managed} />}
            {others.length > 0 && <OtherServers servers={others} />}
          </>
        )}
      </Loaded>
    </Page>
  );
}

const keyOf = ({ server }: Server): string => server;
const textOf = (server: Server): string => [server.server, server.image, ...consumersOf(server)].join(' ');
const sharedColumns: readonly Column<Server>[] = [
  { title: 'State', cell: (server) => <ServerStatus {...server} /> },
  {
    title: 'Image',
    kind: 'detail',
    cell: ({ image }) => <span className="muted clipped">{withoutDigests(image)}</span>,
  },
  { title: 'Consumers', kind: 'detail', cell: (server) => <ServiceLinks names={consumersOf(server)} /> },
];

function ManagedServers({ servers }: { servers: readonly Server[] }) {
  return (
    <Section title="Managed servers" note="Each app gets a database of its own on a server">
      <Table
        label="database servers"
        rows={servers}
        keyOf={keyOf}
        textOf={textOf}
        columns={[
          { title: 'Server', cell: ({ server }) => <Link href={`/databases/${server}`}>{server}</Link> },
          ...sharedColumns,
          { title: 'Restore window ends', kind: 'detail', cell: ({ windows }) => <Time at={windows.at(-1)?.until} /> },
          { title: 'Databases', kind: 'number', cell: ({ databases }) => databases.length },
        ]}
      />
    </Section>
  );
}

function LastBackup({ unmanaged }: Server) {
  if (unmanaged?.has_backup_failed) return <Status tone="bad">Failed</Status>;
  return unmanaged?.backup_at ? <Time at={unmanaged.backup_at} /> : <span className="muted">None</span>;
}

function OtherServers({ servers }: { servers: readonly Server[] }) {
  return (
    <Section title="Servers of apps" note="The compose file of an app sets their version and passwords">
      <Table
        label="servers of apps"
        rows={servers}
        keyOf={keyOf}
        textOf={textOf}
        columns={[
          { title: 'Server', cell: ({ server }) => <Link href={`/services/${server}`}>{server}</Link> },
          ...sharedColumns,
          {
            title: 'App',
            kind: 'detail',
            cell: ({ stack }) => stack && <Link href={`/stacks/${stack}`}>{stack}</Link>,
          },
          { title: 'Last backup', cell: (server) => <LastBackup {...server} /> },
          {
            title: 'Actions',
            kind: 'actions',
            cell: (server) => server.unmanaged?.has_upgrades && <Upgrade {...server} />,
          },
        ]}
      />
      {servers.map((server) => (
        <Change key={server.server} {...server} />
      ))}
    </Section>
  );
}

const engines = [
  { label: 'PostgreSQL', value: 'postgres:17' },
  { label: 'PostgreSQL with pgvector', value: 'pgvector/pgvector:pg17' },
  { label: 'PostgreSQL with PostGIS', value: 'postgis/postgis:17-3.5' },
  { label: 'MariaDB', value: 'mariadb:11' },
  { label: 'Valkey', value: 'valkey:8' },
  { label: 'Redis', value: 'redis:7' },
];

/** Shows the action that creates a database server. For the first server, it is prominent and suggests a name. */
function CreateServer({ isFirst }: { isFirst: boolean }) {
  const [, navigate] = useLocation();
  const ownStack = useOwnStack();
  const blank = {
    engine: 'postgres:17',
    image: 'postgres:17',
    name: isFirst ? 'main' : '',
    stack: ownStack ?? '',
    cpu: '1000',
    memory: '1024',
  };
  const { bind, reset, set, values } = useFields(blank);
  const { cpu, engine, memory, name } = values;
  const image = values.image.trim();
  const stack = values.stack || undefined;
  const server = stack === undefined ? name : `${stack}-${name}`;
  const notes = ['its data is in a volume, with daily backups if the cluster has a backup target'];
  return (
    <Action
      label="Create a database server"
      {...(isFirst && { look: 'primary' })}
      title="Create a database server"
      operation="createDatabaseServer"
      input={{ image, name, stack, resources: { cpu_millicores: Number(cpu), memory_bytes: Number(memory) * 2 ** 20 } }}
      changes={[{ ...changeOf(`service/${server}`, undefined, { image, stack }), notes }]}
      command={commandLine('createDatabaseServer', { image, name: name || 'NAME', stack, cpu, memory })}
      onClose={reset}
      onDone={() => navigate(`/databases/${server}`)}
    >
      <div className="fields">
        <TextField label="Name" required {...nameRule} {...bind('name')} />
        <SelectField
          label="Type"
          options={engines}
          value={engine}
          onChange={({ target: { value } }) => set({ engine: value, image: value })}
        />
        <TextField
          label="Image"
          hint="Change it for another version, or your own registry."
          required
          {...bind('image')}
        />
        <TextField
          label="Stack"
          placeholder="None"
          required={ownStack !== undefined}
          {...nameRule}
          {...bind('stack')}
        />
        <TextField label="CPU in millicores" type="number" min={1} required {...bind('cpu')} />
        <TextField label="Memory in MiB" type="number" min={1} required {...bind('memory')} />
      </div>
    </Action>
  );
}
