import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import type { AuditRecord } from '#model/core/generated.ts';
import { prefixOf } from '#model/core/keys.ts';
import { generateKey, publicKeyInfo } from '#pki/x509/keys.ts';
import { witnessedDigests, writerIdOf } from '#plan/access/audit/chain.ts';
import { openAuditChain } from './chain.ts';
import { MemoryStore } from '#store/testing/memory-store.ts';
import { startChainWitness } from './chain-witness.ts';

const hour = 3_600_000;

test("controllers record the ends of each other's chains once, without causing each other to write forever", async () => {
  const clock = new SimulatedClock(Date.UTC(2026, 0, 1));
  const server = new MemoryStore(clock);
  const open = (name: string) => {
    const options = { store: server.client(name), clusterId: 'demo', clock, name, key: generateKey().privateKey };
    return { name, options, chain: openAuditChain(options), writer: writerIdOf(publicKeyInfo(options.key)) };
  };
  const ctl = open('ctl');
  const a = open('a');
  const b = open('b');
  const act = { actor: 'anna@ops-1', action: 'token_created', subject: 'token/x', result: 'done' } as const;
  const records = async (writer: string) =>
    (await server.client('reader').list(prefixOf('demo', 'audit-record', writer))).kvs.map(
      (kv) => JSON.parse(kv.value) as AuditRecord,
    );
  await ctl.chain.commit({ writes: [] }, [act, act]);
  const witnesses = [a, b].map(({ chain, options }) => startChainWitness(chain, options));
  await clock.advance(2 * 60_000);
  const seen = witnessedDigests(await records(a.writer)).get(ctl.writer);
  assert.deepEqual([...(seen?.keys() ?? [])], [2]);
  await clock.advance(5 * hour);
  const quiet = server.revision;
  await clock.advance(20 * hour);
  assert.equal(server.revision, quiet);
  await ctl.chain.commit({ writes: [] }, [act]);
  await a.chain.commit({ writes: [] }, [act]);
  await clock.advance(2 * hour);
  assert.deepEqual(
    [
      ...(witnessedDigests(await records(a.writer))
        .get(ctl.writer)
        ?.keys() ?? []),
    ],
    [2, 3],
  );
  assert.ok(witnessedDigests(await records(b.writer)).has(a.writer));
  for (const witness of witnesses) witness.close();
  const closed = server.revision;
  await clock.advance(2 * hour);
  assert.equal(server.revision, closed);
});
