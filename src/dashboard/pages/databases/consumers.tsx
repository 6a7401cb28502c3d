// Gives a service a database, and shows the databases that a service has.
// Guarantees: a connection string is read only after the user has confirmed that, and is shown only until the dialog
// closes.
import { type ComponentProps, useState } from 'react';
import { Link } from 'wouter';
import { commandLine } from '#model/core/advice.ts';
import { useOwnStack } from '#dashboard/api/current-user.ts';
import { useRecords, useServers } from '#dashboard/api/queries.ts';
import type { RecordOf } from '#dashboard/api/types.ts';
import { isOfDatabase } from '#dashboard/pages/subjects.tsx';
import { Action } from '#dashboard/ui/action.tsx';
import { CopyField, nameRule, SelectField, TextField, useFields } from '#dashboard/ui/fields.tsx';
import { Failure, Loaded, Notice, Section } from '#dashboard/ui/layout.tsx';
import { Table } from '#dashboard/ui/table.tsx';
import type { Server } from './servers.tsx';

type Service = RecordOf<'service'>;

export function ConnectionString({ secret: name, stack }: Pick<Server['databases'][number], 'secret' | 'stack'>) {
  return (
    <Action
      label="Show connection string"
      title="Show the connection string"
      operation="showSecret"
      input={{ name, stack }}
      stack={stack}
      command={commandLine('showSecret', { name, stack })}
      showResult={({ value }) => (
        <CopyField
          label="Connection string"
          text={atob(value)}
          hint="Its host name works for the database's consumers in the cluster."
        />
      )}
    >
      <p>It has the password. It appears on your screen, and the audit log records that you have read it.</p>
    </Action>
  );
}

/** Checks whether a service is an app: neither a database server nor one of its jobs. */
const isApp = (service: Service): boolean => service.run !== undefined && !isOfDatabase(service);

const choose = { value: '', label: 'Choose…' };

function AppField(field: Omit<ComponentProps<typeof SelectField>, 'label' | 'options'>) {
  return (
    <Loaded query={useRecords('service')}>
      {(all) => (
        <SelectField
          label="Service"
          options={[choose, ...all.filter(isApp).map(({ name }) => name)]}
          required
          {...field}
        />
      )}
    </Loaded>
  );
}

/**
 * Shows the action that creates a database for a service. It asks for the service and the server, unless they are
 * given.
 */
export function CreateDatabase(props: { service?: Service; server?: string }) {
  const { bind, reset, values } = useFields({ service: '', server: '', env: 'DATABASE_URL', name: '' });
  const [isOpen, setOpen] = useState(false);
  const { data: servers, error } = useServers(isOpen);
  const names = servers?.map((server) => server.server) ?? [];
  // A server that allows a stack stays hidden from the deployers of that stack, so they type its name.
  const isLimitedToStack = useOwnStack() !== undefined;
  const server = props.server ?? (values.server || (names.length === 1 && !isLimitedToStack ? names.join() : ''));
  const service = props.service?.name ?? values.service;
  const name = values.name || undefined;
  const { env } = values;
  const hint = `${[...names, 'a server that an operator has opened to your stack'].join(', or ')}.`;
  return (
    <Action
      label="Create a database"
      {...(!props.service && { look: 'primary' })}
      title={`Create a database${props.service ? ` for ${service}` : ''}${props.server ? ` on ${server}` : ''}`}
      operation="changeService"
      input={{ service, databases: { [env]: { server, name } } }}
      stack={props.service?.stack}
      command={commandLine('attachDatabase', { server: server || 'SERVER', service: service || 'SERVICE', env, name })}
      isIncomplete={service === '' || server === '' || env === ''}
      onOpen={() => setOpen(true)}
      onClose={() => {
        setOpen(false);
        reset();
      }}
    >
      {error && <Failure error={error} />}
      {servers?.length === 0 && (
        <Notice tone="idle" title="A database needs a server">
          <Link href="/databases">Create a database server first</Link>
        </Notice>
      )}
      <div className="fields">
        {!props.service && <AppField {...bind('service')} />}
        {props.server === undefined &&
          (isLimitedToStack ? (
            <TextField label="Server" hint={`Name ${hint}`} required {...bind('server')} />
          ) : (
            <SelectField label="Server" options={[choose, ...names]} required {...bind('server')} value={server} />
          ))}
        <TextField
          label="Environment variable"
          hint="It gets the connection string, in place of any present value."
          required
          {...bind('env')}
        />
        <TextField
          label="Name of the database"
          hint="A new name gives an empty database; one that the stack has on this server is shared."
          placeholder="That of the service"
          {...nameRule}
          {...bind('name')}
        />
      </div>
    </Action>
  );
}

/** Shows the databases of a service, as a section of its page. */
export function ServiceDatabases({ service }: { service: Service }) {
  const { databases = [], name, run, stack } = service;
  if (!isApp(service)) return null;
  const actionsOf = ({ env, server }: (typeof databases)[number]) => {
    const secret = run?.secrets?.find((use) => use.env === env)?.name;
    return (
      <>
        {secret !== undefined && <ConnectionString secret={secret} {...(stack !== undefined && { stack })} />}
        <Action
          label="Detach"
          look="danger"
          title={`Detach ${name} from its database`}
          operation="changeService"
          input={{ service: name, databases: { [env]: null } }}
          stack={stack}
          command={commandLine('detachDatabase', { service: name, env })}
        >
          <p className="muted">The database stays on {server}, with its data.</p>
        </Action>
      </>
    );
  };
  return (
    <Section title="Databases" note={databases.length === 0 && 'None'} actions={<CreateDatabase service={service} />}>
      <Table
        label="databases"
        rows={databases}
        keyOf={({ env }) => env}
        empty={false}
        columns={[
          { title: 'Server', cell: ({ server }) => <Link href={`/databases/${server}`}>{server}</Link> },
          { title: 'Environment variable', kind: 'detail', cell: ({ env }) => <code>{env}</code> },
          { title: 'Actions', kind: 'actions', cell: actionsOf },
        ]}
      />
    </Section>
  );
}
