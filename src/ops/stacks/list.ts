// Shows the state of stacks.
import { type Advice, adviceIn, advise, messageFields } from '#model/core/advice.ts';
import type { Service } from '#model/core/generated.ts';
import { listed } from '#model/core/phrases.ts';
import { certificateStack } from '#model/ingress/dns-certificates.ts';
import { describeStatus } from '#model/stacks/deployments.ts';
import { lineageOf } from '#plan/stacks/deployments.ts';
import { driftedFields, driftOf } from '#plan/stacks/drift.ts';
import { readHistory } from './record.ts';
import { compute, type OpContext } from '#ops/core/context.ts';
import { type Found, listKind, readRecord } from '#ops/store/read.ts';
import type { MessageEvent } from '#ops/core/stream.ts';
import { describeFollowing } from './following.ts';
import { findStack, servicesByStack } from './records.ts';
import { readStates, type ServiceState } from './state.ts';
import { isInternalJob } from '#plan/jobs/one-off.ts';
import { readUrls } from './urls.ts';
import { recordsIn, recordIn } from '#plan/core/entries.ts';

/** A stack with the state of its services. */
export interface StackSummary {
  stack: string;
  /** The number of services that are ready, and of jobs that have succeeded. */
  ready: number;
  /** Without the cron jobs that wait for their first result. */
  services: number;
  state: 'ready' | 'stopped' | 'waiting' | 'failed';
}

/**
 * Returns all stacks, also those without a service yet. Throws `invalid_argument` if the cluster does not exist.
 * @role viewer for stacks
 */
export async function listStacks(context: OpContext): Promise<StackSummary[]> {
  const stacks = await servicesByStack(context);
  const states = new Map(
    (await readStates(context, withoutInternal([...stacks.values()].flat()))).map((state) => [state.service, state]),
  );
  return [...stacks]
    .filter(([stack, services]) => stack !== certificateStack || !hasOnlyInternal(services))
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([stack, services]) => {
      const serviceStates = services.flatMap((found) => (found.ok && states.get(String(found.ids['name']))) || []);
      // A paused cron job says nothing about the other services.
      const pausedJobs = recordsIn(services).flatMap(({ name, schedule }) => (schedule?.paused ? name : []));
      const relevantStates = serviceStates.filter(
        ({ service, state }) => state === 'failed' || !pausedJobs.includes(service),
      );
      const counted = serviceStates.filter((state) => state.state !== 'scheduled');
      const state =
        services.length === 0 ? 'waiting' : worstOf(relevantStates.length > 0 ? relevantStates : serviceStates);
      return { stack, ready: counted.filter(isDone).length, services: counted.length, state };
    });
}

function withoutInternal(services: readonly Found<'service'>[]): Found<'service'>[] {
  return services.filter((found) => !recordsIn([found]).some(isInternalJob));
}

function hasOnlyInternal(services: readonly Found<'service'>[]): boolean {
  return services.length > 0 && withoutInternal(services).length === 0;
}

/** Returns the state of the service that most needs attention. */
function worstOf(states: readonly ServiceState[]): StackSummary['state'] {
  return (
    (['failed', 'waiting', 'stopped'] as const).find((state) =>
      states.some((candidate) => candidate.state === state),
    ) ?? 'ready'
  );
}

/**
 * Returns the services of a stack, and what they wait for. Its notes have the latest deployment, and drift. Throws `not_found`.
 * @role viewer for stacks
 */
export async function* stackStatus(
  context: OpContext,
  { stack }: { stack: string },
): AsyncGenerator<MessageEvent, ServiceState[]> {
  const { services } = yield* findStack(context, stack);
  yield* describeDeployment(context, stack, recordsIn(services));
  yield* describeFollowing(context, stack, recordsIn(services));
  const shown = new Set(recordsIn(withoutInternal(services)).map(({ name }) => name));
  // An internal job that has not succeeded explains what a service waits for.
  return (await readStates(context, services)).filter((state) => shown.has(state.service) || !isDone(state));
}

/** Says how the latest deployment of a stack has ended, and what users have changed since the current one. */
async function* describeDeployment(context: OpContext, stack: string, services: readonly Service[]) {
  const record = await readRecord(context, 'stack', [stack]);
  const history = record ? await readHistory(context, record) : [];
  const [latest] = history;
  if (!record || !latest) return;

  const note = (message: string | Advice): MessageEvent => ({ type: 'note', ...messageFields(message) });
  yield note(`deployment ${latest.number} by ${latest.created_by}: ${describeStatus(latest.status)}`);
  if (latest.status?.failure && latest.status.advice !== undefined)
    yield note(advise`  do: ${adviceIn(latest.status)}`);
  for (const [name, drift] of await compute(context, () => driftOf(lineageOf(record, history)[0], services))) {
    const fields = driftedFields(drift);
    if (fields.length > 0) yield note(`${name} has drifted from the files of the stack: ${listed(fields)}`);
  }
}

/** A service or job, of a stack or not. */
export interface ServiceSummary extends ServiceState {
  stack?: string;
  is_job?: true;
  /** Of its HTTP routes. */
  urls?: string[];
}

/**
 * Returns the state of the valid services and jobs, or of those with this stack or name; internal jobs only by name.
 * @role viewer for stacks
 */
export async function listServices(
  context: OpContext,
  only: { stack?: string; service?: string },
): Promise<ServiceSummary[]> {
  const all = await listKind(context, 'service');
  const records = new Map(recordsIn(all).map((record) => [record.name, record]));
  const found = (only.service === undefined ? withoutInternal(all) : all).filter((entry) => {
    const record = recordIn(entry);
    return record && (only.stack ?? record.stack) === record.stack && (only.service ?? record.name) === record.name;
  });
  const urlsOf = await readUrls(context, [...records.values()]);
  return (await readStates(context, found)).map((state) => {
    const record = records.get(state.service);
    const { kind, stack } = record ?? {};
    const urls = record ? urlsOf([record]) : [];
    return {
      ...state,
      ...(urls.length > 0 && { urls }),
      ...(stack !== undefined && { stack }),
      ...(kind === 'job' && { is_job: true as const }),
    };
  });
}

/** Checks whether a service is ready or completed, or a job has succeeded. */
function isDone({ state }: ServiceState): boolean {
  return ['ready', 'completed', 'succeeded'].includes(state);
}
