import assert from 'node:assert/strict';
import { test } from 'node:test';
import { GrantNeeded } from '#ops/write/grant-requests.ts';
import { cancelMove, listMoves } from './moves.ts';
import { drainNode } from '#ops/nodes/intent.ts';
import { collect, opContext, settle } from '#ops/testing/context.ts';
import { putUpdatedService, restoreReaches } from '#ops/testing/restores.ts';
import { readValid } from '#ops/store/change.ts';
import { restoreBackup, restoreRevision } from './restore.ts';

const input = { slots: 'notes', toRevision: '1', confirm: true };

test('a restore that fails leaves the revision as it is', async () => {
  const context = opContext();
  await putUpdatedService(context);
  const restoring = collect(restoreRevision(context, input));
  await restoreReaches(context, 'failed');
  assert.equal((await settle(context, restoring)).result.outcome, 'failed');
  assert.equal((await readValid(context, 'service', ['notes'])).record.run?.image, 'notes:2');
});

test('a restore that lacks some data returns to the revision, and then fails', async () => {
  const context = opContext();
  await putUpdatedService(context);
  const restoring = collect(restoreRevision(context, input));
  await restoreReaches(context, 'done', 'the database shop is left out');
  assert.equal((await settle(context, restoring)).result.outcome, 'failed');
  assert.equal((await readValid(context, 'service', ['notes'])).record.run?.image, 'notes:1');
});

test('a revision that needs a grant starts no restore until the operator has confirmed it', async () => {
  const context = opContext();
  await putUpdatedService(context, { privileged: true });
  const needed = await collect(restoreRevision(context, input)).catch((thrown: unknown) => thrown);
  assert.ok(needed instanceof GrantNeeded);
  assert.deepEqual(await listMoves(context), []);
  const restoring = collect(restoreRevision(context, { ...input, confirmed: needed.requests.map(({ id }) => id) }));
  await restoreReaches(context, 'done');
  assert.equal((await settle(context, restoring)).result.outcome, 'done');
  assert.deepEqual((await readValid(context, 'grant', ['notes'])).record.access, needed.requests[0]?.access);
});

test('a drain keeps the record of a cancelled restore', async () => {
  const context = opContext();
  await putUpdatedService(context);
  await restoreBackup(context, { slots: 'notes', confirm: true });
  await cancelMove(context, { name: 'notes/0' });
  await restoreReaches(context, 'cancelled');
  await drainNode(context, { node: 'home' });
  assert.deepEqual(
    (await listMoves(context)).map(({ from, phase }) => [from, phase]),
    [['home', 'cancelled']],
  );
});
