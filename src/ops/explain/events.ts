// Lists and follows the events of the cluster or of one subject, and lists past problems.
import type { Entry, StoredValue } from '#model/store/entry.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Event } from '#model/core/generated.ts';
import type { Kind } from '#model/core/kinds.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { eventId, type EventKind } from '#plan/core/event.ts';
import type { ListedEvent, PastProblem, PastQuery } from '#plan/explain/past-events.ts';
import { parseTime } from '#ops/core/time-options.ts';
import type { OpContext } from '#ops/core/context.ts';
import { findKind, kindOf, parseIds } from '#ops/store/kinds.ts';
import { checkExists, documentOf, type Found, listKind, reportedPrefixes } from '#ops/store/read.ts';
import { followKeys } from '#ops/records/watch.ts';
import type { StoreEvent } from '#ops/core/stream.ts';

const eventKinds: readonly EventKind[] = ['cluster', 'node', 'service', 'instance', 'job-run', 'policy'];

/** Kinds that a name without a kind can mean. */
const namedKinds: readonly EventKind[] = ['service', 'instance', 'node'];

/** The subject of events. Without a kind, the id matches any of `namedKinds`. */
export interface EventSubject {
  kind?: EventKind;
  id: string;
}

/** Returns the subject of a record's events; undefined if its kind has no events. */
export function subjectOfRecord(clusterId: string, kind: Kind, ids: readonly string[]): EventSubject | undefined {
  // A grant has the events of its service.
  const found = eventKinds.find((candidate) => candidate === (kind === 'grant' ? 'service' : kind));
  return found && { kind: found, id: found === 'cluster' ? clusterId : eventId(found, ids) };
}

/**
 * Parses `web`, `service/web`, `node/node-1`, `instance/web-0-k3f9x2`, `job-run/backup/nightly` or `cluster`. Throws
 * `invalid_argument`.
 */
export function parseSubject(clusterId: string, text: string): EventSubject {
  const [name = '', ...rest] = text.split('/');
  if (rest.length === 0 && name !== '' && findKind(name) === undefined) return { id: name };
  const kind = kindOf(name, '--for');
  const ids = rest.length === 0 || text === `cluster/${clusterId}` ? [] : parseIds(kind, rest.join('/'));
  const subject = subjectOfRecord(clusterId, kind, ids);
  if (subject && subject.id !== '' && (kind !== 'job-run' || ids.length === 2)) return subject;
  throw new PhotonError('invalid_argument', `${JSON.stringify(text)} is not a subject of events`, {
    where: '--for',
    expected: `the name of a service, instance or node, or KIND/ID with one of the kinds ${eventKinds.join(', ')}; for a run of a job, job-run/SERVICE/RUN`,
  });
}

/** Checks whether an event is about the subject. The events of a service include those of its instances. */
export function isAbout(event: Event, subject: EventSubject | undefined): boolean {
  if (!subject) return true;
  const { kind, id } = subject;
  const isKind = kind === undefined ? namedKinds.includes(event.kind) : event.kind === kind;
  return (isKind && event.id === id) || ((kind === undefined || kind === 'service') && event.service === id);
}

type FoundEvent = Extract<Found, { kind: 'event' }>;

function eventsAbout(found: readonly Found[], subject: EventSubject | undefined): FoundEvent[] {
  const events = found.flatMap((entry) =>
    entry.ok && entry.kind === 'event' && isAbout(entry.entry.record, subject) ? [entry] : [],
  );
  return events.sort((a, b) => byTime(a.entry, b.entry));
}

/** Returns the valid events about a subject, newest last. */
export async function readEvents(context: OpContext, subject: EventSubject | undefined): Promise<FoundEvent[]> {
  return eventsAbout(await listKind(context, 'event'), subject);
}

/** `subject`: as `parseSubject` accepts it; without it, all events are selected. */
export interface EventFilter {
  subject?: string | undefined;
}

/** An event with the revision of its last occurrence. */
export type EventDocument = Event & { mod_revision: number };

function eventDocument({ entry }: FoundEvent): EventDocument {
  return documentOf('event', entry) as unknown as EventDocument;
}

/** A part of the last 30 days. `subject` can also be `stack/NAME`. */
export interface PastFilter extends EventFilter {
  /** A time, or a duration before now such as `12h`. */
  since?: string | undefined;
  /** As `since`. */
  until?: string | undefined;
  /** Returns only the newest ones: 1,000 by default, and at most 5,000. */
  limit?: number | undefined;
}

/** The input of `listEvents`. */
export interface EventSelection extends PastFilter {
  /** Selects only deployments, crashes, lost nodes, reboots, failures, and changes by users. */
  notable?: boolean | undefined;
  /**
   * Returns one event for all that repeats, such as the crashes of a service for one reason: the latest, with the count
   * and start of all.
   */
  grouped?: boolean | undefined;
}

/**
 * Checks whether a selection needs a controller's event log: it has any option besides `subject`, or selects a stack.
 * The store has only the events of the last hours.
 */
export function needsController({ subject, ...range }: EventSelection): boolean {
  return Object.values(range).some((value) => value !== undefined && value !== false) || stackIn(subject) !== undefined;
}

function stackIn(subject = ''): string | undefined {
  return /^stacks?\/([^/]+)$/.exec(subject)?.[1];
}

/** Parses a user's filter for past events or problems. Throws `invalid_argument` for a wrong range or limit. */
function queryOf(
  { clock, clusterId, stacks }: OpContext,
  { limit = 1000, since, subject, until }: PastFilter,
): PastQuery {
  const sinceMs = since === undefined ? 0 : parseTime(since, clock.now());
  const untilMs = until === undefined ? Number.MAX_SAFE_INTEGER : parseTime(until, clock.now(), '--until');
  if (untilMs < sinceMs)
    throw new PhotonError('invalid_argument', 'the time range ends before it begins', { where: '--until' });
  if (!Number.isInteger(limit) || limit < 1 || limit > 5000)
    throw new PhotonError('invalid_argument', `${limit} is not a valid limit`, {
      expected: 'a whole number from 1 to 5000',
    });
  const stack = stackIn(subject);
  const query = { sinceMs, untilMs, limit, stacks };
  if (stack !== undefined) return { ...query, subject: { kind: 'stack', id: stack } };
  return { ...query, subject: subject === undefined ? undefined : parseSubject(clusterId, subject) };
}

function logOf({ eventLog }: OpContext): NonNullable<OpContext['eventLog']> {
  if (eventLog) return eventLog;
  throw new PhotonError('unsupported', 'this controller keeps no past events or problems', {
    next: 'Start it with --state-dir',
  });
}

/**
 * Returns events, newest last: those of the last hours from the store, or with anything but the subject of a record,
 * those that the controller keeps for 30 days. Throws `invalid_argument` for a malformed filter, or if the cluster does
 * not exist.
 * @role viewer for stacks
 */
export async function listEvents(context: OpContext, selection: EventSelection): Promise<ListedEvent[]> {
  const { grouped, notable, subject } = selection;
  if (needsController(selection)) return logOf(context).events({ ...queryOf(context, selection), grouped, notable });
  const found = await readEvents(context, subject === undefined ? undefined : parseSubject(context.clusterId, subject));
  if (found.length === 0) await checkExists(context);
  return found.map(eventDocument);
}

/**
 * Returns the problems that held in a time range, with their beginnings and ends; those that still hold come last.
 * Throws `invalid_argument` for a malformed filter.
 * @role viewer for stacks
 */
export async function listPastProblems(context: OpContext, filter: PastFilter): Promise<PastProblem[]> {
  return logOf(context).problems(queryOf(context, filter));
}

/** Events that arrived together, newest last. */
export interface EventBatch {
  type: 'events';
  events: EventDocument[];
}

/**
 * Yields the recent events, then new and repeated ones, until the signal fires. Throws `invalid_argument` for a
 * malformed subject.
 * @role viewer for stacks
 */
export async function* followEvents(
  context: OpContext,
  filter: EventFilter,
): AsyncGenerator<EventBatch | StoreEvent, void> {
  const { clusterId } = context;
  const subject = filter.subject === undefined ? undefined : parseSubject(clusterId, filter.subject);
  const prefixes = reportedPrefixes(clusterId, 'event');
  const batchOf = (values: readonly StoredValue[]): EventBatch[] => {
    const found = values.flatMap((kv) => parseEntry(clusterId, kv) ?? []);
    const events = eventsAbout(found, subject).map(eventDocument);
    return events.length === 0 ? [] : [{ type: 'events', events }];
  };
  yield* followKeys(context, prefixes, {
    first: (mirror) => batchOf(prefixes.flatMap((prefix) => [...mirror.entries(prefix)])),
    next: (_mirror, changes) => batchOf(changes.flatMap(({ after }) => after ?? [])),
  });
}

/** Sorts by the writers' clocks, then by the order of the writes. */
function byTime(a: Entry<Event>, b: Entry<Event>): number {
  return (
    (parseTimestamp(a.record.last_at) ?? 0) - (parseTimestamp(b.record.last_at) ?? 0) || a.modRevision - b.modRevision
  );
}
