// Finds the events of a record and sorts them.
import type { Entry } from '#model/entry.ts';
import { PhotonError } from '#model/errors.ts';
import type { Event } from '#model/generated.ts';
import type { Kind } from '#model/kinds.ts';
import { parseTimestamp } from '#model/time.ts';
import { eventId, type EventKind } from '#plan/shared/event.ts';
import type { Context } from '#cli/context.ts';
import { findKind, kindOf, parseIds } from '#ops/records/kinds.ts';
import { type Found, listKind } from '#ops/records/read.ts';

const eventKinds: readonly EventKind[] = ['cluster', 'node', 'service', 'instance', 'job-run', 'policy'];

/** Kinds that a name without a kind can mean. */
const namedKinds: readonly EventKind[] = ['service', 'instance', 'node'];

/** The subject of events. Without a kind, the id matches any of `namedKinds`. */
export interface EventSubject {
  kind?: EventKind;
  id: string;
}

/** The subject of a record's events; undefined if its kind has no events. */
export function subjectOfRecord(clusterId: string, kind: Kind, ids: readonly string[]): EventSubject | undefined {
  const found = eventKinds.find((one) => one === kind);
  return found && { kind: found, id: found === 'cluster' ? clusterId : eventId(found, ids) };
}

/** Parses `web`, `service/web`, `node/node-1`, `instance/web-0-k3f9x2`, `job-run/backup/nightly` or `cluster`. */
export function parseSubject(clusterId: string, text: string): EventSubject {
  const [name = '', ...rest] = text.split('/');
  if (rest.length === 0 && name !== '' && findKind(name) === undefined) return { id: name };
  const kind = kindOf(name, '--for');
  const subject = subjectOfRecord(clusterId, kind, rest.length > 0 ? parseIds(kind, rest.join('/')) : []);
  if (subject && subject.id !== '' && (kind !== 'job-run' || rest.length === 2)) return subject;
  throw new PhotonError('invalid_argument', `${JSON.stringify(text)} is not a subject of events`, {
    where: '--for',
    expected: `the name of a service, instance or node, or KIND/ID with one of the kinds ${eventKinds.join(', ')}; for a run of a job, job-run/SERVICE/RUN`,
  });
}

/** Whether an event is about the subject. The events of a service include those of its instances. */
export function isAbout(event: Event, subject: EventSubject | undefined): boolean {
  if (!subject) return true;
  const { kind, id } = subject;
  const isKind = kind === undefined ? namedKinds.includes(event.kind) : event.kind === kind;
  return (isKind && event.id === id) || ((kind === undefined || kind === 'service') && event.service === id);
}

/** Events about a subject, newest last. */
export async function readEvents(context: Context, subject: EventSubject | undefined): Promise<Found[]> {
  const found = await listKind(context, 'event');
  const events = found.flatMap((one) => (one.ok && one.kind === 'event' && isAbout(one.entry.record, subject) ? [one] : []));
  return events.sort((a, b) => byTime(a.entry, b.entry));
}

/** Sorts by the writers' clocks, then by the order of the writes. */
export function byTime(a: Entry<Event>, b: Entry<Event>): number {
  return (parseTimestamp(a.record.last_at) ?? 0) - (parseTimestamp(b.record.last_at) ?? 0) || a.modRevision - b.modRevision;
}
