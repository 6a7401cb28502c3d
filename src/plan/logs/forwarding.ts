// The form in which lines go to a receiver, which is Loki's push API, what its responses mean, and which nodes do not
// send. Pure.
import type { Node } from '#model/core/generated.ts';
import { logReasons } from '#model/logs/reasons.ts';
import { functionRefusal } from '#plan/grants/node-policy.ts';

/** The lines of one instance: its labels, and each line after its time in ns since 1970. */
export interface LogStream {
  stream: Record<string, string>;
  values: [ns: string, text: string][];
}

/** Without `problem`, the receiver has the lines. */
export interface Delivery {
  problem?: string;
  /** The lines may be the cause. `some`: the receiver has kept the valid ones. `all`: it may have kept none. */
  refused?: 'all' | 'some';
}

/** The value of `logReceiverSecret`. */
export interface LogReceiver {
  url: string;
  headers: Record<string, string>;
}

/** A batch is full with this many bytes of JSON. Its last line can add 400 KB. */
export const batchBytes = 500_000;
/** How long a receiver may take to respond. */
export const deliveryMs = 10_000;

/** Each line that is discarded singly costs four requests or more, and all lines of a node wait for them. */
export const singleDiscards = { most: 10, perMs: 60_000 };

/** Loki's status while it blocks a tenant. It then keeps nothing. */
const blockedStatus = 260;
/** In Loki's response if it has skipped single lines: for their age, their length or their order. */
const skippedLines = /has timestamp too (?:old|new)|max entry size|total ignored: \d+ out of/i;

/**
 * Interprets the HTTP response of a log receiver (Loki's push API). An empty result means success. `refused` is set if
 * the lines themselves may be the cause: `some` if the receiver has kept the valid ones, `all` if it may have kept
 * none. `body` matters only with the status 400.
 */
export function deliveryOf(status: number, body = ''): Delivery {
  if (status >= 200 && status < 300 && status !== blockedStatus) return {};
  const problem = `the receiver responded with ${status}`;
  if (status === 400 && skippedLines.test(body)) return { problem, refused: 'some' };
  return status === 400 || status === 413 ? { problem, refused: 'all' } : { problem };
}

/**
 * Decides what to do with a batch of log lines after the receiver's response. If the lines are not the cause of a
 * failure, the batch is retried. A batch that was refused as a whole is split, to find the bad lines. Lines are
 * discarded only if the receiver has just accepted a test line (`isTested`), so a receiver that refuses everything
 * loses nothing. `discards` counts how often the service of the first stream has lost lines that way within
 * `singleDiscards.perMs`; after too many, a single stream is no longer split, but discarded whole.
 */
export function stepAfter(
  { problem, refused }: Delivery,
  streams: readonly LogStream[],
  { discards, isTested }: { discards: number; isTested: boolean },
): 'done' | 'retry' | 'split' | 'test' | 'discard' {
  if (problem === undefined) return 'done';
  if (refused === undefined) return 'retry';
  const isDivisible =
    streams.length > 1 || (discards < singleDiscards.most && streams.some(({ values }) => values.length > 1));
  if (refused === 'all' && isDivisible) return 'split';
  return isTested ? 'discard' : 'test';
}

/** Splits at least two lines into two batches: between streams if there are several. Each stream keeps its order. */
export function halvesOf(streams: readonly LogStream[]): [LogStream[], LogStream[]] {
  const halve = <T>(all: readonly T[]): [T[], T[]] => [all.slice(0, all.length >> 1), all.slice(all.length >> 1)];
  const [only] = streams;
  if (!only || streams.length > 1) return halve(streams);
  const [first, second] = halve(only.values);
  return [[{ ...only, values: first }], [{ ...only, values: second }]];
}

/** Returns a test line. It has a stream of its own: Loki would refuse the older lines that wait for the same stream. */
export function testStream(nowMs: number): LogStream {
  return {
    stream: { program: 'log-forwarding' },
    values: [[nanosecondsOf(Math.floor(nowMs)), 'test of log forwarding']],
  };
}

/** Few steps, because each change of the text is a write to the store. */
const delays = [
  [86_400_000, 'a day'],
  [3_600_000, 'an hour'],
  [300_000, '5 minutes'],
] as const;

/** Returns the text of the longest of `delays` that a line's age exceeds, such as `an hour`; undefined if none. */
export function delayOf(ageMs: number): string | undefined {
  return delays.find(([ms]) => ageMs > ms)?.[1];
}

/** Returns why lines of a node are missing or late at the receiver. */
export function forwardingProblemsOf(node: Node, isAlive: boolean): string[] {
  const silence = whySilent(node, isAlive);
  if (silence !== undefined) return [`it sends nothing: ${silence}`];
  return (node.conditions ?? []).flatMap(({ message, reason }) => (Object.hasOwn(logReasons, reason) ? message : []));
}

/** Returns why a node sends no logs to any receiver; undefined if nothing keeps it from sending. */
export function whySilent({ api_port: port, policy = {} }: Node, isAlive: boolean): string | undefined {
  if (!isAlive) return 'its agent does not run, or does not reach the store';
  return port === undefined ? 'its agent serves no API' : functionRefusal('logs', policy);
}

/**
 * Returns the time of a line in ns since 1970, as a decimal string. If the previous line (`previousNs`) has the same
 * millisecond, the result is 1 ns after it: receivers sort by time, and Loki drops equal lines of one time.
 */
export function nanosecondsOf(ms: number, previousNs = '0'): string {
  const last = BigInt(previousNs);
  return String(last / 1_000_000n === BigInt(ms) ? last + 1n : BigInt(ms) * 1_000_000n);
}
