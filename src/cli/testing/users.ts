// A simulated cluster as different users use it, for tests of commands.
import assert from 'node:assert/strict';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { keyOf } from '#model/core/keys.ts';
import { putAs } from '#ops/testing/context.ts';
import type { Store } from '#platform/ports.ts';
import { whyForbidden } from '#plan/access/authorize.ts';
import { Owners } from '#plan/access/owners.ts';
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

/** Returns the same cluster, with a check before each transaction. */
export function checked(
  context: TestContext,
  check: (...given: Parameters<Store['transact']>) => unknown,
): TestContext {
  const transact: Store['transact'] = async (guards, operations) => {
    await check(guards, operations);
    return context.store.transact(guards, operations);
  };
  const store = new Proxy(context.store, {
    get: (target, name) => (name === 'transact' ? transact : (Reflect.get(target, name) as () => unknown).bind(target)),
  });
  return { ...context, store };
}

/** Returns the same cluster for a deployer, whose writes are decided as in the API. */
export function deployerOf(context: TestContext): TestContext {
  const principal = { name: context.operator, roles: [{ role: 'deployer' }] } as const;
  const facts = { clusterId: context.clusterId, owners: new Owners() };
  return checked({ ...context, principal }, (_guards, operations) => {
    for (const { key } of operations) {
      const refusal = whyForbidden(principal, { type: 'write', key, before: undefined, after: '' }, facts);
      if (refusal !== undefined) throw new PhotonError('store_denied', refusal);
    }
  });
}

export const answering = (context: TestContext, ask: NonNullable<TestContext['terminal']['ask']>): TestContext => ({
  ...context,
  terminal: { ...context.terminal, ask },
});

/** Runs a command, and returns its exit code and all output. */
export async function run(
  context: TestContext,
  args: string[],
  options: Parameters<typeof ctlWith>[1] = {},
): Promise<[number, string]> {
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
