import assert from 'node:assert/strict';
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import type { AuditHead } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { generateKey, publicKeyInfo } from '#pki/x509/keys.ts';
import { chainWitnessedAct, writerIdOf } from '#plan/access/audit/chain.ts';
import { openAuditChain } from '#store/audit/chain.ts';
import { commitAudited } from '#ops/store/audited-commit.ts';
import { auditKeyFile, openOperatorChain } from '#cli/core/audit-key.ts';
import { ctl, type TestContext, testContext } from '#cli/testing/context.ts';
import { putAs } from '#ops/testing/context.ts';
import { type AuditFilter, listAudit } from '#ops/access/audit.ts';

const none = { writes: [] };

/** Alternating acts of an operator and a controller. */
async function filled(options: Parameters<typeof testContext>[0] = {}) {
  const context = testContext(options);
  const { store, clock } = context;
  const key = generateKey().privateKey;
  const controller = openAuditChain({ store, clusterId: 'demo', clock, name: 'controller c', key });
  const joined = (node: string) =>
    ({
      actor: 'token/abc',
      action: 'node_joined',
      subject: `spiffe://photoncloud/demo/node/${node}`,
      result: 'done',
    }) as const;
  await commitAudited(context, none, [{ action: 'token_created', subject: 'token/abc' }]);
  await clock.advance(60_000);
  await controller.commit(none, [joined('node-1')]);
  await clock.advance(60_000);
  await commitAudited(context, none, [{ action: 'token_revoked', subject: 'token/abc' }]);
  await clock.advance(60_000);
  await controller.commit(none, [joined('node-10')]);
  return { context, controller, writer: writerIdOf(publicKeyInfo(key)) };
}

async function listed(context: TestContext, filter: AuditFilter): Promise<string[]> {
  return ((await listAudit(context, filter)) as { action: string; subject: string }[]).map(
    ({ action, subject }) => `${action} ${subject.split('/').at(-1)}`,
  );
}

test('the records of all chains are listed by time, and can be filtered', async () => {
  const { context, controller } = await filled();
  const [head] = (await context.store.list(prefixOf('demo', 'audit-head'))).kvs;
  await controller.commit(none, [chainWitnessedAct('controller c', JSON.parse(head?.value ?? '') as AuditHead)]);
  const all = ['token_created abc', 'node_joined node-1', 'token_revoked abc', 'node_joined node-10'];
  assert.deepEqual(await listed(context, {}), all);
  assert.deepEqual(await listed(context, { limit: 2 }), all.slice(2));
  assert.deepEqual(await listed(context, { since: '90s' }), all.slice(2));
  assert.deepEqual(await listed(context, { since: '2026-12-01T00:03:00Z' }), all.slice(3));
  assert.deepEqual(await listed(context, { since: '2026-12-01' }), all);
  await assert.rejects(listAudit(context, { since: 'yesterday' }), /"yesterday" is neither a time nor a duration/);
  await assert.rejects(listAudit(context, { limit: 0 }), { code: 'invalid_argument' });
  context.printed.err = '';
  assert.equal(await ctl(context, 'user', 'audit', 'list', '--action', 'node_join'), 0);
  assert.match(context.printed.err, /^none of 5 records matches the filters\n$/);
  assert.equal((await listed(context, { action: 'chain_witnessed' })).length, 1);
  assert.deepEqual(await listed(context, { subject: 'node-1' }), [all[1]]);
  assert.deepEqual(await listed(context, { actor: 'anna@ops-1' }), [all[0], all[2]]);
  assert.deepEqual(await listed(context, { action: 'node_joined', actor: 'token/abc' }), [all[1], all[3]]);
});

test('verify reports intact chains, or each faulty record with exit code 1', async () => {
  const { context, controller, writer } = await filled();
  const { printed, store } = context;
  assert.equal(await ctl(context, 'user', 'audit', 'verify'), 0);
  assert.match(printed.out, /^4 records in 2 chains: complete and unchanged\n$/);
  const [own] = (await store.list(prefixOf('demo', 'audit-head'))).kvs.flatMap((kv) => {
    const head = JSON.parse(kv.value) as AuditHead;
    return head.writer === writer ? [] : [head];
  });
  assert.ok(own);
  await controller.commit(none, [chainWitnessedAct('controller c', own)]);
  const first = keyOf('demo', 'audit-record', writer, '0000000001');
  const { kv } = await store.get(first);
  await putAs(context, first, kv?.value.replace('node-1', 'node-2'));
  assert.equal(await ctl(context, 'user', 'audit', 'verify'), 1);
  assert.match(
    printed.out,
    new RegExp(`\n${writer}/0000000001 +controller c +changed +the record was changed after it was written\n$`),
  );
  // Deletes a whole chain with its head: the other chain still has a record of it.
  for (const seq of ['0000000001', '0000000002'])
    await store.transact([], [{ type: 'delete', key: keyOf('demo', 'audit-record', own.writer, seq) }]);
  await store.transact([], [{ type: 'delete', key: keyOf('demo', 'audit-head', own.writer) }]);
  printed.out = '';
  assert.equal(await ctl(context, 'user', 'audit', 'verify', '-o', 'json'), 1);
  const { findings } = JSON.parse(printed.out) as { findings: Record<string, unknown>[] };
  assert.deepEqual(
    findings
      .filter((finding) => finding['writer'] === own.writer)
      .map(({ fault, first, last }) => [fault, first, last]),
    [
      ['head_missing', undefined, undefined],
      ['cut_off', 1, 2],
    ],
  );
});

test("an operator's first action creates the key; if the key can't be saved, the action is still recorded", async () => {
  const dir = await mkdtemp(join(tmpdir(), 'audit-'));
  try {
    const context = testContext();
    const { store, clock } = context;
    const warned: string[] = [];
    const open = (file: string) =>
      openOperatorChain({ store, clusterId: 'demo', clock, name: 'ctl' }, file, (text) => void warned.push(text));
    const file = auditKeyFile({ HOME: dir }, 'demo');
    const idle = open(file);
    await idle.close();
    assert.deepEqual(await readdir(dir), []);
    for (const path of [file, file, join(file, 'no-directory')]) {
      const audit = open(path);
      await commitAudited({ ...context, audit }, none, [{ action: 'token_created', subject: 'token/abc' }]);
      await audit.close();
    }
    assert.equal(warned.length, 1);
    assert.equal((await store.list(prefixOf('demo', 'audit-head'))).kvs.length, 2);
    assert.equal(await ctl(context, 'user', 'audit', 'verify'), 0);
  } finally {
    await rm(dir, { recursive: true });
  }
});

test('a command whose clock is years ahead deletes no audit record', async () => {
  const { store } = testContext();
  const dir = await mkdtemp(join(tmpdir(), 'audit-'));
  try {
    for (const year of [2026, 2030]) {
      const options = { store, clusterId: 'demo', clock: new SimulatedClock(Date.UTC(year, 0, 1)), name: 'ctl' };
      const chain = openOperatorChain(options, join(dir, 'audit.key'), assert.fail);
      await chain.commit(none, [{ actor: 'root', action: 'token_created', subject: 'token/abc', result: 'done' }]);
      await chain.close();
    }
    assert.equal((await store.list(prefixOf('demo', 'audit-record'))).kvs.length, 2);
  } finally {
    await rm(dir, { recursive: true });
  }
});
