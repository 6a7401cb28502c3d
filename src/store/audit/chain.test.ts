import assert from 'node:assert/strict';
import { mkdtemp, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import type { Store } from '#platform/ports.ts';
import type { AuditHead, AuditRecord } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { verifyChain } from '#plan/access/audit/chain.ts';
import type { Act } from '#plan/core/cluster/actions.ts';
import { auditKey, openAuditChain } from './chain.ts';
import type { Write } from '#store/commit.ts';
import { MemoryStore } from '#store/testing/memory-store.ts';

const day = 86_400_000;
const key = generateKey().privateKey;
const put = (name: string, value = 'x', expect = 0): Write => ({ key: name, value, expect });
const act = (subject: string): Act => ({ actor: 'anna@ops-1', action: 'token_created', subject, result: 'done' });

function setUp() {
  const clock = new SimulatedClock(Date.UTC(2026, 0, 1));
  const server = new MemoryStore(clock);
  const store = server.client('writer');
  const open = (client: Store = store) =>
    openAuditChain({ store: client, clusterId: 'demo', clock, name: 'ctl ops-1', key });
  return { clock, server, store, open };
}

/** Reads the only chain in the store, and its problems. */
async function read(store: Store) {
  const [head, ...more] = (await store.list(prefixOf('demo', 'audit-head'))).kvs;
  assert.ok(head);
  assert.deepEqual(more, []);
  const signed = JSON.parse(head.value) as AuditHead;
  const { kvs } = await store.list(prefixOf('demo', 'audit-record', signed.writer));
  const records = kvs.map((kv) => ({ seq: Number(kv.key.slice(-10)), text: kv.value }));
  const subjects = records.map(({ text }) => (JSON.parse(text) as AuditRecord).subject);
  return {
    head: signed,
    kvs,
    subjects,
    findings: verifyChain('demo', { writer: signed.writer, head: signed, records }),
  };
}

test('concurrent writes share a transaction, and a stale one does not affect the others', async () => {
  const { store, server, open } = setUp();
  await store.transact([], [{ type: 'put', key: 'taken', value: 'theirs' }]);
  const chain = open();
  const before = server.revision;
  const outcomes = await Promise.all([
    chain.commit({ writes: [put('a')] }, [act('a')]),
    chain.commit({ writes: [put('taken'), put('b')] }, [act('b')]),
    chain.commit({ writes: [put('c')], guards: [{ key: 'taken', modRevision: 0 }] }, [act('c')]),
    chain.commit({ writes: [put('d'), put('d')] }, [act('d')]),
    chain.commit({ writes: [] }, [act('e'), act('f')]),
  ]);
  assert.deepEqual(
    outcomes.map(({ status }) => status),
    ['done', 'conflict', 'conflict', 'failed', 'done'],
  );
  assert.equal(server.revision - before, 1);
  assert.deepEqual([outcomes[1]?.status === 'conflict' && outcomes[1].current.get('taken')?.value], ['theirs']);
  assert.deepEqual((await store.get('b')).kv, undefined);
  const { subjects, findings } = await read(store);
  assert.deepEqual([subjects, findings], [['a', 'e', 'f'], []]);
});

test('five hundred acts need few transactions; writes to the same key follow each other', async () => {
  const { store, server, open } = setUp();
  const chain = open();
  const before = server.revision;
  const outcomes = await Promise.all(
    Array.from({ length: 500 }, (_, at) => chain.commit({ writes: [put(`k/${at}`)] }, [act(`${at}`)])),
  );
  assert.ok(outcomes.every(({ status }) => status === 'done'));
  assert.ok(server.revision - before <= 8, `${server.revision - before} transactions`);
  const first = chain.commit({ writes: [put('one')] }, [act('first')]);
  const second = chain.commit({ writes: [put('one')] }, [act('second')]);
  assert.deepEqual([(await first).status, (await second).status], ['done', 'conflict']);
  const { subjects, findings } = await read(store);
  assert.deepEqual([subjects.length, subjects.at(-1), findings], [501, 'first', []]);
});

test('a lost response is no failure, even if other writers continued the chain', async () => {
  const { store, server, open } = setUp();
  const chain = open();
  store.faults.lostAnswers = 1;
  assert.equal((await chain.commit({ writes: [put('a')] }, [act('a')])).status, 'done');
  // Change the written key before the response is checked.
  store.faults.lostAnswers = 1;
  const doubted = chain.commit({ writes: [put('b')] }, [act('b')]);
  const other = server.client('other');
  while (!(await other.get('b')).kv);
  await other.transact([], [{ type: 'put', key: 'b', value: 'changed' }]);
  assert.equal((await doubted).status, 'done');
  const { subjects, findings } = await read(store);
  assert.deepEqual([subjects, findings], [['a', 'b'], []]);
});

test('two processes with one key write one chain, and so does a restarted process', async () => {
  const { store, server, open } = setUp();
  const chains = [open(), open(server.client('other'))];
  for (let round = 0; round < 10; round++) {
    const outcomes = await Promise.all(
      chains.map((chain, at) => chain.commit({ writes: [put(`${at}/${round}`)] }, [act('x')])),
    );
    assert.deepEqual(new Set(outcomes.map(({ status }) => status)), new Set(['done']));
  }
  await open().commit({ writes: [] }, [act('again')]);
  const { subjects, findings } = await read(store);
  assert.deepEqual([subjects.length, findings], [21, []]);
});

test('an unreachable store fails the group; the next one succeeds', async () => {
  const { clock, store, open } = setUp();
  const chain = open();
  await chain.commit({ writes: [put('a')] }, [act('a')]);
  store.setPartition('refused');
  let status: string | undefined;
  void chain.commit({ writes: [put('b')] }, [act('b')]).then((outcome) => (status = outcome.status));
  await clock.until(() => status !== undefined, 60_000, 'the outcome');
  assert.equal(status, 'failed');
  store.setPartition('none');
  assert.equal((await chain.commit({ writes: [put('c')] }, [act('c')])).status, 'done');
  const { subjects, findings } = await read(store);
  assert.deepEqual([subjects, findings], [['a', 'c'], []]);
});

test('a removed, forged or rolled back head is reported, and no record is overwritten', async () => {
  const tampers = {
    removed: () => undefined,
    forged: (head: AuditHead) => JSON.stringify({ ...head, seq: '0000000001' }),
    broken: () => '{',
    'rolled back': (_: AuditHead, old: string) => old,
  };
  for (const [name, tamper] of Object.entries(tampers)) {
    for (const restarted of [false, true]) {
      const { store, open } = setUp();
      const chain = open();
      await chain.commit({ writes: [] }, [act('a')]);
      const { head: old } = await read(store);
      await chain.commit({ writes: [] }, [act('b')]);
      const { head } = await read(store);
      const headKey = keyOf('demo', 'audit-head', head.writer);
      const value = tamper(head, JSON.stringify(old));
      await store.transact(
        [],
        [value === undefined ? { type: 'delete', key: headKey } : { type: 'put', key: headKey, value }],
      );
      assert.equal(
        (await (restarted ? open() : chain).commit({ writes: [put('c')] }, [act('c')])).status,
        'done',
        name,
      );
      const { subjects, findings } = await read(store);
      assert.deepEqual(subjects, ['a', 'b', 'c'], name);
      assert.deepEqual(findings, [{ writer: head.writer, fault: 'restarted', seq: { first: 3, last: 3 } }], name);
    }
  }
});

test('records are removed by age, the oldest first', async () => {
  const { clock, store, open } = setUp();
  const chain = open();
  for (let at = 0; at < 70; at++) await chain.commit({ writes: [] }, [act(`old ${at}`)]);
  await clock.advance(200 * day);
  await chain.commit({ writes: [] }, [act('newer')]);
  await clock.advance(201 * day);
  for (let at = 0; at < 3; at++) await chain.commit({ writes: [] }, [act('new')]);
  await chain.close();
  const { head, subjects, findings } = await read(store);
  assert.deepEqual([head.first_seq, subjects, findings], ['0000000071', ['newer', 'new', 'new', 'new'], []]);
});

test('the key is created once, for its owner only', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'audit-'));
  try {
    const path = join(dir, 'state', 'audit.key');
    const keys = await Promise.all([auditKey(path), auditKey(path), auditKey(path)]);
    assert.ok(keys.every((key) => keys[0]?.equals(key)));
    assert.equal((await stat(path)).mode & 0o777, 0o600);
    assert.ok(!(await auditKey(undefined)).equals(await auditKey(undefined)));
  } finally {
    await rm(dir, { recursive: true });
  }
});
