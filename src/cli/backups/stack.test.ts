import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { stackProject } from '#cli/testing/stack-project.ts';
import { expect, run } from '#cli/testing/users.ts';
import { keyOf } from '#model/core/keys.ts';
import { verifyStackBackup } from '#ops/backups/stacks.ts';
import { cancelActivity } from '#ops/activities/cancel.ts';
import { readSnapshot } from '#ops/store/snapshot.ts';
import { hasMixedData } from '#plan/volumes/mixed-data.ts';
import { restoreStack } from '#ops/stacks/restore.ts';
import { readRecord, readRecords } from '#ops/store/read.ts';
import { putAlive } from '#ops/testing/agents.ts';
import { collect, putAs, settle } from '#ops/testing/context.ts';

const at = '2025-01-01T00:00:00Z';

/** Deploys the stack `shop` with the services `shop` and `db` twice, with the backup 5f0c1a2e in between. */
async function start(t: TestContext, { isWhole = true, privileged = false } = {}) {
  const run = isWhole ? { run: 'shop/5f0c1a2e' } : {};
  const project = await stackProject(t);
  const { context } = project;
  const put = (kind: Parameters<typeof keyOf>[1], ids: string[], record: object) =>
    putAs(context, keyOf('demo', kind, ...ids), record);
  const deploy = (tag: number) => {
    const services = {
      shop: { image: `localhost/shop:${tag}`, volumes: ['shop:/data'], privileged },
      db: { image: 'localhost/store:1', volumes: ['db:/data'] },
    };
    const files = { 'compose.yaml': JSON.stringify({ services, volumes: { shop: null, db: null } }) };
    return project.deploy(files, '--allow-host-access');
  };
  await deploy(1);
  await deploy(2);

  await putAlive(context, 'a');
  await put('backup-target', ['far'], {
    name: 'far',
    storage: { type: 'directory', location: '/far' },
    created_at: at,
  });
  const parts = ['db', 'shop'].map((name) => ({ service: `shop-${name}`, slot: 0, sources: [`shop_${name}`] }));
  for (const [index, { service, sources }] of parts.entries()) {
    const slot = { service, slot: '0', node_id: 'a', sources, created_at: at };
    const snapshots = [
      { id: `0000000${index}`, target: 'far', at: at.replace('00:00Z', `${index * 18 + 10}:00Z`), ...run },
    ];
    await put('volume', [service, '0'], slot);
    await put('backup', [service, '0'], { ...slot, stack: 'shop', repository: `demo/shop/${service}/0`, snapshots });
  }
  const { uid } = (await readRecord(context, 'deployment', ['shop', '1'])) ?? assert.fail();
  const backup = { stack: 'shop', backup_id: '5f0c1a2e', trigger: 'user', created_at: at, ended_at: at, parts };
  if (isWhole) await put('stack-backup', ['shop', '5f0c1a2e'], { ...backup, deployment: 1, deployment_uid: uid });
  return { ...project, put };
}

test('the name of a stack means the stack, although it has a service of that name', async (t) => {
  const { context } = await start(t);
  const ctl = (line: string, code: number, pattern: RegExp) => expect(run(context, line.split(' ')), code, pattern);

  await ctl('backup list shop', 0, /^5f0c1a2e .* complete +2\/2 +no, within 18m/m);
  await ctl('backup restore shop', 2, /stops the stack shop.*not from one instant.*add --with-deployment/s);
  await ctl('backup restore shop 00000001', 2, /this replaces shop_shop of shop-shop\/0/);
  await ctl('backup restore shop 00000000', 2, /is for a single service.*shop-db/s);
  await ctl('backup restore shop-db --with-deployment', 2, /needs a stack/);
  assert.deepEqual(await readRecords(context, 'move'), []);
});

test('--path needs the name of a service only if several have that path, and takes no option of a whole restore', async (t) => {
  const { context } = await start(t);
  const ctl = (line: string, code: number, pattern: RegExp) => expect(run(context, line.split(' ')), code, pattern);

  await ctl('backup restore shop --path /data/a', 2, /shop-db\/0, shop-shop\/0 each have that path/);
  await ctl(
    'backup restore shop 00000001 --path /data/a',
    2,
    /restores \/data\/a of shop-shop\/0 from the backup 00000001/,
  );
  await ctl('backup restore shop /data/a --at 2h', 2, /is a path.*backup restore shop --path \/data\/a --at 2h/s);
  await ctl('backup restore shop-db --path /data/a --as old --yes', 1, /cannot be used with/);
  assert.deepEqual(await readRecords(context, 'move'), []);
  await ctl('backup restore shop-db --path /data/a --yes --detach', 0, /restoring \/data\/a of shop-db\/0 on a/);
});

test('the restore of a path does not pass for a requested restore of all data', async (t) => {
  const { context } = await start(t);
  const ctl = (line: string, code: number, pattern: RegExp) => expect(run(context, line.split(' ')), code, pattern);

  await ctl('backup restore shop-db --path /data/a --yes --detach', 0, /restoring/);
  await ctl('backup restore shop-db --yes --detach', 2, /of the same data is under way/);
});

test('a stack with only separate backups is restored from those, and the question says how far apart they are', async (t) => {
  const { context } = await start(t, { isWhole: false });
  await expect(run(context, ['backup', 'restore', 'shop']), 2, /separate backups of its services.*within 18m/s);
  await expect(run(context, ['backup', 'restore', 'shop', '--with-deployment', '--yes']), 2, /lacks the deployment/);
});

test('a stack rolls back only once all its data is replaced, and an interrupted restore is continued', async (t) => {
  const { context, put, record } = await start(t);
  const begin = () => {
    const interrupt = new AbortController();
    const input = { stack: 'shop', withDeployment: true, confirm: true };
    const ended = collect(restoreStack({ ...context, signal: interrupt.signal }, input));
    return () => {
      interrupt.abort();
      return settle(context, ended);
    };
  };
  const moves = () => readRecords(context, 'move');
  const switchMove = async (index: number): Promise<void> => {
    const move = (await moves())[index] ?? assert.fail();
    await put('move', [move.service, move.move_id], { ...move, phase: 'starting' });
  };

  const interruptFirst = begin();
  await context.clock.until(async () => (await moves()).length === 2, 60_000, 'the moves');
  await switchMove(0);
  await context.clock.advance(1000);
  assert.equal((await interruptFirst()).result.outcome, 'interrupted');
  assert.equal((await record())?.deployment, 2);

  const interruptSecond = begin();
  await switchMove(1);
  await context.clock.until(async () => (await record())?.deployment === 3, 60_000, 'the rollback');
  await interruptSecond();
  assert.equal((await readRecord(context, 'deployment', ['shop', '3']))?.origin.to, 1);
  assert.deepEqual(
    (await moves()).map(({ restore }) => restore?.held_deployment),
    [2, 2],
  );
});

/** Starts a restore, and lets its first move switch and its second one fail. */
async function failHalfway({ context, put }: Awaited<ReturnType<typeof start>>): Promise<void> {
  const restoring = collect(restoreStack(context, { stack: 'shop', withDeployment: true, confirm: true }));
  await context.clock.until(async () => (await readRecords(context, 'move')).length === 2, 60_000, 'the moves');
  const states = [{ phase: 'starting', switched_at: at }, { phase: 'failed' }];
  for (const [index, move] of (await readRecords(context, 'move')).entries()) {
    const restore = { ...move.restore, holds: true };
    await put('move', [move.service, move.move_id], { ...move, ...states[index], restore });
  }

  const { pending } = (await settle(context, restoring)).result;
  assert.match(pending?.advice ?? '', /backup restore shop 5f0c1a2e --with-deployment/);
}

test('a restore that has failed halfway is not continued with the rest of its moves', async (t) => {
  const project = await start(t);
  await failHalfway(project);
  const again = ['backup', 'restore', 'shop', '5f0c1a2e', '--with-deployment', '--yes'];
  await expect(run(project.context, again), 2, /another restore of it is under way/);
  assert.equal((await project.record())?.deployment, 2);
});

test('an operator who cancels a restore that has failed halfway releases the stack', async (t) => {
  const project = await start(t);
  await failHalfway(project);
  const failed = async () => (await readRecords(project.context, 'move')).find(({ phase }) => phase === 'failed');
  await expect(run(project.context, ['activity', 'cancel', 'move', `shop-shop/${(await failed())?.move_id}`]), 0);
  assert.deepEqual([(await failed())?.desired, (await failed())?.restore?.holds], ['cancelled', undefined]);
});

test('one cancellation releases a stack whose restore has failed halfway twice', async (t) => {
  const project = await start(t);
  await failHalfway(project);
  const moves = () => readRecords(project.context, 'move');
  for (const move of await moves()) {
    const id = `${move.move_id}2`;
    await project.put('move', [move.service, id], {
      ...move,
      move_id: id,
      restore: { ...move.restore, together: 'b' },
    });
  }

  const failed = async () => (await moves()).filter(({ phase }) => phase === 'failed');
  await expect(run(project.context, ['activity', 'cancel', 'move', `shop-shop/${(await failed())[1]?.move_id}`]), 0);
  assert.deepEqual(
    (await failed()).map(({ restore }) => restore?.holds),
    [undefined, undefined],
  );
});

test('--trust restores the stack, warns first, and continues no restore with other rights', async (t) => {
  const { context } = await start(t);
  await expect(
    run(context, ['backup', 'restore', 'shop', '--trust', 'app']),
    2,
    /stops the stack shop.*app can become/s,
  );

  const interrupt = new AbortController();
  const input = { stack: 'shop', confirm: true };
  const ended = collect(restoreStack({ ...context, signal: interrupt.signal }, { ...input, trust: ['app'] }));
  await context.clock.until(async () => (await readRecords(context, 'move')).length === 2, 60_000, 'the moves');
  interrupt.abort();
  await settle(context, ended);
  assert.deepEqual(
    (await readRecords(context, 'move')).map(({ restore }) => restore?.trusted_databases),
    [['app'], ['app']],
  );
  await assert.rejects(collect(restoreStack(context, input)), /another restore of it is under way/);
});

test('a restore with --trust that awaits only its rollback is continued without that option', async (t) => {
  const { context, put, record } = await start(t);
  const input = { stack: 'shop', withDeployment: true, confirm: true };
  const interruptAfter = async (trust: string[], isReached: () => Promise<boolean>): Promise<void> => {
    const interrupt = new AbortController();
    const ended = collect(restoreStack({ ...context, signal: interrupt.signal }, { ...input, trust }));
    await Promise.race([ended, context.clock.until(isReached, 60_000, 'the restore')]);
    interrupt.abort();
    await settle(context, ended);
  };

  await interruptAfter(['app'], async () => (await readRecords(context, 'move')).length === 2);
  for (const move of await readRecords(context, 'move'))
    await put('move', [move.service, move.move_id], { ...move, phase: 'starting' });
  await interruptAfter([], async () => (await record())?.deployment === 3);
  assert.equal((await record())?.deployment, 3);
});

test('no data is replaced if the rollback lacks its grant', async (t) => {
  const { context, record } = await start(t, { privileged: true });
  const restoring = collect(restoreStack(context, { stack: 'shop', withDeployment: true, confirm: true }));
  await assert.rejects(settle(context, restoring), /host access of shop-shop is not granted/);
  assert.deepEqual([await readRecords(context, 'move'), (await record())?.deployment], [[], 2]);
});

/** Returns a project in which `shop-db` has a later backup, from a run that is not complete. */
async function withLaterPart(t: TestContext) {
  const project = await start(t);
  const record = (await readRecord(project.context, 'backup', ['shop-db', '0'])) ?? assert.fail();
  const later = { id: '0000000a', target: 'far', at: at.replace('00:00Z', '50:00Z'), run: 'blog/aaaaaaaa' };
  await project.put('backup', ['shop-db', '0'], { ...record, snapshots: [later, ...record.snapshots] });
  return project;
}

test('the question names a part that has a newer backup than the complete one', async (t) => {
  const { context } = await withLaterPart(t);
  await expect(run(context, ['backup', 'restore', 'shop']), 2, /newer backup of only shop-db\/0/);
});

test('a stack with a single part gets its newest backup, whichever run has made it', async (t) => {
  const { context, put } = await withLaterPart(t);
  const service = (await readRecord(context, 'service', ['shop-shop'])) ?? assert.fail();
  await put('service', ['shop-shop'], { ...service, backup: { enabled: false } });
  const backup = (await readRecord(context, 'stack-backup', ['shop', '5f0c1a2e'])) ?? assert.fail();
  await put('stack-backup', ['shop', '5f0c1a2e'], { ...backup, parts: backup.parts?.slice(0, 1) });

  await expect(run(context, ['backup', 'restore', 'shop']), 2, /the backup 0000000a of shop-db\/0 from/);
  await expect(run(context, ['backup', 'restore', 'shop', '5f0c1a2e']), 2, /the backup 5f0c1a2e from/);
});

test("the verification of a stack's backup requests that of each part", async (t) => {
  const { context } = await start(t);
  await assert.rejects(verifyStackBackup(context, { stack: 'shop', backup: 'other' }), /no complete backup other/);
  await verifyStackBackup(context, { stack: 'shop' });
  const requests = await readRecords(context, 'backup-request');
  assert.deepEqual(
    requests.map(({ service, snapshot, task }) => `${task} ${service} ${snapshot}`),
    ['verify shop-db 00000000', 'verify shop-shop 00000001'],
  );
});

test('the part on a server that the caller cannot see is requested for a service of the stack', async (t) => {
  const { context, put } = await start(t);
  const backup = (await readRecord(context, 'stack-backup', ['shop', '5f0c1a2e'])) ?? assert.fail();
  const saved = { id: '0000000a', target: 'far', at };
  const part = { service: 'main', slot: 0, sources: ['main-data'], databases: ['shop'], saved };
  await put('stack-backup', ['shop', '5f0c1a2e'], { ...backup, parts: [part] });

  await verifyStackBackup(context, { stack: 'shop' });
  assert.partialDeepStrictEqual(await readRecords(context, 'backup-request'), [
    { service: 'shop-db', task: 'verify', server: 'main', slot: '0', snapshot: '0000000a' },
  ]);
});

test("the controller's retry keeps an operator from another restore only after its switch", async (t) => {
  const { context, put } = await start(t);
  const restore = { parts: [], stack: 'shop', together: 'second', retry: { of: 'first', number: 1 } };
  const slot = { service: 'shop-db', slot: 0, from: 'a', to: 'a' };
  const move = { ...slot, move_id: 'retry', trigger: 'operator', created_at: at, restore };

  await put('move', ['shop-db', 'retry'], { ...move, phase: 'copying' });
  await expect(run(context, ['backup', 'restore', 'shop']), 2, /stops the stack shop/);

  await put('move', ['shop-db', 'retry'], { ...move, phase: 'starting', switched_at: at });
  await assert.rejects(collect(restoreStack(context, { stack: 'shop' })), /another restore of it is under way/);
});

test('cancelling the failed restore of a slot accepts the mixed data, even after a retry', async (t) => {
  const { context, put } = await start(t);
  const slot = { service: 'shop-db', slot: 0, from: 'a', to: 'a' };
  const move = { ...slot, trigger: 'operator', created_at: at, phase: 'failed' };
  const restore = { parts: [], stack: 'shop', holds: true };
  const databases = [{ server: 'main', name: 'web', snapshot: '0000000a', at, request_id: 'abcdef' }];
  const first = { ...restore, together: 'first', databases };
  const retry = { ...restore, together: 'second', retry: { of: 'first', number: 1 } };
  await put('move', ['shop-db', 'first'], { ...move, move_id: 'first', restore: first });
  await put('move', ['shop-db', 'retry'], { ...move, move_id: 'retry', restore: retry });

  await cancelActivity(context, { kind: 'move', name: 'shop-db/0' });
  assert.equal(hasMixedData((await readSnapshot(context)).snapshot.tables, 'shop'), false);
});
