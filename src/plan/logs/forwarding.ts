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

/** Interprets a receiver's response. `body` matters only with the status 400. */
export function deliveryOf(status: number, body = ''): Delivery {
  if (status >= 200 && status < 300 && status !== blockedStatus) return {};
  const problem = `the receiver responded with ${status}`;
  if (status === 400 && skippedLines.test(body)) return { problem, refused: 'some' };
  return status === 400 || status === 413 ? { problem, refused: 'all' } : { problem };
}

/**
 * Decides what follows a response. Lines are discarded only if the receiver refuses them directly after it has accepted
 * a test line (`isTested`), so one that refuses everything loses nothing. `discards`: how often the service of the
 * first stream has lost lines that way within `singleDiscards.perMs`; after too many, a refused stream is discarded
 * whole.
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

/** Few steps: each other text is a write to the store. */
const delays = [
  [86_400_000, 'a day'],
  [3_600_000, 'an hour'],
  [300_000, '5 minutes'],
] as const;

/** Returns the delay that a line of this age exceeds; undefined if it is not late. */
export function delayOf(ageMs: number): string | undefined {
  return delays.find(([ms]) => ageMs > ms)?.[1];
}

/** Returns why lines of a node are missing or late at the receiver. */
export function forwardingProblemsOf(node: Node, isAlive: boolean): string[] {
  const silence = whySilent(node, isAlive);
  if (silence !== undefined) return [`it sends nothing: ${silence}`];
  return (node.conditions ?? []).flatMap(({ message, reason }) => (Object.hasOwn(logReasons, reason) ? message : []));
}

/** Returns why a node sends no logs to any receiver; undefined if it does. */
export function whySilent({ api_port: port, policy = {} }: Node, isAlive: boolean): string | undefined {
  if (!isAlive) return 'its agent does not run, or does not reach the store';
  return port === undefined ? 'its agent serves no API' : functionRefusal('logs', policy);
}

/**
 * Returns the time of a line in ns. Within one millisecond, lines count up: receivers sort by time, and Loki drops
 * equal lines of one time.
 */
export function nanosecondsOf(ms: number, previous = '0'): string {
  const last = BigInt(previous);
  return String(last / 1_000_000n === BigInt(ms) ? last + 1n : BigInt(ms) * 1_000_000n);
}
