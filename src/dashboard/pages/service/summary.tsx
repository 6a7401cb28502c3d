// The first tab of a service: its rollout, instances and domains.
import { Link } from 'wouter';
import { useRecords } from '#dashboard/api/queries.ts';
import type { RecordOf } from '#dashboard/api/types.ts';
import { Recent } from '#dashboard/pages/events.tsx';
import { ServiceDatabases } from '#dashboard/pages/databases/consumers.tsx';
import { InstanceStatus, instanceTones, useIsSilent } from '#dashboard/pages/subjects.tsx';
import { Section } from '#dashboard/ui/layout.tsx';
import { LoadedTable } from '#dashboard/ui/table.tsx';
import { Paragraph, Status, Time, wordsOf } from '#dashboard/ui/text.tsx';
import { Pause } from './actions.tsx';
import { Canary } from './canary.tsx';
import { Domains } from './domains.tsx';
import { type OfService, rollsOut } from './service.ts';

type Instance = RecordOf<'instance'>;
type NameOf = (revision: string | undefined) => string | undefined;

const rolloutTones = {
  progressing: 'busy',
  paused: 'warn',
  complete: 'good',
  failed: 'bad',
  rolled_back: 'bad',
} as const;

/** Shows the subset, such as primary, and the health note of an instance, if it is ready and its agent is reporting. */
function Role({ health_note: note, node_id: node, state, subset }: Instance) {
  return useIsSilent(node) === false && state === 'ready' ? [subset ?? [], note ?? []].flat().join(', ') : '';
}

/** Shows the first tab of a service: its rollout, crashes, instances, domains and databases. */
export function Summary({ service }: OfService) {
  const instances = useRecords('instance', service.name);
  const revisions = useRecords('revision', service.name).data;
  const nameOf: NameOf = (revision) =>
    revisions ? String(revisions.find((candidate) => candidate.revision === revision)?.number ?? '–') : '…';
  return (
    <>
      {rollsOut(service) && instances.data && <Rollout service={service} instances={instances.data} nameOf={nameOf} />}
      <Recent title="Recent crashes" subject={`service/${service.name}`} only="crash" />
      <Section title="Instances">
        <LoadedTable
          label="instances"
          query={instances}
          keyOf={({ instance_id: id }) => id}
          textOf={({ instance_id: id, node_id: node, state }) => `${id} ${node} ${state}`}
          columns={[
            {
              title: 'Instance',
              cell: ({ instance_id: id }) => <Link href={`/services/${service.name}/logs?instance=${id}`}>{id}</Link>,
            },
            { title: 'State', cell: (instance) => <InstanceStatus instance={instance} /> },
            ...(service.subsets || instances.data?.some((instance) => instance.health_note)
              ? [{ title: 'Role', cell: (instance: Instance) => <Role {...instance} /> }]
              : []),
            { title: 'Node', kind: 'detail', cell: ({ node_id: node }) => <Link href={`/nodes/${node}`}>{node}</Link> },
            {
              title: 'Address',
              kind: 'detail',
              cell: (instance) => (
                <span className="muted">{instance.has_no_port ? instance.ip : `${instance.ip}:${instance.port}`}</span>
              ),
            },
            { title: 'Created', kind: 'detail', cell: ({ registered_at: at }) => <Time at={at} /> },
            { title: 'Revision', kind: 'detail', cell: ({ revision }) => nameOf(revision) },
            { title: 'Restarts', kind: 'number', cell: ({ restarts = 0 }) => restarts },
          ]}
        />
      </Section>
      {service.kind !== 'Job' && <Domains service={service} />}
      <ServiceDatabases service={service} />
    </>
  );
}

const maxMarks = 60;

/** Shows the progress of a service's rollout, and its canaries. */
function Rollout({ service, instances, nameOf }: OfService & { instances: readonly Instance[]; nameOf: NameOf }) {
  const [status] = useRecords('service-status', service.name).data ?? [];
  if (!status?.rollout) return null;
  const { state, canary, revision, from_revision: from, since, message } = status.rollout;
  const updated = instances.filter((instance) => instance.revision === revision && instance.desired !== 'stopped');
  const ready = updated.filter((instance) => instanceTones[instance.state] === 'good').length;
  const tones = updated
    .map((instance) => instanceTones[instance.state])
    .sort((a, b) => Number(b === 'good') - Number(a === 'good'));
  // With canaries, the progress counts only those.
  const desired = canary?.instances ?? status.desired;
  const progress = (
    <Section
      title="Rollout"
      note={<Time at={since} />}
      actions={(state === 'progressing' || service.update?.paused) && <Pause service={service} />}
    >
      <div className="card padded column">
        <div className="row">
          <strong>
            Revision {state !== 'complete' && from !== undefined && `${nameOf(from)} → `}
            {nameOf(revision)}
          </strong>
          <span className="muted grow">
            {ready} of {desired} {canary && 'canaries '}ready
          </span>
          <Status tone={rolloutTones[state]}>{wordsOf(state)}</Status>
        </div>
        <span className="marks">
          {Array.from({ length: Math.min(maxMarks, desired) }, (_, at) => (
            <i key={at} className={tones[Math.floor(at * Math.max(1, desired / maxMarks))]} />
          ))}
        </span>
        {message && <Paragraph className="muted" text={message} />}
      </div>
    </Section>
  );
  return (
    <>
      {progress}
      {canary && <Canary service={service} revision={revision} previous={from} nameOf={nameOf} />}
    </>
  );
}
