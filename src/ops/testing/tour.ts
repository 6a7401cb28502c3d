// Runs tours: each calls some operations on a new simulated cluster, and checks their results.
import assert from 'node:assert/strict';
import { canonicalJson } from '#model/core/digest.ts';
import * as operations from '#ops/index.ts';
import { opContext, type TestOpContext } from './context.ts';
import { assertSchema } from './schemas.ts';

export type Tour = (ops: typeof operations, context: TestOpContext) => Promise<void>;

type Operation = (...given: unknown[]) => Promise<unknown> | AsyncGenerator<unknown, unknown>;

/**
 * Throws if an operation never returned a result, or if input, progress or a result would not survive JSON or fit its
 * schema.
 */
export async function runTours(tours: readonly Tour[]): Promise<void> {
  const missing = new Set(Object.keys(operations));
  const checked = (name: string, operation: Operation): Operation => {
    const plain = <T>(value: T): T => {
      if (value !== undefined)
        assert.deepEqual(JSON.parse(canonicalJson(value)), withoutUndefined(value), `${name} needs plain data`);
      return value;
    };
    const finish = (input: unknown, result: unknown): unknown => {
      missing.delete(name);
      assertSchema(name, 'input', input ?? {});
      assertSchema(name, 'result', result);
      return plain(result);
    };
    async function* progress(
      input: unknown,
      events: AsyncGenerator<unknown, unknown>,
    ): AsyncGenerator<unknown, unknown> {
      for (let next = await events.next(); ; next = await events.next()) {
        if (next.done) return finish(input, next.value);
        assertSchema(name, 'progress', next.value);
        yield plain(next.value);
      }
    }
    return (context, ...input) => {
      const result = operation(context, ...plain(input));
      return result instanceof Promise ? result.then((value) => finish(input[0], value)) : progress(input[0], result);
    };
  };
  const ops = Object.fromEntries(
    Object.entries(operations).map(([name, member]) => [name, checked(name, member as Operation)]),
  );
  for (const tour of tours) await tour(ops as unknown as typeof operations, opContext());
  assert.deepEqual([...missing], [], 'no tour runs these operations to their end');
}

function withoutUndefined(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withoutUndefined);
  if (
    typeof value !== 'object' ||
    value === null ||
    ![Object.prototype, null].includes(Object.getPrototypeOf(value) as object | null)
  )
    return value;
  return Object.fromEntries(
    Object.entries(value).flatMap(([name, value]) => (value === undefined ? [] : [[name, withoutUndefined(value)]])),
  );
}
