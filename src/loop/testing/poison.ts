// For tests: simulates the next slow function that a planner calls with a user's input.
// A record, or its environment, is poisoned by a field whose value names a function. Whenever that function reads the
// object, `HANG_IN` starts an exponential regular expression, and `DIE_IN` kills the process. `STALL_IN` blocks the
// thread for longer than a default lease, once for each record, as a large input does on a busy machine.
import { processorMs } from '#platform/time/clock.ts';

const stall = { totalMs: 20_000, busyMs: 1200 };
/** By the text of a record. A stall that is interrupted continues with the next read. */
const stalls = new Map<string, { untilMs: number; busyUntilMs: number }>();

function stallOnce(text: string): void {
  const end = stalls.get(text) ?? {
    untilMs: performance.now() + stall.totalMs,
    busyUntilMs: processorMs() + stall.busyMs,
  };
  stalls.set(text, end);
  while (processorMs() < end.busyUntilMs);
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, end.untilMs - performance.now());
}

const effects: Readonly<Record<string, (text: string) => unknown>> = {
  HANG_IN: () => /^(a+)+$/.test(`${'a'.repeat(100)}!`),
  DIE_IN: () => process.kill(process.pid, 'SIGKILL'),
  STALL_IN: stallOnce,
};

function isCalledBy(name: string): boolean {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = Infinity;
  const { stack = '' } = new Error();
  Error.stackTraceLimit = stackTraceLimit;
  return stack.includes(` ${name} (`);
}

function poison(_key: string, object: unknown): unknown {
  if (typeof object !== 'object' || object === null) return object;
  const fields = Object.entries(object);
  const [field = '', caller] = fields.find(([name]) => Object.hasOwn(effects, name)) ?? [];
  const effect = effects[field];
  if (!effect) return object;

  const text = JSON.stringify(object);
  for (const [name, value] of fields) {
    const get = (): unknown => {
      if (isCalledBy(String(caller))) effect(text);
      return value;
    };
    Object.defineProperty(object, name, { get, enumerable: true });
  }
  return object;
}

/** Poisons the records that this process parses, until the returned function is called. */
export function poisonRecords(): () => void {
  const { parse } = JSON;
  JSON.parse = (text, reviver) => parse(text, /"(HANG|DIE|STALL)_IN"/.test(text) ? poison : reviver);
  return () => void (JSON.parse = parse);
}
