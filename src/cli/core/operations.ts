// The operations as commands call them: without a context, so that they can run in this process or at a controller.
import type { WebSocket } from 'ws';
import type { CallerPorts } from '#ops/caller.ts';
import type { OpContext } from '#ops/core/context.ts';
import type * as all from '#ops/index.ts';
import type { InputOf, OperationName } from '#ops/types.ts';

/** What a command gives an operation besides its input. `signal` replaces that of the command. */
export type Ports = CallerPorts<WebSocket> & { signal?: AbortSignal };

type FieldOf<T> = T extends unknown ? keyof T : never;
/** The API refuses unknown fields, which a spread of options would add unnoticed. */
type Exact<Given, Input> = Given & Record<Exclude<keyof Given, FieldOf<Input>>, never>;

export type Operations = {
  [N in OperationName]: Parameters<(typeof all)[N]> extends [unknown]
    ? () => ReturnType<(typeof all)[N]>
    : <Given extends InputOf<N>>(input: Exact<Given, InputOf<N>>, ports?: Ports) => ReturnType<(typeof all)[N]>;
};

/** Runs each operation in this process. */
export function directOperations(operations: typeof all, context: OpContext): Operations {
  const entries = Object.entries(
    operations as Record<string, unknown> as Record<string, (context: OpContext, input: unknown) => unknown>,
  );
  return Object.fromEntries(
    entries.map(([name, run]) => [name, (input: unknown, ports?: Ports) => run({ ...context, ...ports }, input)]),
  ) as Operations;
}
