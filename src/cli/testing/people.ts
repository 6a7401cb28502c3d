// A simulated cluster as different people use it, for tests of commands.
import assert from 'node:assert/strict';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { keyOf } from '#model/core/keys.ts';
import { putAs } from '#ops/testing/context.ts';
import { isAllowed, storeRoles } from '#plan/access/access-roles.ts';
import type { Store } from '#platform/ports.ts';
import { ctlWith, type TestContext, testContext } from './context.ts';

export async function cluster(): Promise<TestContext> {
  const context = testContext();
  await putAs(context, keyOf('demo', 'cluster'), {
    cluster_id: 'demo',
    environment: 'prod',
    created_at: '2026-01-01T00:00:00Z',
    uid: 'uid00000',
  });
  return context;
}

/** The same cluster, with a check before each transaction. */
export function checked(context: TestContext, check: (...given: Parameters<Store['transact']>) => unknown): TestContext {
  const transact: Store['transact'] = async (guards, operations) => {
    await check(guards, operations);
    return context.store.transact(guards, operations);
  };
  const store = new Proxy(context.store, {
    get: (target, name) => (name === 'transact' ? transact : (Reflect.get(target, name) as () => unknown).bind(target)),
  });
  return { ...context, store };
}

export const deployerOf = (context: TestContext): TestContext =>
  checked(context, (_guards, operations) => {
    const roles = storeRoles('demo', { kind: 'operator', role: 'deployer' });
    if (!operations.every(({ key }) => isAllowed(roles, key, true))) throw new PhotonError('store_denied', 'permission denied');
  });

export const answering = (context: TestContext, ask: NonNullable<TestContext['terminal']['ask']>): TestContext => ({
  ...context,
  terminal: { ...context.terminal, ask },
});

/** The exit code and all output of a command. */
export async function run(context: TestContext, args: string[], options: Parameters<typeof ctlWith>[1] = {}): Promise<[number, string]> {
  Object.assign(context.printed, { out: '', err: '' });
  const code = await ctlWith(context, options, ...args).catch((thrown: unknown) => {
    context.printed.err += asPhotonError(thrown).explain();
    return asPhotonError(thrown).exitCode;
  });
  return [code, context.printed.out + context.printed.err];
}

/** Checks the result of `run`, and returns its output. */
export async function expect(running: Promise<[number, string]>, code: number, pattern = /(?:)/): Promise<string> {
  const [found, text] = await running;
  assert.equal(found, code, text);
  assert.match(text, pattern);
  return text;
}
