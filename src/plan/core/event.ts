// The content of an event before it is counted and saved, and the events of conditions that begin or end.
import type { Event } from '#model/core/generated.ts';
import { explain } from '#model/explain/reasons.ts';

export type EventKind = Event['kind'];

/**
 * `id` is one segment of a key; see eventId. `service`: another service among whose events it is listed. A subject has
 * at most one event for each `reason`.
 */
export type EventNote = Pick<Event, 'kind' | 'id' | 'service' | 'reason' | 'details' | 'message' | 'cause'>;

/**
 * Returns the id under which the events of a subject are stored, given the ids in the subject's key. The last id is
 * unique, except for job runs, whose ids are joined.
 */
export function eventId(kind: EventKind, ids: readonly string[]): string {
  return kind === 'job-run' ? ids.join('.') : (ids.at(-1) ?? '');
}

/** A condition, or the reason why a service is incomplete. */
export interface ReportedProblem extends Pick<EventNote, 'reason' | 'details' | 'message'> {
  type: string;
}

/** A state file that a program could not read. */
export interface BrokenFile {
  path: string;
  problem: string;
  /** Its new path; absent if it could not be renamed. */
  aside?: string;
}

/** Returns one event that lists all unreadable state files, as a subject has only one event per code; or none. */
export function brokenFileEvents(subject: Pick<EventNote, 'kind' | 'id'>, files: readonly BrokenFile[]): EventNote[] {
  if (files.length === 0) return [];
  const descriptions = files.map(
    ({ path, problem, aside }) => `${path}: ${problem}${aside === undefined ? '' : `; kept as ${aside}`}`,
  );
  return [{ ...subject, ...explain('file_broken', { files: descriptions }) }];
}

/**
 * Compares two lists of conditions, and returns one event for each type that has appeared, and one (`TYPE_over`) for
 * each that has disappeared. Only types that `isReported` accepts get events. The first condition of a type supplies
 * the text.
 */
export function conditionEvents(
  subject: Pick<EventNote, 'kind' | 'id' | 'service'>,
  before: readonly ReportedProblem[],
  after: readonly ReportedProblem[],
  isReported: (type: string) => boolean,
): EventNote[] {
  const previous = firstOfEachType(before);
  const current = firstOfEachType(after);
  const appeared = [...current].filter(([type]) => !previous.has(type) && isReported(type));
  const resolved = [...previous].filter(([type]) => !current.has(type) && isReported(type));
  return [
    ...appeared.map(([type, { reason, details, message }]) => {
      // A type can have several reasons; its event has the type as its code.
      const eventDetails = type === reason ? details : { problem: message };
      return { ...subject, reason: type, ...(eventDetails && { details: eventDetails }), message };
    }),
    ...resolved.map(([type, { message }]) => ({
      ...subject,
      reason: `${type}_over`.slice(0, 63),
      message: `resolved: ${message}`,
    })),
  ];
}

/** Returns the first condition of each type. */
function firstOfEachType(problems: readonly ReportedProblem[]): Map<string, ReportedProblem> {
  const first = new Map<string, ReportedProblem>();
  for (const problem of problems) if (!first.has(problem.type)) first.set(problem.type, problem);
  return first;
}
