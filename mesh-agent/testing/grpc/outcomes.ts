// The expected outcome of a call: by its own definition, and compared with the same client over another route.
import { isDeepStrictEqual } from 'node:util';
import { status as Status } from '@grpc/grpc-js';
import { byName, type Call, type Field, type Outcome } from './calls.ts';
import { payload, summary } from './messages.ts';

const shownLength = 150;
/** Per call, as a broken route causes many differences. */
const maxShown = 4;

/** The outcomes of one client with one server. */
export interface Seen {
  /** Distinct outcomes by the call's name. */
  outcomes: ReadonlyMap<string, readonly Outcome[]>;
  /** Number of calls. */
  count: number;
  /** Why the client did not make all its calls. */
  problems: readonly string[];
}

/** The expected outcome. `exact`: includes metadata and details; Node's HTTP/2 drops values with a space at an end. */
function expectedOf(call: Call, exact: boolean): Partial<Outcome> {
  const { kind, do: task, metadata = [], cancelAfter, askEnd } = call;
  const code =
    cancelAfter === undefined
      ? task.hold
        ? Status.DEADLINE_EXCEEDED
        : (task.error?.code ?? Status.OK)
      : Status.CANCELLED;
  const echo = metadata.filter(([name]) => name.startsWith('echo-')).sort(byName);
  return {
    code,
    ...(code === Status.DEADLINE_EXCEEDED
      ? {}
      : { messages: summary(answersTo(kind, task, call.messages).slice(0, cancelAfter)) }),
    ...(askEnd && { ended: 'cancelled' }),
    ...(exact && task.error && { details: task.error.details.repeat(task.error.times) }),
    ...(exact && code === Status.OK && { initial: echo }),
  };
}

/** Node's clients accept no trailers beyond 64 KB: they close the connection, and with it other calls. */
export const isBeyondNode = ({ do: { error } }: Call): boolean =>
  error !== undefined && error.details.length * error.times > 60_000;

function answersTo(
  kind: Call['kind'],
  { times = 0, stopAfter, error }: Call['do'],
  sizes: readonly number[],
): Buffer[] {
  const received = sizes.slice(0, stopAfter).map((size, at) => payload(size, at));
  if (kind !== 'upload') return received.flatMap((message) => Array.from({ length: times }, () => message));
  return error === undefined ? [Buffer.from(summary(received))] : [];
}

/** Metadata that the test sent; the rest comes from the libraries. */
function echoed(outcome: Outcome): Outcome {
  return { ...outcome, initial: outcome.initial.filter(([name]) => name.startsWith('echo-')) };
}

/** Differences between the outcomes and the calls' definitions. */
export function faults(calls: readonly Call[], { outcomes, problems }: Seen, exact: boolean): string[] {
  const possible = exact ? calls : calls.filter((call) => !isBeyondNode(call));
  const found = possible.flatMap((call) =>
    differences(call.name, expectedOf(call, exact), outcomes.get(call.name)?.map(echoed)),
  );
  return [...problems, ...found];
}

/** Differences between two routes. `peer`: the caller's identity, if the server gets it. */
export function changes(calls: readonly Call[], before: Seen, after: Seen, peer?: string): string[] {
  const reported: Field[] = peer === undefined ? [] : [['received x-photoncloud-peer', peer]];
  const found = calls.flatMap(({ name, askEnd = false }) => {
    const [expected] = before.outcomes.get(name) ?? [];
    if (!expected) return [`${name}: no outcome to compare with`];
    return differences(
      name,
      comparable(expected, reported, askEnd),
      after.outcomes.get(name)?.map((outcome) => comparable(outcome, [])),
    );
  });
  return [...after.problems, ...found];
}

function comparable({ ended, ...outcome }: Outcome, added: readonly Field[], withEnd = true): Partial<Outcome> {
  const { name, code } = outcome;
  const end = withEnd && ended !== undefined ? { ended } : {};
  // Whether client or server reports it, and what arrived before, is random.
  if (code === Status.DEADLINE_EXCEEDED) return { name, code, ...end };
  return { ...outcome, ...end, trailing: outcome.trailing.flatMap((field) => withReceived(field, added)) };
}

/** Replaces the list of received fields with the fields themselves. */
function withReceived([name, value]: Field, added: readonly Field[]): Field[] {
  if (name !== 'received-bin') return [[name, value]];
  const lines = Buffer.from(value, 'base64').toString().split('\n');
  const received = lines.map((line): Field => {
    const [field = '', content = ''] = line.split(': ');
    return [`received ${field}`, Buffer.from(content, 'base64').toString('latin1')];
  });
  return [...received, ...added].sort(byName);
}

function differences(name: string, expected: Partial<Outcome>, seen: readonly Partial<Outcome>[] = []): string[] {
  if (seen.length === 0) return [`${name}: no outcome`];
  const found = seen.flatMap((outcome) => {
    if (outcome.code !== expected.code)
      return [`${name}: status ${outcome.code} ${outcome.details ?? ''}, not ${expected.code}`];
    const keys = (Object.keys(expected) as (keyof Outcome)[]).filter(
      (key) => !isDeepStrictEqual(outcome[key], expected[key]),
    );
    return keys.map((key) => {
      const is = outcome[key];
      const desired = expected[key];
      return `${name}: ${key} is ${shown(besides(is, desired))}, not ${shown(besides(desired, is))}`;
    });
  });
  return found.slice(0, maxShown);
}

/** Of lists, only the elements that the other lacks. */
function besides(a: unknown, b: unknown): unknown {
  if (!Array.isArray(a) || !Array.isArray(b)) return a;
  const rest = a.filter((value) => !b.some((same) => isDeepStrictEqual(value, same)));
  // Then the lists differ in their order, or in repeated elements.
  return rest.length === 0 && a.length >= b.length ? a : rest;
}

function shown(value: unknown): string {
  const text = JSON.stringify(value) ?? 'missing';
  return text.length > shownLength ? `${text.slice(0, shownLength)}… (${text.length} characters)` : text;
}
