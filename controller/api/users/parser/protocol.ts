// What the controller and its worker send each other.
import type { ErrorCode, ErrorDetails } from '#model/core/errors.ts';

/** Makes the controller's program run as the worker. */
export const workerArgument = 'parser-worker';

export interface ParseRequest {
  /** A parser of src/ops/write/parsers.ts, and its arguments. */
  name: string;
  input: unknown[];
  /** Of processor time. */
  maxMs: number;
}

export type ParseAnswer = { value: unknown } | { error: ErrorDetails & { code: ErrorCode; message: string } };
