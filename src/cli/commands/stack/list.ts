// stack list, stack status STACK.
import { exitCodes } from '#model/errors.ts';
import type { Context } from '#cli/context.ts';
import { renderData } from '#cli/output/result.ts';
import { type Cell, renderTable } from '#cli/output/table.ts';
import { findStack, listStacks } from './records.ts';
import { isDone, readStates, type ServiceState, toneOf } from './state.ts';

export async function printStacks(context: Context): Promise<number> {
  const stacks = await listStacks(context);
  const states = new Map((await readStates(context, [...stacks.values()].flat())).map((one) => [one.service, one]));
  const data = [...stacks].map(([stack, services]) => {
    const own = services.flatMap((found) => (found.ok && states.get(String(found.ids['name']))) || []);
    return { stack, ready: own.filter(isDone).length, services: own.length, state: worstOf(own) };
  });
  const rows = data.map(({ ready, services, stack, state }): Cell[] => [
    { text: stack },
    { text: `${ready}/${services}` },
    { text: state, tone: toneOf[state] },
  ]);
  return print(context, data, ['STACK', 'READY', 'STATE'], rows);
}

/** The state of the service that most needs attention. */
function worstOf(states: readonly ServiceState[]): 'ready' | 'waiting' | 'failed' {
  return (['failed', 'waiting'] as const).find((state) => states.some((one) => one.state === state)) ?? 'ready';
}

export async function printStack(context: Context, name: string): Promise<number> {
  const states = await readStates(context, (await findStack(context, name)).services);
  const rows = states.map(({ desired, image, ready, reason = '', service, state }): Cell[] => [
    { text: service },
    { text: state, tone: toneOf[state] },
    { text: `${ready}/${desired}` },
    { text: image },
    { text: reason },
  ]);
  return print(context, states, ['SERVICE', 'STATE', 'READY', 'IMAGE', 'REASON'], rows);
}

function print({ output, terminal }: Context, data: object[], header: readonly string[], rows: readonly Cell[][]): number {
  const isData = output === 'json' || output === 'yaml';
  terminal.out(isData ? renderData(output, data) : renderTable(header, rows, terminal.colour));
  return exitCodes.done;
}
