// Decides which occurrences of events and problems share an entry of a controller's history. Pure.
// Guarantees: an event that is added again changes nothing. No entry is in the future. An entry of a problem has one
// cause.
// Problems, whose texts nodes choose, never take the room of events.
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import { type FailedCommit, keptMs, type ListedEvent, type PastProblem } from './past-events.ts';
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
 * Plans the history entry of an event from the store; undefined if it is too old or already saved. `last`: the latest
 * entry with its key, which a repetition within `repeatMs` replaces. The store counts all occurrences of an event, and
 * an entry gets those since the previous entry.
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
    // The store keeps a node's events only for hours, so an older time means that the node's clock is wrong.
    return node !== undefined && ms < nowMs - keptMs ? nowMs : ms;
  });
  // Keep the entry of a failed deployment: the record of the stack does not show the failure later.
  if (node === undefined && last?.value.reason === 'deployment_failed') return undefined;
  const isAlreadyCounted = last?.total === total && last.stamp === stamp;
  // The outcome of a deployment changes its message, but not its key or its time.
  if ((isAlreadyCounted && last.value.message === event.message) || lastMs < nowMs - keptMs) return undefined;

  const continuesLastCount = last?.began === began && total > last.total;
  const mergesIntoLast =
    last !== undefined && !isAlreadyCounted && lastMs >= last.last_ms && lastMs - last.first_ms < repeatMs;
  const firstMs = mergesIntoLast ? last.first_ms : continuesLastCount ? lastMs : Math.min(beganMs, lastMs);
  const count = total - (continuesLastCount ? last.total : 0) + (mergesIntoLast ? last.value.count : 0);
  const detailsIfSmall = details && JSON.stringify(details).length <= maxLengths.details ? { details } : {};
  const value = { ...event, ...detailsIfSmall, count, first_at: timestamp(firstMs), last_at: timestamp(lastMs) };

  const service = kind === 'service' ? id : (event.service ?? null);
  const about = {
    writer: node ?? '',
    owner: stack ?? service ?? '',
    stack,
    service,
    kind: mark === 'gap' ? mark : kind,
    id,
  };
  // 0 is routine, 1 notable only for its subject, 2 notable for the cluster.
  const rank = mark ? (event.is_detail ? 1 : 2) : 0;
  const topic = mark === 'crash' || mark === 'failure' ? `${node ?? ''} ${service ?? id} ${reason}` : key;
  const entry = { key, ...about, rank, topic, first_ms: firstMs, last_ms: lastMs, total, began, stamp, value };
  return { entry, replaces: isAlreadyCounted || mergesIntoLast };
}

/** Returns the start of the keys of all problems that have this one's subject. */
export function subjectKeyOf({ stack = '', subject }: ClusterProblem): string {
  return `${stack} ${recordOfSubject(subject)} `;
}

/**
 * Returns a key that changes with the cause of a problem, but not with the ids, times and sizes in its text. Each failed
 * commit is a cause of its own.
 */
function causeKeyOf(cause: ClusterProblem): string {
  const { details = {}, reason, stack = '' } = cause;
  if (reason === 'invalid_record') return `${stack} ${incidentKeyOf(cause)}`;
  if (reason === 'commit_failed') return `${subjectKeyOf(cause)}${reason} ${String(details['commit'])}`;
  const { exit_code: code, host, problem = '' } = details;
  const words = String(problem)
    .split(' ')
    .filter((word) => !/\d/.test(word));
  return `${subjectKeyOf(cause)}${reason} ${JSON.stringify([code, host, words.join(' ')]).slice(0, maxLengths.cause)}`;
}

/** Returns the commit of the problem `commit_failed`. */
function failedCommitOf({ details = {} }: ClusterProblem): FailedCommit {
  const { commit, notes_version: version, stage } = details;
  const failed: FailedCommit = { id: String(commit), has_build_log: stage === 'build' };
  if (typeof version === 'string') failed.notes_version = version;
  return failed;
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
 * Returns the entry to delete to make room for a new problem, if its subject has had too many within an hour: the one
 * that lasted the shortest time. `ended`: the subject's last `causesPerHour` entries that have ended.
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
  const isRelapse = last !== undefined && nowMs - last.last_ms < relapseMs;
  const firstMs = isRelapse
    ? last.first_ms
    : Math.min(nowMs, Math.max(parseTimestamp(since) ?? nowMs, endedMs, last?.last_ms ?? 0));
  const current: ProblemEntry['value'] = {
    subject,
    ...(stack !== undefined && { stack }),
    severity,
    reason,
    message: message.slice(0, maxLengths.message),
  };
  if (reason === 'commit_failed') current.commit = failedCommitOf(problem);
  // A problem that returns keeps its previous text, unless it is more severe now.
  const value = isRelapse && bySeverity(current, last.value) >= 0 ? last.value : current;
  const [kind = '', id = ''] = recordOfSubject(subject).split('/');
  const service = ['service', 'backup', 'archive'].includes(kind) ? id : null;
  const owner = `problems/${stack ?? service ?? ''}`;
  const about = { writer: kind === 'node' ? id : '', owner, stack: stack ?? null, service, kind, id };
  return { entry: { key, ...about, rank: 2, first_ms: firstMs, last_ms: openMs, value }, replaces: isRelapse };
}
