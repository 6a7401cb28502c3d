// What has happened in a time range: in the cluster, or to one subject.
import { type ReactNode, useState } from 'react';
import { Link, useSearchParams } from 'wouter';
import { useOperation } from '#dashboard/api/queries.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { CheckField } from '#dashboard/ui/fields.tsx';
import { Empty, Loaded, Page, Section } from '#dashboard/ui/layout.tsx';
import { Output, printable, QuietButton, Status, Time, wordsOf } from '#dashboard/ui/text.tsx';
import { TimeRangePicker, useTimeRange } from '#dashboard/ui/time-range.tsx';
import { severities, Subject } from './subjects.tsx';

type Listed = ResultOf<'listEvents'>[number];

const marks = {
  deployment: ['good', 'Deployment'],
  failed_deployment: ['bad', 'Failed deployment'],
  crash: ['bad', 'Crash'],
  node_lost: ['bad', 'Lost node'],
  reboot: ['busy', 'Reboot'],
  failure: ['bad', 'Failure'],
  change: ['idle', 'Change'],
  gap: ['warn', 'Gap in the history'],
} as const;
/** By reason, if that says more than the mark. */
const labels = new Map([
  ['start_failed', 'Failed start'],
  ['restarting', 'Forced restart'],
  ['back', 'Node is back'],
  ['rollout_failed', 'Failed rollout'],
  ['rollout_rolled_back', 'Automatic rollback'],
  ['run_failed', 'Failed job'],
  ['data_backup_failed', 'Failed backup'],
  ['data_verify_failed', 'Failed check of a backup'],
  ['move_failed', 'Failed move of data'],
  ['restore_failed', 'Failed restore'],
  ['database_change_failed', 'Failed change of a database'],
  ['data_lost', 'Lost data'],
]);
const limit = 1000;
const live = { watch: ['event', 'stack', 'deployment-status'] } as const;

export function EventsPage() {
  return (
    <Page
      title="Events"
      parents={[{ label: 'Overview', href: '/' }]}
      summary="Deployments, crashes, reboots and problems of the last 30 days"
    >
      <History />
    </Page>
  );
}

/**
 * Shows past problems and events, of the cluster or of a `subject` such as `service/web`. `children` show more of the
 * same time.
 */
export function History({ subject, children }: { subject?: string; children?: ReactNode }) {
  const [range] = useTimeRange('24h');
  const [search, setSearch] = useSearchParams();
  const notable = !search.has('routine');
  const problems = useOperation('listPastProblems', { ...range, subject, limit }, live);
  const events = useOperation('listEvents', { ...range, subject, limit, notable }, live);
  const hasGap = events.data?.some(({ mark }) => mark === 'gap');
  const noProblemsText = hasGap
    ? 'No problems were recorded, but the history of this time has a gap'
    : 'No problems were recorded in this time';
  const otherParameters = [...search].filter(([name]) => name !== 'routine');
  const routine = (
    <CheckField
      label="Show routine events"
      checked={!notable}
      onChange={(on) => setSearch(on ? [...otherParameters, ['routine', '1']] : otherParameters)}
    />
  );
  return (
    <>
      <TimeRangePicker fallback="24h" />
      {children}
      <Section title="Past problems" note={problems.data?.length || undefined}>
        <Loaded query={problems}>
          {(found) => (
            <List first={5} empty={noProblemsText} items={found} show={(problem) => <PastProblem {...problem} />} />
          )}
        </Loaded>
      </Section>
      <Section title="What happened" actions={routine}>
        <Loaded query={events}>
          {(found) => (
            <List first={50} empty="No events in this time" items={found} show={(event) => <Event event={event} />} />
          )}
        </Loaded>
      </Section>
    </>
  );
}

/**
 * Shows the last six notable events of the past week, with one entry for each crash loop. With `only`, it shows the
 * last three of that type, such as `crash`, or nothing if there is none.
 */
export function Recent({ title, subject, only }: { title: string; subject?: string; only?: Listed['mark'] }) {
  const events = useOperation('listEvents', { since: '7d', subject, limit: 300, notable: true, grouped: true }, live);
  const latest = events.data?.filter(({ mark }) => !only || mark === only).slice(only ? -3 : -6) ?? [];
  if (only && !events.error && latest.length === 0) return null;
  const all = subject === undefined ? '/events' : `/services/${subject.replace('service/', '')}/events`;
  return (
    <Section title={title} actions={<Link href={`${all}?since=7d`}>All events</Link>}>
      <div className="brief">
        <Loaded query={events}>
          {() => (
            <List
              first={6}
              empty="No changes in the last 7 days"
              items={latest}
              show={(event) => <Event event={event} isBrief />}
            />
          )}
        </Loaded>
      </div>
    </Section>
  );
}

/** Shows the newest items first, with a button for more. `items` has the newest last. */
function List<T>({
  items,
  first,
  empty,
  show,
}: {
  items: readonly T[];
  first: number;
  empty: string;
  show: (item: T) => ReactNode;
}) {
  const [shown, setShown] = useState(first);
  if (items.length === 0) return <Empty title={empty} />;
  return (
    <ol className="card list">
      {items
        .slice(-shown)
        .toReversed()
        .map((item, at) => (
          <li key={at} className="event">
            {show(item)}
          </li>
        ))}
      {items.length > shown && (
        <li>
          <QuietButton onClick={() => setShown(shown + 100)}>Show more ({items.length - shown})</QuietButton>
        </li>
      )}
      {items.length === limit && (
        <li className="muted">These are only the newest {limit}. For older ones, choose an earlier end.</li>
      )}
    </ol>
  );
}

const minutes = { month: 'short', day: 'numeric', hour: 'numeric', minute: '2-digit' } as const;
const briefClock = new Intl.DateTimeFormat(undefined, minutes);
const clock = new Intl.DateTimeFormat(undefined, { ...minutes, second: '2-digit' });

function Period({ from, to }: { from: string; to: string | undefined }) {
  const start = new Date(from);
  return (
    <time dateTime={from}>
      {to === undefined ? `since ${clock.format(start)}` : clock.formatRange(start, new Date(to))}
    </time>
  );
}

/** Shows the subject of an event or a problem, in words. */
function Concerned({ subject }: { subject: string }) {
  const [kind = '', name = ''] = subject.split('/');
  if (kind === 'backup' || kind === 'archive') return <Subject subject={`service/${name}`} />;
  if (kind === 'takeover') return <Subject subject={`stack/${name}`} />;
  if (kind === 'cluster' || kind === 'store') return <strong>Cluster</strong>;
  if (kind === 'user' || kind === 'alert-channel')
    return <strong>{`${wordsOf(kind.replace('-', ' '))} ${name}`}</strong>;
  return <Subject subject={subject} />;
}

function PastProblem({
  subject,
  severity,
  reason,
  message,
  since,
  ended_at: end,
}: ResultOf<'listPastProblems'>[number]) {
  return (
    <>
      <p>
        <Status tone={severities[severity]}>{wordsOf(severity)}</Status> <Concerned subject={subject} />{' '}
        <span className="muted">
          {reason === 'invalid_record' && 'its record is invalid: '}
          {printable(message)}
        </span>
      </p>
      <small className="muted">
        <Period from={since} to={end} />
      </small>
    </>
  );
}

/** Shows one event with its subject, its repeats, and for a crash a link to the logs. */
function Event({ event, isBrief }: { event: Listed; isBrief?: boolean }) {
  const { count, details, first_at: first, id, kind, last_at: last, mark, message, reason, service } = event;
  const output = typeof details?.['output'] === 'string' ? details['output'] : undefined;
  const until = new Date(Date.parse(last) + 1000).toISOString();
  const [tone, label] = mark ? marks[mark] : [];
  // Before the message, whose end a brief list cuts off.
  const repeats = `${count.toLocaleString('en')} times${isBrief ? ` since ${briefClock.format(new Date(first))}` : ''}, most recently: `;
  return (
    <>
      <div>
        <p>
          {tone ? (
            <Status tone={tone}>{labels.get(reason) ?? label}</Status>
          ) : (
            <span className="muted">{wordsOf(reason)}</span>
          )}{' '}
          <Concerned subject={service === undefined || kind === 'node' ? `${kind}/${id}` : `service/${service}`} />{' '}
          <span className="muted">
            {count > 1 && repeats}
            {printable(output === undefined ? message : (message.split('; last output: ')[0] ?? ''))}
            {!isBrief && kind === 'instance' && mark !== 'reboot' && ` (instance ${id})`}
            {!isBrief && kind === 'job-run' && ` (run ${id.slice(id.indexOf('.') + 1)})`}
            {isBrief && mark === 'gap' && ` (${briefClock.formatRange(new Date(first), new Date(last))})`}
          </span>
        </p>
        {output && !isBrief && <Output label={`Last output of ${id}`} text={output.replaceAll(' | ', '\n')} />}
        {mark === 'crash' && service !== undefined && (
          <Link href={`/services/${service}/logs?${new URLSearchParams({ instance: id, until })}`}>
            Logs before this crash
          </Link>
        )}
      </div>
      <small className="muted">{isBrief ? <Time at={last} /> : <Period from={first} to={last} />}</small>
    </>
  );
}
