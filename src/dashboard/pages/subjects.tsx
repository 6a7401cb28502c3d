// How several pages show services, nodes and problems.
import { Fragment, useState } from 'react';
import { Link } from 'wouter';
import { useOperation } from '#dashboard/api/queries.ts';
import type { RecordOf, ResultOf } from '#dashboard/api/types.ts';
import { withoutDigests } from '#dashboard/ui/differences.ts';
import { Table } from '#dashboard/ui/table.tsx';
import { Paragraph, QuietButton, Status, Time, type Tone, wordsOf } from '#dashboard/ui/text.tsx';

/** `hasProblem` is undefined while the problems are unknown. */
export type ServiceSummary = ResultOf<'listServices'>[number] & { hasProblem: boolean | undefined };
export type Problem = ResultOf<'listProblems'>[number];

export function serviceOf({ subject }: Problem): string | undefined {
  return /^(?:service|instance|job-run)\/([^/ ]+)/.exec(subject)?.[1];
}

export function withProblems(
  services: ResultOf<'listServices'> | undefined,
  problems: readonly Problem[] | undefined,
): ServiceSummary[] {
  const names = problems && new Set(problems.map(serviceOf));
  return (services ?? []).map((service) => ({ ...service, hasProblem: names?.has(service.service) }));
}

/** Checks whether a `db` command has created the service. */
export function isOfDatabase({ metadata }: Pick<RecordOf<'service'>, 'metadata'>): boolean {
  return metadata?.['photoncloud.database'] !== undefined;
}

/** The records that the state of a service depends on. */
export const serviceKinds = ['service', 'service-status', 'instance', 'job-run', 'liveness'] as const;

/** The most urgent first. */
export const urgency: readonly Tone[] = ['bad', 'warn', 'busy', 'good', 'idle'];

/** Returns the label and the colour for the state of a service. */
export function stateOf({ state, ready, desired, is_job: isJob, hasProblem }: ServiceSummary): {
  tone: Tone;
  label: string;
} {
  if (state === 'waiting' && isJob) return { tone: 'idle', label: 'Waiting' };
  if (state === 'waiting' && ready < desired) return { tone: 'warn', label: 'Not ready' };
  if (state === 'waiting' && hasProblem === undefined) return { tone: 'idle', label: 'Unknown' };
  if (state === 'waiting')
    return hasProblem ? { tone: 'warn', label: 'Update blocked' } : { tone: 'busy', label: 'Updating' };
  return { tone: state === 'failed' ? 'bad' : state === 'stopped' ? 'idle' : 'good', label: wordsOf(state) };
}

/** Sorts services so that those that need attention come first. */
export function byUrgency(services: readonly ServiceSummary[]): ServiceSummary[] {
  return services.toSorted((a, b) => urgency.indexOf(stateOf(a).tone) - urgency.indexOf(stateOf(b).tone));
}

export function ServiceStatus({ service }: { service: ServiceSummary }) {
  const { label, tone } = stateOf(service);
  return <Status tone={tone}>{label}</Status>;
}

const nodeTones = { active: 'good', failed: 'bad', draining: 'busy', pending: 'idle', provisioning: 'busy' } as const;

/**
 * Returns whether the records of a node may be outdated: its agent does not report, or that is unknown. Undefined while
 * it loads.
 */
export function useIsSilent(node: string): boolean | undefined {
  const { data, isError } = useOperation('listProblems', {});
  return (
    isError ||
    data?.some(
      ({ reason, subject }) =>
        subject === `node/${node}` && ['node_doubt', 'node_lost', 'node_failed'].includes(reason),
    )
  );
}

const unknownStatus = (isSilent: boolean | undefined) =>
  isSilent ? <Status tone="warn">Unknown</Status> : <Status tone="idle">…</Status>;

/** Shows the state of a node. An active one is shown as unknown while its agent does not report. */
export function NodeStatus({ node: { intent, node_id: id, state = 'pending' } }: { node: RecordOf<'node'> }) {
  const isSilent = useIsSilent(id);
  if (isSilent !== false && state === 'active') return unknownStatus(isSilent);
  if (state === 'active' && intent === 'cordoned') return <Status tone="idle">Cordoned</Status>;
  return <Status tone={nodeTones[state]}>{wordsOf(state)}</Status>;
}

export const instanceTones: Record<RecordOf<'instance'>['state'], Tone> = {
  ready: 'good',
  completed: 'good',
  starting: 'busy',
  unhealthy: 'bad',
  draining: 'idle',
  gone: 'idle',
};

/** Shows the state of an instance. A ready one is shown as unknown while its agent does not report. */
export function InstanceStatus({ instance: { node_id: node, state } }: { instance: RecordOf<'instance'> }) {
  const isSilent = useIsSilent(node);
  if (isSilent !== false && state === 'ready') return unknownStatus(isSilent);
  return <Status tone={instanceTones[state]}>{wordsOf(state)}</Status>;
}

const firstLinks = 5;

export function ServiceLinks({ names }: { names: readonly string[] }) {
  const [limit, setLimit] = useState(firstLinks);
  if (names.length === 0) return <span className="muted">None</span>;
  return names.slice(0, limit).map((name, at) => (
    <Fragment key={name}>
      {at > 0 && ', '}
      <Link href={`/services/${name}`}>{name}</Link>
      {at === limit - 1 && names.length > limit && (
        <QuietButton onClick={() => setLimit(names.length)}>and {names.length - limit} more</QuietButton>
      )}
    </Fragment>
  ));
}

/** Shows links to apps. The URL of a wildcard route is no link, as it leads nowhere. */
export function Urls({ urls = [], most = 3 }: { urls?: readonly string[] | undefined; most?: number }) {
  return (
    <span className="urls">
      {urls.slice(0, most).map((url) => (
        <a key={url} href={url.includes('*') ? undefined : url} target="_blank" rel="noreferrer">
          {url}
        </a>
      ))}
      {urls.length > most && <span className="muted">and {urls.length - most} more</span>}
    </span>
  );
}

export function ServiceTable({ services, first }: { services: readonly ServiceSummary[]; first: number }) {
  return (
    <Table
      label="services"
      first={first}
      rows={byUrgency(services)}
      keyOf={({ service }) => service}
      textOf={(service) =>
        `${service.service} ${service.image} ${stateOf(service).label} ${service.urls?.join(' ') ?? ''}`
      }
      columns={[
        { title: 'Service', cell: ({ service }) => <Link href={`/services/${service}`}>{service}</Link> },
        { title: 'State', cell: (service) => <ServiceStatus service={service} /> },
        ...(services.some(({ urls }) => urls)
          ? [
              {
                title: 'URL',
                kind: 'detail',
                cell: (service: ServiceSummary) => <Urls urls={service.urls} most={1} />,
              } as const,
            ]
          : []),
        {
          title: 'Runs',
          kind: 'detail',
          cell: ({ image }) => <code className="muted clipped">{withoutDigests(image ?? '')}</code>,
        },
        {
          title: 'Ready',
          kind: 'number',
          cell: (service) =>
            service.is_job ? <span className="muted">job</span> : `${service.ready}/${service.desired}`,
        },
      ]}
    />
  );
}

/** Shows a subject such as `service/web slot 1`, with a link if it has a page. */
export function Subject({ subject }: { subject: string }) {
  const [, kind, name = '', rest] = /^(service|instance|job-run|node|stack)\/(\w[\w.-]*)(.*)/s.exec(subject) ?? [];
  if (kind === undefined || (kind === 'instance' && !rest?.startsWith('/'))) return <strong>{subject}</strong>;
  return (
    <span>
      <Link href={`/${kind === 'node' || kind === 'stack' ? kind : 'service'}s/${name}`}>
        <strong>{kind === 'node' ? `Node ${name}` : name}</strong>
      </Link>
      <span className="muted">{rest}</span>
    </span>
  );
}

export const severities = { critical: 'bad', warning: 'warn', notice: 'idle' } as const;

export function Problems({ problems, first = 5 }: { problems: ResultOf<'listProblems'>; first?: number }) {
  const [limit, setLimit] = useState(first);
  return (
    <ul className="card list">
      {problems.slice(0, limit).map(({ subject, severity, since, message, advice, advice_actions: actions }) => (
        <li key={`${subject} ${message}`} className="problem">
          <Status tone={severities[severity]}>{wordsOf(severity)}</Status>
          <div>
            <Subject subject={subject} />
            <Paragraph text={message} />
            <Paragraph className="muted" text={advice} actions={actions} />
          </div>
          <small className="muted">{since && <Time at={since} />}</small>
        </li>
      ))}
      {problems.length > limit && (
        <li>
          <QuietButton onClick={() => setLimit(limit + 50)}>Show more ({problems.length - limit})</QuietButton>
        </li>
      )}
    </ul>
  );
}
