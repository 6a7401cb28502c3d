// node e2e/runner/together.ts FILE…: runs test files one after another in this process, so that they load and optimize
// the same code once.
// Guarantees: the hooks of a file apply only to its own tests. An uncaught exception ends the process with exit code 1.
// Test files must: use `await` only in hooks and tests, and add hooks and subtests to a test through its context.
import asyncHooks from 'node:async_hooks';
import { createRequire } from 'node:module';
import { resolve } from 'node:path';
import { inspect } from 'node:util';

// node:test follows every promise, to name the test of an uncaught exception. That takes a quarter of a simulation's
// time.
const { createHook } = asyncHooks;
asyncHooks.createHook = (callbacks) => createHook({ ...callbacks, trackPromises: false });
const nodeTest = process.getBuiltinModule('node:test');
asyncHooks.createHook = createHook;

// Otherwise the test that caused it could wait forever.
for (const event of ['uncaughtException', 'unhandledRejection'])
  process.on(event, (thrown: unknown) => {
    process.stdout.write(`${event}: ${inspect(thrown)}\n`);
    process.exit(1);
  });

// Without the promises, node:test would add a hook to the root instead of the running test, and ignore its failure.
let isLoaded = false;
for (const name of ['before', 'after', 'beforeEach', 'afterEach'] as const) {
  const apply = (add: (...args: never[]) => unknown, _self: unknown, args: never[]): unknown => {
    if (isLoaded) throw new Error(`a test calls ${name}() of node:test: use the method of the test's context`);
    return add(...args);
  };
  Object.assign(nodeTest, { [name]: new Proxy(nodeTest[name], { apply }) });
}

// The harness takes the name of the test from the first argument.
process.argv.splice(1, 1);

// Unlike an import, it ends before its suite does.
const load = createRequire(import.meta.url);
for (const file of process.argv.slice(1)) void nodeTest.describe(file, () => void load(resolve(file)));
isLoaded = true;
