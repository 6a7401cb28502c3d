// The first page: what is wrong, then what runs.
import { useState } from 'react';
import { Link } from 'wouter';
import { useMay } from '#dashboard/api/current-user.ts';
import { useOperation, useRecords } from '#dashboard/api/queries.ts';
import { Empty, Loaded, Page, Section } from '#dashboard/ui/layout.tsx';
import { Table } from '#dashboard/ui/table.tsx';
import { count, QuietButton, Status } from '#dashboard/ui/text.tsx';
import { Recent } from './events.tsx';
import {
  byUrgency,
  NodeStatus,
  Problems,
  serviceKinds,
  ServiceStatus,
  type ServiceSummary,
  ServiceTable,
  stateOf,
  withProblems,
} from './subjects.tsx';
import { ActivitiesUnderWay } from './activities.tsx';

/** Shows the start page: problems, services, nodes and recent changes. */
export function Overview() {
  const problems = useOperation('listProblems', {});
  const services = useOperation('listServices', {}, { watch: serviceKinds });
  const all = withProblems(services.data, problems.data);
  const [cluster] = useRecords('cluster').data ?? [];
  const mayDeploy = useMay('deployStack');
  const deploy = (
    <Link href="/deploy" className="button primary">
      Deploy a stack
    </Link>
  );
  return (
    <Page
      title="Overview"
      summary={cluster && `Cluster ${cluster.cluster_id} · ${cluster.environment}`}
      actions={mayDeploy && deploy}
    >
      <Section
        title="Problems"
        note={problems.data?.length || undefined}
        actions={<Link href="/checks">Check the cluster</Link>}
      >
        <Loaded query={problems}>
          {(found) =>
            found.length > 0 ? (
              <Problems problems={found} />
            ) : (
              <p className="card padded">
                {problems.isError ? (
                  <Status tone="warn">Unknown</Status>
                ) : (
                  <Status tone="good">Nothing needs your attention</Status>
                )}
              </p>
            )
          }
        </Loaded>
      </Section>
      <ActivitiesUnderWay />
      <Stacks services={all} />
      <Section title="Services" note={services.data?.length || undefined}>
        <Loaded query={services}>
          {(found) =>
            found.length > 0 ? (
              <ServiceTable services={all} first={10} />
            ) : (
              <Empty title="No services yet">
                {mayDeploy && <Link href="/deploy">Deploy a compose file, a repository, or an app of a catalog</Link>}
              </Empty>
            )
          }
        </Loaded>
      </Section>
      <div className="columns">
        <Nodes />
        <Recent title="Recent changes" />
      </div>
    </Page>
  );
}

const maxMarks = 24;
const firstStacks = 12;

/** Shows a card for each stack, the most urgent first. */
function Stacks({ services }: { services: readonly ServiceSummary[] }) {
  const [limit, setLimit] = useState(firstStacks);
  const [search, setSearch] = useState('');
  const all = [...Map.groupBy(byUrgency(services), ({ stack }) => stack)].filter(([stack]) => stack !== undefined);
  if (all.length === 0) return null;
  const stacks = all.filter(([stack]) => stack?.includes(search.trim().toLowerCase()));
  const actions = (all.length > firstStacks || search !== '') && (
    <>
      <input
        type="search"
        aria-label="Search stacks"
        placeholder="Search stacks"
        value={search}
        onChange={({ target }) => setSearch(target.value)}
      />
      {stacks.length > limit && <QuietButton onClick={() => setLimit(limit + 60)}>Show more</QuietButton>}
    </>
  );
  return (
    <Section title="Stacks" note={stacks.length} actions={actions}>
      <div className="stacks">
        {stacks.slice(0, limit).map(([stack, stackServices]) => (
          <Link key={stack} href={`/stacks/${stack}`} className="card padded column">
            <span className="row">
              <strong className="grow">{stack}</strong>
              {stackServices[0] && <ServiceStatus service={stackServices[0]} />}
            </span>
            <small className="muted clipped">
              {stackServices.flatMap(({ urls = [] }) => urls).sort((a, b) => a.length - b.length)[0] ?? 'No domain'}
            </small>
            <span className="marks">
              {stackServices.slice(0, maxMarks).map((service) => (
                <i key={service.service} className={stateOf(service).tone} />
              ))}
            </span>
            <small className="muted">
              {stackServices.filter((service) => stateOf(service).tone === 'good').length} of{' '}
              {count(stackServices.length, 'service')} ready
            </small>
          </Link>
        ))}
      </div>
    </Section>
  );
}

function Nodes() {
  const nodes = useRecords('node');
  return (
    <Section title="Nodes" note={nodes.data?.length || undefined}>
      <Loaded query={nodes}>
        {(found) => (
          <Table
            label="nodes"
            first={6}
            rows={found.toSorted((a, b) => Number(a.state === 'active') - Number(b.state === 'active'))}
            keyOf={({ node_id: id }) => id}
            columns={[
              { title: 'Node', cell: ({ node_id: id }) => <Link href={`/nodes/${id}`}>{id}</Link> },
              { title: 'State', cell: (node) => <NodeStatus node={node} /> },
              { title: 'Address', kind: 'number', cell: ({ ip }) => <span className="muted">{ip}</span> },
            ]}
          />
        )}
      </Loaded>
    </Section>
  );
}
