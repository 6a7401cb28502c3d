// A context with a simulated store, for tests of commands.
import { Readable, Writable } from 'node:stream';
import * as operations from '#ops/index.ts';
import { MemoryAgents } from '#ops/testing/agents.ts';
import { opContext, type TestOpContext } from '#ops/testing/context.ts';
import type { DirectContext } from '#cli/core/context.ts';
import { directOperations } from '#cli/core/operations.ts';
import { execute } from '#cli/program.ts';

export interface TestContext extends DirectContext, TestOpContext {
  clock: TestOpContext['clock'];
  openAgents: DirectContext['openAgents'];
  printed: { out: string; err: string };
}

/** Creates a cluster `demo` without records. `printed` has the output. */
export function testContext(options: Partial<DirectContext> = {}): TestContext {
  const cluster = opContext();
  const printed = { out: '', err: '' };
  const context: Omit<TestContext, 'ops'> = {
    ...cluster,
    endpoints: ['memory'],
    connection: { endpoints: ['memory'] },
    over: () => {
      throw new Error('a simulated store has no other connection');
    },
    openAgents: new MemoryAgents().openAgents,
    askAboutKey: () => Promise.reject(new Error('a simulated store has no controller')),
    resolveHost: () => Promise.resolve([]),
    configFile: '/nowhere/config.toml',
    output: 'table',
    terminal: {
      out: (text) => void (printed.out += text),
      err: (text) => void (printed.err += text),
      interactive: false,
      colour: false,
      columns: 80,
      rows: 24,
    },
    ...options,
    clock: cluster.clock,
    printed,
  };
  return { ...context, ops: directOperations(operations, context) };
}

/** Runs a command line on the context, which stays open. Returns the exit code, and throws the command's errors. */
export function ctl(context: DirectContext, ...args: string[]): Promise<number> {
  return ctlWith(context, {}, ...args);
}

const deploys =
  /^(stack (clone|deploy|edit|pull|redeploy)|rollout undo|env (default )?(set|import|share|unshare)|env unset|domain (add|delete)|db (at|de)tach|backup schedule) /;

/** No node runs in these tests, so a command waits for its deployment only if it asks for that. */
function detached(args: string[]): string[] {
  const waits = args.some((arg) => /^--(wait|detach|take-over|from(?!-)|help)/.test(arg));
  return deploys.test(args.join(' ')) && !waits ? [...args, '--detach'] : args;
}

/** Runs a command as `ctl` does, with environment variables and a text on stdin. */
export function ctlWith(
  context: DirectContext,
  { env = {}, input = '' }: { env?: Record<string, string>; input?: string | Buffer },
  ...args: string[]
): Promise<number> {
  const { terminal, operator, signal } = context;
  const stdout = new Writable({
    write: (bytes: Buffer, _encoding, done) => {
      terminal.out(bytes.toString('latin1'));
      done();
    },
  });
  const streams = { stdin: Readable.from([input]), stdout, stderr: new Writable() };
  const host = {
    args: detached(args),
    env,
    terminal,
    operator,
    signal,
    streams,
    isDirect: true,
    stdin: () => Promise.resolve(Buffer.from(input)),
    become: () => Promise.resolve(),
  };
  const keptOpen = <T extends object>(part: T): T =>
    new Proxy(part, {
      get: (target, name) => {
        const value: unknown = name === 'close' ? () => Promise.resolve() : Reflect.get(target, name);
        return typeof value === 'function' ? value.bind(target) : value;
      },
    });
  return execute(host, ({ output = context.output }) =>
    Promise.resolve({
      ...context,
      ops: directOperations(operations, context),
      output,
      store: keptOpen(context.store),
      audit: keptOpen(context.audit),
    }),
  );
}
