// Decides which calls count as errors, and calculates the error rates of canaries and old instances from the counts of
// sidecars. Pure.
// Guarantees: a node's figures count only for its own instances, and can't hide the rate of another instance. Unknown
// is not zero.
import { count } from '#model/core/count.ts';
import type { ServiceInstance } from '#model/core/generated.ts';

/** Sidecars count the calls of this time, so that old and new instances can be compared. */
export const callWindowMs = 300_000;

/** A call is a request; on a connection that the sidecar does not parse, it is the connection. */
export interface CallCount {
  calls: number;
  failed: number;
}

export interface InstanceCalls extends CallCount {
  instance_id: string;
}

/**
 * The statuses of gRPC that mean a fault of the server: unknown, deadline exceeded, unimplemented, internal,
 * unavailable, data loss.
 */
export const grpcFaults: ReadonlySet<string | undefined> = new Set(['2', '4', '12', '13', '14', '15']);

/**
 * Checks whether the app has failed a request. A caller that leaves, or that asks for something wrong, is no fault of
 * the app.
 */
export function countsAsError(
  call:
    | { end: 'answered'; status: number; isGrpcFault?: boolean }
    | { end: 'unsent' | 'unanswered' }
    | { end: 'cut'; by: 'client' | 'upstream' },
): boolean {
  if (call.end === 'answered') return call.status >= 500 || call.isGrpcFault === true;
  return call.end !== 'cut' || call.by === 'upstream';
}

/** Parses the call counts from a sidecar or an agent, which may have sent anything. */
export function parseCallCount({ calls, failed }: Readonly<Record<string, unknown>>): CallCount | undefined {
  const isCount = (value: unknown): value is number => Number.isSafeInteger(value) && (value as number) >= 0;
  return isCount(calls) && isCount(failed) && failed <= calls ? { calls, failed } : undefined;
}

export function sumOfCalls(all: readonly CallCount[]): CallCount {
  return {
    calls: all.reduce((sum, { calls }) => sum + calls, 0),
    failed: all.reduce((sum, { failed }) => sum + failed, 0),
  };
}

/** The calls of the instances of one revision. */
export interface RevisionCalls extends CallCount {
  revision: string;
  is_canary: boolean;
  instances: number;
  /** Instances without figures. */
  unknown: number;
  /** From 0 to 1; absent without calls. */
  error_rate?: number;
  /** The instance with the highest error rate; absent without errors. */
  worst?: { instance_id: string; node_id: string; error_rate: number };
}

/**
 * Sums up the calls and errors of instances by revision, with the revision `canary` last. `answers`: the counts that
 * each node has reported. An instance without counts is `unknown`.
 */
export function callsByRevision(
  instances: readonly ServiceInstance[],
  canary: string,
  answers: ReadonlyMap<string, readonly InstanceCalls[]>,
): RevisionCalls[] {
  const rows = [...Map.groupBy(instances, ({ revision = '' }) => revision)].map(([revision, group]): RevisionCalls => {
    const counted = group.flatMap(({ instance_id, node_id }) => {
      const found = answers.get(node_id)?.find((instance) => instance.instance_id === instance_id);
      return found ? [{ ...found, node_id }] : [];
    });
    const { calls, failed } = sumOfCalls(counted);
    const [worst] = counted
      .filter((instance) => instance.failed > 0)
      .map(({ instance_id, node_id, ...calls }) => ({ instance_id, node_id, error_rate: calls.failed / calls.calls }))
      .sort((a, b) => b.error_rate - a.error_rate);
    const numbers = { instances: group.length, unknown: group.length - counted.length, calls, failed };
    return {
      revision,
      is_canary: revision === canary,
      ...numbers,
      ...(calls > 0 && { error_rate: failed / calls }),
      ...(worst && { worst }),
    };
  });
  return rows.sort((a, b) => Number(a.is_canary) - Number(b.is_canary));
}

/** Formats a rate as a percentage. Rounds up, so that one error among many calls is not shown as none. */
function percent(rate: number): string {
  return `${(Math.ceil(rate * 1000 - 1e-9) / 10).toFixed(1)}%`;
}

/** Formats the calls of a revision as one line for users. */
export function describeCalls({
  calls,
  error_rate: rate,
  failed,
  instances,
  is_canary,
  revision,
  unknown,
  worst,
}: RevisionCalls): string {
  const figures =
    rate === undefined ? 'no calls counted' : `${percent(rate)} errors, ${failed} of ${count(calls, 'call')}`;
  return [
    `${is_canary ? 'canary' : 'old'} ${revision}, ${count(instances, 'instance')}: ${unknown === instances ? 'no figures' : `${figures} in the last ${callWindowMs / 60_000}m`}`,
    ...(worst && instances > 1
      ? [`most at ${worst.instance_id} on ${worst.node_id}: ${percent(worst.error_rate)}`]
      : []),
    ...(unknown > 0 && unknown < instances ? [`no figures of ${count(unknown, 'instance')}`] : []),
  ].join('; ');
}
