// For tests: simulates the next slow function that a planner calls with a user's input.
// A record is poisoned by an environment variable whose value names a function. `HANG_IN` starts an exponential regular
// expression whenever that function reads the variable, and `DIE_IN` kills the process.

const effects: Readonly<Record<string, () => unknown>> = {
  HANG_IN: () => /^(a+)+$/.test(`${'a'.repeat(100)}!`),
  DIE_IN: () => process.kill(process.pid, 'SIGKILL'),
};

function isCalledBy(name: string): boolean {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = Infinity;
  const { stack = '' } = new Error();
  Error.stackTraceLimit = stackTraceLimit;
  return stack.includes(` ${name} (`);
}

function poisonEnv(key: string, env: unknown): unknown {
  if (key !== 'env' || typeof env !== 'object' || env === null) return env;
  for (const [name, value] of Object.entries(env)) {
    const effect = effects[name];
    const get = (): unknown => {
      if (isCalledBy(String(value))) effect?.();
      return value;
    };
    if (effect) Object.defineProperty(env, name, { get, enumerable: true });
  }
  return env;
}

/** Poisons the records that this process parses, until the returned function is called. */
export function poisonRecords(): () => void {
  const { parse } = JSON;
  JSON.parse = (text, reviver) => parse(text, /"(HANG|DIE)_IN"/.test(text) ? poisonEnv : reviver);
  return () => void (JSON.parse = parse);
}
