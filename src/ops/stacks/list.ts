// Shows the state of stacks.
import type { OpContext } from '#ops/context.ts';
import type { MessageEvent } from './events.ts';
import { findStack, servicesByStack } from './records.ts';
import { isDone, readStates, type ServiceState } from './state.ts';

/** A stack with the state of its services. */
export interface StackSummary {
  stack: string;
  /** The number of services that are ready, and of jobs that have succeeded. */
  ready: number;
  services: number;
  state: 'ready' | 'stopped' | 'waiting' | 'failed';
}

/** All stacks that have a service. Throws `invalid_argument` if the cluster does not exist. */
export async function listStacks(context: OpContext): Promise<StackSummary[]> {
  const stacks = await servicesByStack(context);
  const states = new Map((await readStates(context, [...stacks.values()].flat())).map((one) => [one.service, one]));
  return [...stacks].map(([stack, services]) => {
    const own = services.flatMap((found) => (found.ok && states.get(String(found.ids['name']))) || []);
    return { stack, ready: own.filter(isDone).length, services: own.length, state: worstOf(own) };
  });
}

/** The state of the service that most needs attention. */
function worstOf(states: readonly ServiceState[]): StackSummary['state'] {
  return (['failed', 'waiting', 'stopped'] as const).find((state) => states.some((one) => one.state === state)) ?? 'ready';
}

/** The services of a stack, and what they wait for. Throws `not_found`. */
export async function* stackStatus(context: OpContext, { stack }: { stack: string }): AsyncGenerator<MessageEvent, ServiceState[]> {
  return await readStates(context, (yield* findStack(context, stack)).services);
}
