// Decides which occurrences of events and problems share an entry of a controller's history. Pure.
// Guarantees: an event that is added again changes nothing. No entry is in the future. An entry of a problem has one
// cause.
// Problems, whose texts nodes choose, never take the room of events.
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import { keptMs, type ListedEvent, type PastProblem } from './past-events.ts';
import { incidentKeyOf } from './problems/alerts.ts';
import { bySeverity, type ClusterProblem } from './problems/problem.ts';
import { recordOfSubject } from '#plan/explain/findings/finding.ts';

/** An event with its origin. `key`: the same for its repetitions. `node`: the one that has reported it. */
export interface SourcedEvent {
  key: string;
  node?: string | undefined;
  event: ListedEvent;
}

/** An event or a problem, with the fields by which it is found and deleted. */
export interface PastEntry<T> {
  key: string;
  /** A node, or empty for controllers. */
  writer: string;
  owner: string;
  stack: string | null;
  service: string | null;
  kind: string;
  id: string;
  /** 0 is routine, 1 notable for its subject, 2 notable. */
  rank: number;
  first_ms: number;
  last_ms: number;
  value: T;
}

export interface EventEntry extends PastEntry<ListedEvent> {
  /** The same for a whole crash loop on one node. */
  topic: string;
  /** The count and the times of the event in the store. */
  total: number;
  began: string;
  stamp: string;
}

export type ProblemEntry = PastEntry<Omit<PastProblem, 'since' | 'ended_at'>>;

/** An entry to save, in place of the latest one with its key or after it. */
export interface EntryWrite<E> {
  entry: E;
  replaces: boolean;
}

/** `last_ms` of a problem that still holds. */
export const openMs = Number.MAX_SAFE_INTEGER;
/** The repetitions of an event within this time share an entry. */
const repeatMs = 15 * 60_000;
/** A problem that returns within this time is the same one. */
const relapseMs = 5 * 60_000;
/** A subject keeps about this many problems of one hour. */
export const causesPerHour = 10;
const maxLengths = { details: 2000, message: 1000, cause: 200 };

/**
 * Plans the entry of an event; undefined if there is nothing to save. `last`: the latest entry with its key. The store
 * counts all occurrences of an event, and an entry gets those since the previous entry.
 */
export function planEvent(
  source: SourcedEvent,
  last: EventEntry | undefined,
  nowMs: number,
): EntryWrite<EventEntry> | undefined {
  const { key, node } = source;
  const { details, ...event } = source.event;
  const { count: total, first_at: began, id, kind, last_at: stamp, mark, reason, stack = null } = event;
  const [beganMs = 0, lastMs = 0] = [began, stamp].map((at) => {
    const ms = Math.min(nowMs, parseTimestamp(at) ?? nowMs);
    // The store keeps a node's events for hours, so its clock is wrong.
    return node !== undefined && ms < nowMs - keptMs ? nowMs : ms;
  });
  // Only the moment of the failure shows it: the record of the stack does not.
  if (node === undefined && last?.value.reason === 'deployment_failed') return undefined;
  const isKnown = last?.total === total && last.stamp === stamp;
  // The outcome of a deployment changes its message, but not its key or its time.
  if ((isKnown && last.value.message === event.message) || lastMs < nowMs - keptMs) return undefined;
  const isContinued = last?.began === began && total > last.total;
  const isMerged = last !== undefined && !isKnown && lastMs >= last.last_ms && lastMs - last.first_ms < repeatMs;
  const firstMs = isMerged ? last.first_ms : isContinued ? lastMs : Math.min(beganMs, lastMs);
  const count = total - (isContinued ? last.total : 0) + (isMerged ? last.value.count : 0);
  const kept = details && JSON.stringify(details).length <= maxLengths.details ? { details } : {};
  const value = { ...event, ...kept, count, first_at: timestamp(firstMs), last_at: timestamp(lastMs) };
  const service = kind === 'service' ? id : (event.service ?? null);
  const about = {
    writer: node ?? '',
    owner: stack ?? service ?? '',
    stack,
    service,
    kind: mark === 'gap' ? mark : kind,
    id,
  };
  const rank = mark ? (event.is_detail ? 1 : 2) : 0;
  const topic = mark === 'crash' || mark === 'failure' ? `${node ?? ''} ${service ?? id} ${reason}` : key;
  const entry = { key, ...about, rank, topic, first_ms: firstMs, last_ms: lastMs, total, began, stamp, value };
  return { entry, replaces: isKnown || isMerged };
}

/** Returns the start of the keys of all problems that have this one's subject. */
export function subjectKeyOf({ stack = '', subject }: ClusterProblem): string {
  return `${stack} ${recordOfSubject(subject)} `;
}

/** Returns a key that changes with the cause of a problem, but not with the ids, times and sizes in its text. */
function causeKeyOf(cause: ClusterProblem): string {
  const { details = {}, reason, stack = '' } = cause;
  if (reason === 'invalid_record') return `${stack} ${incidentKeyOf(cause)}`;
  const { exit_code: code, host, problem = '' } = details;
  const words = String(problem)
    .split(' ')
    .filter((word) => !/\d/.test(word));
  return `${subjectKeyOf(cause)}${reason} ${JSON.stringify([code, host, words.join(' ')]).slice(0, maxLengths.cause)}`;
}

/**
 * Returns the problems that begin or become more severe, by key, and the open entries that end. `problems`: the most
 * severe first.
 */
export function diffProblems<O extends Pick<ProblemEntry, 'key'> & Pick<ClusterProblem, 'severity'>>(
  problems: readonly ClusterProblem[],
  open: readonly O[],
): { changed: { key: string; problem: ClusterProblem }[]; ended: O[] } {
  const causes = Map.groupBy(problems, causeKeyOf);
  const known = new Map(open.map((problem) => [problem.key, problem]));
  const changed = [...causes].flatMap(([key, [problem]]) => {
    const before = known.get(key);
    return problem && (!before || bySeverity(problem, before) < 0) ? { key, problem } : [];
  });
  return { changed, ended: open.filter(({ key }) => !causes.has(key)) };
}

/**
 * Returns the entry that a new cause displaces: the shortest, if its subject has had too many within an hour. `ended`:
 * the subject's last `causesPerHour` entries that have ended.
 */
export function displacedOf<E extends Pick<ProblemEntry, 'first_ms' | 'last_ms'>>(
  ended: readonly E[],
  nowMs: number,
): E | undefined {
  if (ended.filter((problem) => nowMs - problem.last_ms < 3_600_000).length < causesPerHour) return undefined;
  return ended.toSorted((a, b) => a.last_ms - a.first_ms - (b.last_ms - b.first_ms))[0];
}

/**
 * Plans the entry of a problem that begins, returns, or becomes more severe. `last`: the latest entry with its key.
 * `endedMs`: when a problem of its subject last ended; the `since` of a new cause may be that of the previous one.
 */
export function planProblem(
  { key, problem }: { key: string; problem: ClusterProblem },
  { endedMs, last }: { endedMs: number; last: ProblemEntry | undefined },
  nowMs: number,
): EntryWrite<ProblemEntry> {
  const { message, reason, severity, since = '', stack, subject } = problem;
  const isSame = last !== undefined && nowMs - last.last_ms < relapseMs;
  const firstMs = isSame
    ? last.first_ms
    : Math.min(nowMs, Math.max(parseTimestamp(since) ?? nowMs, endedMs, last?.last_ms ?? 0));
  const found = {
    subject,
    ...(stack !== undefined && { stack }),
    severity,
    reason,
    message: message.slice(0, maxLengths.message),
  };
  const value = isSame && bySeverity(found, last.value) >= 0 ? last.value : found;
  const [kind = '', id = ''] = recordOfSubject(subject).split('/');
  const service = ['service', 'backup', 'archive'].includes(kind) ? id : null;
  const owner = `problems/${stack ?? service ?? ''}`;
  const about = { writer: kind === 'node' ? id : '', owner, stack: stack ?? null, service, kind, id };
  return { entry: { key, ...about, rank: 2, first_ms: firstMs, last_ms: openMs, value }, replaces: isSame };
}
