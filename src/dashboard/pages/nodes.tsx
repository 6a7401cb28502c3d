// The nodes, and one node with its conditions, usage and instances.
import { lazy, Suspense } from 'react';
import { Link, useParams } from 'wouter';
import { commandLine } from '#model/core/advice.ts';
import { useOperation, useRecords } from '#dashboard/api/queries.ts';
import type { RecordOf, ResultOf } from '#dashboard/api/types.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { Empty, Facts, Failure, Loaded, Loading, Notice, Page, Section } from '#dashboard/ui/layout.tsx';
import { LoadedTable, Table } from '#dashboard/ui/table.tsx';
import { Paragraph, Time, wordsOf } from '#dashboard/ui/text.tsx';
import { Amount, Meter, unknown } from '#dashboard/ui/usage.tsx';
import { AddNode, WaitingMachines } from './add-node.tsx';
import { History } from './events.tsx';
import { Peers } from './peers.tsx';
import { StartRebalance } from './rebalance.tsx';
import { RebootNode, SystemState } from './reboot.tsx';
import { InstanceStatus, NodeStatus } from './subjects.tsx';
import { ActivitiesUnderWay } from './activities.tsx';

const UsageHistory = lazy(() => import('./usage/history.tsx'));

type NodeRecord = RecordOf<'node'>;
type Usage = ResultOf<'listUsage'>[number];

const measured = { watch: [], everyMs: 5000 };

export function Nodes() {
  const { id } = useParams();
  return id === undefined ? <NodeList /> : <NodePage id={id} />;
}

function NodeList() {
  const nodes = useRecords('node');
  const usage = useOperation('listUsage', { subject: 'nodes' }, measured);
  const usages = new Map(usage.data?.map((row) => [row.node_id, row]));
  const share = (label: string, resource: keyof Usage['shares']) => (node: NodeRecord) => (
    <Meter label={`${label} of ${node.node_id}`} share={usages.get(node.node_id)?.shares[resource]} />
  );
  return (
    <Page
      title="Nodes"
      summary={
        nodes.data && `${nodes.data.filter(({ state }) => state === 'active').length} of ${nodes.data.length} active`
      }
      actions={
        <>
          <StartRebalance />
          <AddNode />
        </>
      }
    >
      <ActivitiesUnderWay kind="rebalance" />
      <WaitingMachines />
      {usage.error && nodes.isSuccess && <Failure error={usage.error} />}
      <LoadedTable
        label="nodes"
        query={nodes}
        keyOf={({ node_id: id }) => id}
        textOf={({ node_id: id, ip, roles = [], state, intent }) => [id, ip, ...roles, state, intent].join(' ')}
        empty={
          <Empty title="No nodes yet">
            <p>An operator gets the command that joins a machine with Add a node.</p>
          </Empty>
        }
        columns={[
          { title: 'Node', cell: ({ node_id: id }) => <Link href={`/nodes/${id}`}>{id}</Link> },
          { title: 'State', cell: (node) => <NodeStatus node={node} /> },
          {
            title: 'Conditions',
            kind: 'detail',
            cell: ({ conditions = [] }) =>
              conditions.map(({ type }) => wordsOf(type)).join(', ') || <span className="muted">None</span>,
          },
          { title: 'Address', kind: 'detail', cell: ({ ip }) => <span className="muted">{ip}</span> },
          { title: 'CPU', kind: 'detail', cell: share('CPU', 'cpu_millicores') },
          { title: 'Memory', kind: 'detail', cell: share('Memory', 'memory_bytes') },
          { title: 'Instances', kind: 'number', cell: ({ node_id: id }) => usages.get(id)?.instances ?? unknown },
        ]}
      />
      <Peers />
    </Page>
  );
}

function NodePage({ id }: { id: string }) {
  const records = useRecords('node', id);
  const [node] = records.data ?? [];
  return (
    <Page
      title={id}
      parents={[{ label: 'Nodes', href: '/nodes' }]}
      status={node && <NodeStatus node={node} />}
      actions={
        node && (
          <>
            <NodeActions node={node} />
            <RebootNode node={id} />
          </>
        )
      }
    >
      <Loaded query={records}>
        {() => (node ? <NodeDetails node={node} /> : <Empty title={`There is no valid node ${id}`} />)}
      </Loaded>
    </Page>
  );
}

const intents = [
  { label: 'Uncordon', operation: 'uncordonNode', after: 'active', note: 'the node takes new instances again' },
  {
    label: 'Cordon',
    operation: 'cordonNode',
    after: 'cordoned',
    note: 'the node takes no new instances, and the running ones stay',
  },
  {
    label: 'Drain',
    operation: 'drainNode',
    after: 'draining',
    note: 'its instances move to other nodes, with their data',
  },
] as const;

/** Shows the buttons Uncordon, Cordon and Drain, except the one for the state that is already requested. */
function NodeActions({ node: { node_id: node, intent: before = 'active' } }: { node: NodeRecord }) {
  return intents
    .filter(({ after }) => after !== before)
    .map(({ label, operation, after, note }) => (
      <Action
        key={label}
        label={label}
        title={`${label} ${node}`}
        operation={operation}
        input={{ node }}
        changes={[
          {
            subject: `node/${node}`,
            action: 'update',
            differences: [{ path: 'intent', before, after }],
            notes: [note],
          },
        ]}
        command={commandLine(operation, { node })}
      />
    ));
}

function NodeDetails({ node }: { node: NodeRecord }) {
  const { node_id: id, conditions = [], labels = {} } = node;
  const usage = useOperation('listUsage', { subject: 'nodes', node: id }, measured);
  return (
    <>
      {conditions.map(({ type, reason, message, since }) => (
        <Notice
          key={`${type} ${message}`}
          tone={type === 'draining' ? (reason === 'done' ? 'good' : 'busy') : 'warn'}
          title={wordsOf(type)}
        >
          <Paragraph text={message} />
          <small className="muted">
            <Time at={since} />
          </small>
        </Notice>
      ))}
      <SystemState node={node} />
      <div className="card padded">
        <Facts
          facts={{
            Address: node.ip,
            'Host name': node.hostname,
            Architecture: node.arch,
            System: node.system,
            Devices: node.devices?.join(', '),
            Roles: node.roles?.join(', '),
            Drivers: node.drivers?.join(', '),
            'Container engine': node.container_engine,
            Labels: Object.entries(labels)
              .map((label) => label.join('='))
              .join(', '),
          }}
        />
      </div>
      <Section title="Usage">
        <Loaded query={usage}>
          {([own]) => (own ? <Gauges usage={own} /> : <Empty title="Its agent reports no usage now" />)}
        </Loaded>
      </Section>
      <Instances node={id} />
      <History subject={`node/${id}`}>
        <Suspense fallback={<Loading />}>
          <UsageHistory kind="node" name={id} />
        </Suspense>
      </History>
    </>
  );
}

/** Shows how much of its CPU, memory and disks a node uses. */
function Gauges({ usage: { cpu_millicores: cpu, memory_bytes: memory, resources, disks = [] } }: { usage: Usage }) {
  const gauges = [
    { label: 'CPU', of: 'cpu_millicores', used: cpu, all: resources.cpu_millicores } as const,
    { label: 'Memory', of: 'memory_bytes', used: memory, all: resources.memory_bytes } as const,
    ...disks.map(
      ({ path, used_bytes: used, free_bytes: free }) =>
        ({ label: `Disk of ${path}`, of: 'memory_bytes', used, all: used + free }) as const,
    ),
  ];
  return (
    <div className="gauges">
      {gauges.map(({ label, of, used, all }) => (
        <div key={label} className="card padded field">
          <small className="muted clipped">{label}</small>
          <p>
            <strong className="figure">
              <Amount of={of} value={used} />
            </strong>{' '}
            <span className="muted">
              of <Amount of={of} value={all} />
            </span>
          </p>
          <Meter label={label} share={used !== undefined && all ? used / all : undefined} />
        </div>
      ))}
    </div>
  );
}

/** Lists the instances on a node, with their usage. */
function Instances({ node }: { node: string }) {
  const instances = useRecords('instance');
  const onNode = instances.data?.filter(({ node_id: id }) => id === node) ?? [];
  const { data: usage } = useOperation('listUsage', { subject: 'instances', node }, measured);
  const usages = new Map(usage?.map((row) => [`${row.service}/${row.instance_id}`, row]));
  const keyOf = ({ service, instance_id: id }: RecordOf<'instance'>): string => `${service}/${id}`;
  const amount = (resource: keyof Usage['shares']) => (instance: RecordOf<'instance'>) => (
    <Amount of={resource} value={usages.get(keyOf(instance))?.[resource]} />
  );
  return (
    <Section title="Instances" note={onNode.length || undefined}>
      <Loaded query={instances}>
        {() => (
          <Table
            label="instances"
            first={10}
            rows={onNode.toSorted((a, b) => Number(b.state === 'unhealthy') - Number(a.state === 'unhealthy'))}
            keyOf={keyOf}
            textOf={(instance) => `${keyOf(instance)} ${instance.state}`}
            columns={[
              {
                title: 'Instance',
                cell: ({ service, instance_id: id }) => <Link href={`/services/${service}`}>{id}</Link>,
              },
              { title: 'State', cell: (instance) => <InstanceStatus instance={instance} /> },
              { title: 'CPU', kind: 'number', cell: amount('cpu_millicores') },
              { title: 'Memory', kind: 'number', cell: amount('memory_bytes') },
            ]}
          />
        )}
      </Loaded>
    </Section>
  );
}
