// The usage, restarts and requests of a service, a stack or a node in a time range, with marks for what happened then.
import { useMemo } from 'react';
import { Link, useLocation, useSearchParams } from 'wouter';
import { useOperation } from '#dashboard/api/queries.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { Empty, Failure, Loaded, Notice, Section } from '#dashboard/ui/layout.tsx';
import { type Column, Table } from '#dashboard/ui/table.tsx';
import { Paragraph } from '#dashboard/ui/text.tsx';
import { TimeRangePicker, useTimeRange } from '#dashboard/ui/time-range.tsx';
import { units, unknown } from '#dashboard/ui/usage.tsx';
import { Chart, type ChartKind, type Mark, timeOf } from './chart.tsx';

type History = ResultOf<'usageHistory'>;
type Row = History['rows'][number];

interface UsageProps {
  kind: 'service' | 'stack' | 'node';
  name: string;
}

const fallback = '24h';
/** Of events. Each mark is an element in each chart. */
const limit = 1000;
const minPoints = 12;
const { cpu_millicores: cores, memory_bytes: bytes } = units;
const number = (amount: number): string => amount.toLocaleString('en');
const milliseconds = (ms: number): string => (ms < 1000 ? `${number(ms)} ms` : `${number(ms / 1000)} s`);
const transfer = { format: (amount: number): string => `${bytes(amount)}/s`, least: 4096 };
const counted = { format: number, least: 4, isCount: true };

const charts: readonly ChartKind[] = [
  { label: 'CPU', lines: ['cpu_millicores'], format: cores, least: 10 },
  { label: 'Memory', lines: ['memory_bytes'], format: bytes, least: 2 ** 20 },
  { label: 'Requests', lines: ['requests_per_s'], format: (amount) => `${number(amount)}/s`, least: 0.4 },
  { label: 'Errors', lines: ['errors'], ...counted },
  {
    label: 'Latency',
    lines: ['latency_p95_ms', 'latency_p50_ms'],
    names: ['p95', 'median'],
    format: milliseconds,
    least: 10,
  },
  { label: 'Restarts', lines: ['restarts'], ...counted },
  {
    label: 'Network',
    lines: ['network_received_bytes_per_s', 'network_sent_bytes_per_s'],
    names: ['in', 'out'],
    ...transfer,
  },
  {
    label: 'Disk',
    lines: ['disk_written_bytes_per_s', 'disk_read_bytes_per_s'],
    names: ['written', 'read'],
    ...transfer,
  },
  { label: 'Disk space in use', lines: ['disk_used_bytes'], format: bytes, least: 2 ** 20 },
];

const markKinds = [
  { mark: 'deployment', label: 'Deployment', tone: 'good' },
  { mark: 'failed_deployment', label: 'Failed deployment', tone: 'bad' },
  { mark: 'crash', label: 'Crash', tone: 'bad' },
  { mark: 'node_lost', label: 'Lost node', tone: 'warn' },
  { mark: 'reboot', label: 'Reboot', tone: 'busy' },
] as const;

const subjects = { service: 'routes', stack: 'services', node: 'nodes' } as const;

/** Returns the range that a user has selected in a chart, with at least five minutes. */
function selectedRange(sinceMs: number, untilMs: number): { since: string; until: string } {
  return {
    since: new Date(sinceMs).toISOString(),
    until: new Date(Math.max(untilMs, sinceMs + 300_000)).toISOString(),
  };
}

/**
 * Returns the index at which a range up to now starts: at its first measurement or mark, or a new app would be one dot
 * at the edge.
 */
function startOf({ points, step_s: stepS }: History, marks: readonly Mark[] = []): number {
  const markedMs = Math.min(...marks.map(({ atMs }) => atMs));
  const first = points.findIndex(
    ({ at, ...figures }) => Object.values(figures).some(Boolean) || Date.parse(at) + stepS * 1000 > markedMs,
  );
  return Math.max(0, Math.min(first, points.length - minPoints));
}

function Unanswered({ history: { unanswered } }: { history: History }) {
  return (
    unanswered[0] && (
      <Notice tone="warn" title={`The figures of ${unanswered.map(({ node_id: id }) => id).join(', ')} are missing`}>
        <Paragraph text={unanswered[0].message} />
      </Notice>
    )
  );
}

const smallCharts: readonly ChartKind[] = [
  { label: 'Requests', lines: ['requests'], ...counted, isSmall: true },
  { label: 'Errors', lines: ['errors'], ...counted, isSmall: true },
];

/** Shows the requests and errors of a stack in the last day, as two small charts. */
export function Traffic({ stack }: { stack: string }) {
  const history = useOperation('usageHistory', { subject: 'services', stack, since: fallback }, { watch: [] });
  const start = history.data ? startOf(history.data) : 0;
  const firstAt = history.data?.points[start]?.at;
  const note = start > 0 && firstAt ? `Since ${timeOf(Date.parse(firstAt))}` : 'Last 24 hours';
  return (
    <Section title="Traffic" note={note} actions={<Link href={`/stacks/${stack}/usage`}>Show more</Link>}>
      <Loaded query={history}>{(found) => <SmallCharts stack={stack} history={found} />}</Loaded>
    </Section>
  );
}

function SmallCharts({ stack, history }: { stack: string; history: History }) {
  const [, navigate] = useLocation();
  const points = useMemo(() => history.points.slice(startOf(history)), [history]);
  const hasRequests = points.some(({ requests }) => requests);
  const zoom = (sinceMs: number, untilMs: number): void =>
    navigate(`/stacks/${stack}/usage?${new URLSearchParams(selectedRange(sinceMs, untilMs))}`);
  return (
    <>
      <Unanswered history={history} />
      {hasRequests ? (
        <div className="columns">
          {smallCharts.map((kind) => (
            <Chart key={kind.label} kind={kind} history={{ ...history, points }} marks={[]} onSelect={zoom} />
          ))}
        </div>
      ) : (
        history.unanswered.length === 0 && (
          <p className="card padded muted">No requests were counted yet. Nodes record them once a minute.</p>
        )
      )}
    </>
  );
}

/** Shows the usage of a subject over a time range, as charts and totals. */
export default function UsageHistory({ kind, name }: UsageProps) {
  const [range, setRange] = useTimeRange(fallback);
  const [search] = useSearchParams();
  const route = search.get('route') ?? undefined;
  const history = useOperation(
    'usageHistory',
    { subject: subjects[kind], [kind]: name, route, ...range },
    { watch: [] },
  );
  const events = useOperation(
    'listEvents',
    { subject: `${kind}/${name}`, notable: true, limit, ...range },
    { watch: ['event', 'stack', 'deployment-status'] },
  );
  const marks = (events.data ?? []).flatMap(({ first_at: at, id, mark, message }): Mark[] =>
    markKinds.flatMap((kind) =>
      kind.mark === mark ? { ...kind, atMs: Date.parse(at), text: `${timeOf(Date.parse(at))} ${id}: ${message}` } : [],
    ),
  );
  const zoom = (sinceMs: number, untilMs: number): void => setRange(selectedRange(sinceMs, untilMs));
  const kept = new URLSearchParams({ ...range }).toString();
  return (
    <>
      <Section
        title={route === undefined ? 'History' : `History of ${route}`}
        note={route !== undefined && <Link href={`/services/${name}/usage?${kept}`}>Show the whole service</Link>}
        actions={
          // The page of a node has both already.
          kind !== 'node' && (
            <>
              <Link href={`/${kind}s/${name}/events?${kept}`}>Events of this time</Link>
              <TimeRangePicker fallback={fallback} />
            </>
          )
        }
      >
        {events.error && history.isSuccess && <Failure error={events.error} />}
        {events.data?.length === limit && (
          <p className="muted">Only the newest events are marked. For older ones, choose an earlier end.</p>
        )}
        {events.data?.some(({ mark }) => mark === 'gap') && (
          <p className="muted">Marks may be missing: the events of this time have a gap.</p>
        )}
        <Loaded query={history}>
          {(found) => (
            <Charts
              history={found}
              marks={marks}
              onSelect={zoom}
              isNode={kind === 'node'}
              hasEnd={range.until !== undefined}
            />
          )}
        </Loaded>
      </Section>
      {kind !== 'node' && history.isSuccess && history.data.rows.length > 0 && (
        <Totals kind={kind} history={history.data} kept={kept} />
      )}
    </>
  );
}

/** Shows a chart for each figure that the history has, and a note if nodes have not responded. */
function Charts({
  hasEnd,
  history,
  isNode,
  ...props
}: Omit<Parameters<typeof Chart>[0], 'kind'> & { hasEnd: boolean; isNode: boolean }) {
  const { points: all, step_s: stepS, unanswered } = history;
  const start = hasEnd ? 0 : startOf(history, props.marks);
  const points = useMemo(() => all.slice(start), [all, start]);
  const known = charts.filter(({ lines }) => points.some((point) => lines.some((field) => point[field] !== undefined)));
  return (
    <>
      <Unanswered history={history} />
      {known.length === 0 ? (
        unanswered.length === 0 && (
          <Empty title="No measurements in this time">Each node records once a minute, and keeps up to 30 days.</Empty>
        )
      ) : (
        <>
          <p className="row muted">
            {markKinds.map(({ label, mark, tone }) => (
              <span key={label}>
                <i className={tone} data-mark={mark} /> {label}
              </span>
            ))}
            <span className="grow" />
            <small>
              One point for {stepS === 3600 ? 'each hour' : stepS === 60 ? 'each minute' : `${stepS / 60} minutes`}.
              Drag to zoom in.
            </small>
          </p>
          <div className="columns">
            {known.map((kind) => (
              <Chart key={kind.label} kind={kind} history={{ ...history, points }} {...props} />
            ))}
          </div>
          {!isNode && (
            <small className="muted">
              {points.every(({ requests }) => requests === undefined) && 'No requests were counted. '}
              Only HTTP and gRPC requests that pass a route or a sidecar are counted, not TCP, UDP or other calls that
              stay in the kernel.
            </small>
          )}
        </>
      )}
    </>
  );
}

function figure(title: string, field: keyof Row, format: (amount: number) => string): Column<Row> {
  return { title, kind: 'number', cell: (row) => (typeof row[field] === 'number' ? format(row[field]) : unknown) };
}

/**
 * Shows a table with the totals of each route or service. `kept` is the time range, as the query that its links keep.
 */
function Totals({
  kind,
  history: { rows, since, until },
  kept,
}: {
  kind: 'service' | 'stack';
  history: History;
  kept: string;
}) {
  const link = ({ route, service }: Row) => (
    <Link
      href={`/services/${service}/usage?${kept}${route === undefined ? '' : `&route=${encodeURIComponent(route)}`}`}
    >
      {route ?? service}
    </Link>
  );
  const requests = [
    figure('Requests', 'requests', number),
    figure('Errors', 'errors', number),
    figure('p95', 'latency_p95_ms', milliseconds),
  ];
  const usage = [
    figure('Average CPU', 'cpu_millicores', cores),
    figure('Average memory', 'memory_bytes', bytes),
    figure('Restarts', 'restarts', number),
  ];
  const title = kind === 'service' ? 'Route' : 'Service';
  return (
    <Section title={`${title}s`} note={`From ${timeOf(Date.parse(since))} to ${timeOf(Date.parse(until))}`}>
      <Table
        label={subjects[kind]}
        rows={rows}
        keyOf={({ route, service }) => `${service} ${route}`}
        textOf={({ route, service = '' }) => route ?? service}
        columns={[{ title, cell: link }, ...(kind === 'stack' ? usage : []), ...requests]}
      />
    </Section>
  );
}
