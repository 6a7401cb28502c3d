// The input, progress and result of each operation, by its name.
import type * as operations from './index.ts';

type Operations = typeof operations;
export type OperationName = keyof Operations;

export type InputOf<N extends OperationName> =
  Parameters<Operations[N]> extends [unknown, infer Input] ? Input : Record<string, never>;

export type ResultOf<N extends OperationName> =
  ReturnType<Operations[N]> extends AsyncGenerator<unknown, infer Result> ? Result : Awaited<ReturnType<Operations[N]>>;

/** `never` for an operation without progress. */
export type ProgressOf<N extends OperationName> =
  ReturnType<Operations[N]> extends AsyncGenerator<infer Progress, unknown> ? Progress : never;
