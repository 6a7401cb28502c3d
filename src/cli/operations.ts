// The operations as commands call them: without a context, so that they can run in this process or at a controller.
import type { WebSocket } from 'ws';
import type { CallerPorts } from '#ops/caller.ts';
import type { OpContext } from '#ops/context.ts';
import type * as all from '#ops/index.ts';
import type { InputOf, OperationName } from '#ops/types.ts';

type Arguments<N extends OperationName> = Parameters<(typeof all)[N]> extends [unknown] ? [] : [InputOf<N>, CallerPorts<WebSocket>?];

export type Operations = { [N in OperationName]: (...given: Arguments<N>) => ReturnType<(typeof all)[N]> };

/** Runs each operation in this process. */
export function directOperations(operations: typeof all, context: OpContext): Operations {
  const entries = Object.entries(operations as Record<string, unknown> as Record<string, (context: OpContext, input: unknown) => unknown>);
  return Object.fromEntries(
    entries.map(([name, run]) => [name, (input: unknown, ports?: CallerPorts<WebSocket>) => run({ ...context, ...ports }, input)]),
  ) as Operations;
}
