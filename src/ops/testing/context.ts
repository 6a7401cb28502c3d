// A cluster in a simulated store, for tests of operations.
import assert from 'node:assert/strict';
import { seededRandom } from '#platform/testing/seeded-random.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import type { AgentsContext } from '#ops/core/agents.ts';
import type { OpContext } from '#ops/core/context.ts';
import type { SecretsContext } from '#ops/core/secret-values.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { parseKey } from '#model/core/keys.ts';
import { type AuditChain, openAuditChain } from '#store/audit/chain.ts';
import { MemoryStore } from '#store/testing/memory-store.ts';
import { waitFor } from '#testing/scratch.ts';
import { carryOutDeployments, type Verdict } from './deployments.ts';
import { memorySecrets } from './secrets.ts';

const key = generateKey().privateKey;

export interface TestOpContext extends AgentsContext, SecretsContext {
  memory: MemoryStore;
  clock: SimulatedClock;
  /** Each deployment is carried out as soon as it is stored. A test may set what the nodes make of it. */
  controller: { verdict?: Verdict | undefined };
}

/** Creates a cluster `demo` without records. */
export function opContext(): TestOpContext {
  const clock = new SimulatedClock(Date.UTC(2026, 11, 1));
  const memory = new MemoryStore(clock);
  const store = memory.client('ctl');
  const context = {
    store,
    clusterId: 'demo',
    random: seededRandom(1),
    operator: 'anna@ops-1',
    audit: openAuditChain({ store, clusterId: 'demo', clock, name: 'ctl anna@ops-1', key }),
    signal: new AbortController().signal,
    clock,
    memory,
    openAgents: () => assert.fail('this test has no agents'),
  };
  const root = { ...context, openSecrets: memorySecrets(context) };
  const controller: TestOpContext['controller'] = {};
  const commit: AuditChain['commit'] = async (group, acts) => {
    const outcome = await root.audit.commit(group, acts);
    const stored = group.writes.flatMap(({ key, value }) => (value === undefined ? [] : (parseKey('demo', key) ?? [])));
    const stack = stored.find(({ kind }) => kind === 'deployment')?.ids['stack'];
    if (stack !== undefined) await carryOutDeployments(root, stack, controller);
    return outcome;
  };
  return { ...root, controller, audit: { commit, close: () => root.audit.close() } };
}

/** Writes a record or any text, as another writer would. */
export async function putAs(context: OpContext, key: string, value: unknown): Promise<number> {
  const text = typeof value === 'string' ? value : JSON.stringify(value);
  return (await context.store.transact([], [{ type: 'put', key, value: text }])).revision;
}

/**
 * Advances the clock until the promise settles, and fails after 100 simulated seconds. The clock advances only while a
 * timer is pending: a real file or socket takes more time on a busy machine, which must not count.
 */
export async function settle<T>({ clock }: TestOpContext, waiting: Promise<T>): Promise<T> {
  let isSettled = false;
  void Promise.allSettled([waiting]).then(() => (isSettled = true));

  const endMs = clock.monotonic() + 100_000;
  while (clock.monotonic() < endMs) {
    await waitFor('the promise to settle or start a timer', () => isSettled || clock.pending > 0);
    if (isSettled) return waiting;
    await clock.advance(100);
  }
  return assert.fail('it never ended');
}

/** Runs an operation with progress to its end. */
export async function collect<E, R>(operation: AsyncGenerator<E, R>): Promise<{ events: E[]; result: R }> {
  const events: E[] = [];
  for (;;) {
    const next = await operation.next();
    if (next.done) return { events, result: next.value };
    events.push(next.value);
  }
}
