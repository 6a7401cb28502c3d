// A Context with a simulated store, for tests of ctl's modules.
import assert from 'node:assert/strict';
import { SimulatedClock } from '#platform/time/clock.ts';
import { seededRandom } from '#platform/random.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { openAuditChain } from '#store/audit/chain.ts';
import { MemoryStore } from '#store/testing/memory-store.ts';
import type { Context } from '#cli/context.ts';

const key = generateKey().privateKey;

export interface TestContext extends Context {
  memory: MemoryStore;
  clock: SimulatedClock;
  printed: { out: string; err: string };
}

/** A cluster `demo` without records. `printed` has the output. */
export function testContext(options: Partial<Context> = {}): TestContext {
  const clock = new SimulatedClock(Date.UTC(2026, 11, 1));
  const memory = new MemoryStore(clock);
  const printed = { out: '', err: '' };
  const store = memory.client('ctl');
  return {
    store,
    clusterId: 'demo',
    endpoints: ['memory'],
    connection: { endpoints: ['memory'] },
    over: () => {
      throw new Error('a simulated store has no other connection');
    },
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
    random: seededRandom(1),
    operator: 'anna@ops-1',
    audit: openAuditChain({ store, clusterId: 'demo', clock, name: 'ctl anna@ops-1', key }),
    signal: new AbortController().signal,
    ...options,
    clock,
    memory,
    printed,
  };
}

/** Writes a record or any text, as another writer would. */
export async function putAs(context: Context, key: string, value: unknown): Promise<number> {
  const text = typeof value === 'string' ? value : JSON.stringify(value);
  return (await context.store.transact([], [{ type: 'put', key, value: text }])).revision;
}

/** Advances the clock until the promise resolves; returns the exit code. */
export async function settle(context: TestContext, waiting: Promise<number>): Promise<number> {
  const codes: number[] = [];
  void waiting.then((code) => codes.push(code));
  for (let turn = 0; turn < 1000 && codes.length === 0; turn++) await context.clock.advance(100);
  return codes[0] ?? assert.fail('it never ended');
}
