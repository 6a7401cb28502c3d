import assert from 'node:assert/strict';
import { test } from 'node:test';
import { activityKinds } from '#model/activities/activity.ts';
import { asPhotonError, exitCodes } from '#model/core/errors.ts';
import { keyOf } from '#model/core/keys.ts';
import { dayMs, timestamp } from '#model/core/time.ts';
import { readValid } from '#ops/store/change.ts';
import { putAs, settle } from '#ops/testing/context.ts';
import { commandTexts } from '#cli/help/index.ts';
import { ctl, type TestContext, testContext } from '#cli/testing/context.ts';

/** A cluster with one record of each kind, as release 2.0.0 writes them. */
async function start() {
  const context = testContext();
  const since = timestamp(context.clock.now());
  const put = (kind: Parameters<typeof keyOf>[1], ids: string[], record: object) =>
    putAs(context, keyOf('demo', kind, ...ids), record);
  const move = { service: 'notes', move_id: 'notes-1', slot: 0, from: 'n1', to: 'n2', trigger: 'operator' };
  const old = { stack: 'blog', node_id: 'n1', project: 'blog', containers: [], services: {}, timeout_s: 300, since };
  const steps = ['n1', 'n2'].map((id) => ({ node_id: id, boot_id: 'boot', down: [], stops_store: false }));
  const records = {
    move: (fields: object) => put('move', ['notes', 'notes-1'], { ...move, created_at: since, ...fields }),
    rebalance: (fields: object, state?: string) =>
      put('rebalance', [], {
        requested_at: since,
        steps: [{ service: 'web', slot: 1, from: 'n1', to: 'n2', state }],
        ...fields,
      }),
    reboot: (fields: object) => put('reboot', [], { steps, timeout_s: 60, done: 0, since, ...fields }),
    change: (fields: object) =>
      put('database-change', ['main'], {
        service: 'main',
        request_id: 'abcdef',
        upgrade: { image: 'postgres:18' },
        since,
        ...fields,
      }),
    takeover: (fields: object) => put('takeover', ['blog'], { ...old, ...fields }),
    backup: (fields: object) =>
      put('backup-request', ['notes', 'r1'], {
        service: 'notes',
        request_id: 'r1',
        task: 'backup',
        created_at: since,
        ...fields,
      }),
  };
  await put('cluster', [], { cluster_id: 'demo', environment: 'dev', created_at: since });
  await put('service', ['main'], {
    name: 'main',
    protocol: 'tcp',
    ports: { tcp: 5432 },
    run: { image: 'postgres:17' },
  });
  await put('volume', ['notes', '0'], {
    service: 'notes',
    slot: '0',
    node_id: 'n1',
    sources: ['notes_data'],
    created_at: since,
  });
  return { context, records, since };
}

const run = (context: TestContext, line: string) => settle(context, ctl(context, ...line.split(' ')));

test('each way in which a record spells its end has one outcome, and follow exits with 0 only after a success', async () => {
  const { context, records, since } = await start();
  const { backup, change, move, rebalance, reboot, takeover } = records;
  const ended = { ended_at: since };
  const cases = [
    ['move', () => move({ phase: 'done', ...ended }), 'succeeded'],
    ['move', () => move({ phase: 'failed', ...ended }), 'failed'],
    ['move', () => move({ phase: 'cancelled', ...ended }), 'cancelled'],
    ['rebalance', () => rebalance({}, 'done'), 'succeeded'],
    ['rebalance', () => rebalance({}, 'skipped'), 'failed'],
    ['rebalance', () => rebalance({ cancelled: true }, 'skipped'), 'cancelled'],
    ['reboot', () => reboot({ outcome: 'done', done: 2 }), 'succeeded'],
    ['reboot', () => reboot({ outcome: 'failed', done: 1, cancelled: true }), 'failed'],
    ['reboot', () => reboot({ outcome: 'cancelled', cancelled: true }), 'cancelled'],
    ['database-change', () => change({ outcome: 'done' }), 'succeeded'],
    ['database-change', () => change({ outcome: 'failed', problem: 'full', cancelled: true }), 'failed'],
    ['takeover', () => takeover({ phase: 'running' }), 'succeeded'],
    ['takeover', () => takeover({ phase: 'returned', problem: 'not ready' }), 'rolled_back'],
    ['takeover', () => takeover({ phase: 'returned', problem: 'not ready', return_problem: 'gone' }), 'failed'],
    ['hand-back', () => takeover({ phase: 'returned' }), 'succeeded'],
    ['hand-back', () => takeover({ phase: 'returned', return_problem: 'gone' }), 'failed'],
    ['backup-request', () => backup({ results: [{ snapshot: '4bba301e' }], ...ended }), 'succeeded'],
    ['backup-request', () => backup({ results: [{ problem: 'full' }], ...ended }), 'failed'],
  ] as const;
  for (const [kind, write, state] of cases) {
    await write();
    const [activity] = await context.ops.listActivities({ kind });
    const code = await run(context, `activity follow ${kind}`);
    assert.deepEqual([kind, activity?.state, code], [kind, state, state === 'succeeded' ? 0 : 1]);
  }
});

test('the list has what is under way, and what has ended within a day', async () => {
  const { context, records } = await start();
  await records.move({ phase: 'stopping' });
  await records.reboot({ outcome: 'done', done: 2 });
  await run(context, 'activity list');
  assert.match(context.printed.out, /^move\/notes\/notes-1 +running +0s +notes\/0 moves to n2/m);
  assert.match(context.printed.out, /^reboot\/\w{8} +succeeded +0s +n1: rebooted; n2: rebooted$/m);

  await context.clock.advance(dayMs);
  assert.deepEqual(
    (await context.ops.listActivities({})).map(({ kind }) => kind),
    ['move'],
  );
  assert.equal(await run(context, 'activity follow reboot'), exitCodes.done);
  await assert.rejects(run(context, 'activity follow os-update'), { code: 'not_found' });
});

test('follow waits for a request that is under way, although an earlier one has succeeded since it was made', async () => {
  const { context, records, since } = await start();
  const queued = { service: 'notes', request_id: 'r2', task: 'backup', created_at: since };
  const putQueued = (fields: object) =>
    putAs(context, keyOf('demo', 'backup-request', 'notes', 'r2'), { ...queued, ...fields });
  await putQueued({});
  await context.clock.advance(1000);
  const ended = { ended_at: timestamp(context.clock.now()) };
  await records.backup({ results: [{ snapshot: '4bba301e' }], ...ended });

  context.clock.after(1000, () => void putQueued({ results: [{ problem: 'full' }], ...ended }));
  assert.equal(await run(context, 'activity follow backup-request'), exitCodes.failed);
});

test('a stack selects the activities of its services, and follow fails if that of any service has failed', async () => {
  const { context, since } = await start();
  const saved = { snapshot: '4bba301e' };
  const ended = { created_at: since, ended_at: since };
  for (const [service, result] of Object.entries({
    'shop-web': { problem: 'full' },
    'shop-db': saved,
    'blog-db': saved,
  })) {
    const [stack] = service.split('-');
    const record = { name: service, stack, protocol: 'tcp', ports: { tcp: 5432 }, run: { image: 'app:1' } };
    const request = { service, request_id: 'r1', task: 'backup', results: [result], ...ended };
    const move = {
      service,
      move_id: 'm1',
      slot: 0,
      from: 'n1',
      to: 'n2',
      trigger: 'operator',
      phase: 'done',
      ...ended,
    };
    await putAs(context, keyOf('demo', 'service', service), record);
    await putAs(context, keyOf('demo', 'backup-request', service, 'r1'), request);
    await putAs(context, keyOf('demo', 'move', service, 'm1'), move);
  }

  const listed = await context.ops.listActivities({ kind: 'backup-request', name: 'shop' });
  assert.deepEqual(
    listed.map(({ name }) => name),
    ['shop-db/r1', 'shop-web/r1'],
  );
  for (const id of ['backup-request shop', 'backup stack/shop'])
    assert.equal(await run(context, `activity follow ${id}`), exitCodes.failed, id);
  for (const id of ['backup blog', 'move shop']) assert.equal(await run(context, `activity follow ${id}`), 0, id);
});

test('a restore and a deployment are no kinds, and the error names their commands', async () => {
  const { context } = await start();
  await assert.rejects(run(context, 'activity follow restore notes'), { next: /activity follow move notes/ });
  for (const verb of ['follow', 'cancel'])
    await assert.rejects(run(context, `activity ${verb} deployment shop`), {
      next: /rollout status shop --wait.*rollout undo shop/,
    });
});

test('the help of cancel lists exactly the kinds that can be cancelled', async () => {
  const { context } = await start();
  const listed = commandTexts['activity cancel']?.args?.['kind']?.split(/[,;] /);
  for (const kind of activityKinds) {
    const isRefused = await context.ops.cancelActivity({ kind }).then(
      () => false,
      (thrown: unknown) => asPhotonError(thrown).code === 'unsupported',
    );
    assert.equal(listed?.includes(kind), !isRefused, kind);
  }
});

test('a deletion of backups without a name does not count as succeeded', async () => {
  const { context } = await start();
  await assert.rejects(context.ops.followActivity({ kind: 'backup-deletion' }).next(), { code: 'invalid_argument' });
});

test('a copy that is done has nothing to cancel', async () => {
  const { context, records, since } = await start();
  await records.move({ copy_as: 'notes_copy', phase: 'done', ended_at: since });
  assert.deepEqual(await context.ops.cancelActivity({ kind: 'move', name: 'notes/notes-1' }), { changed: false });
});

test('each machine of a reboot has the whole timeout, and without a controller the wait times out', async () => {
  const { context, records } = await start();
  await records.reboot({});
  const following = ctl(context, 'activity', 'follow', 'reboot');
  while (!context.printed.out.includes('n2')) await context.clock.advance(1);
  await context.clock.advance(50_000);
  await records.reboot({ done: 1, message: 'rebooting' });
  await context.clock.advance(50_000);
  assert.equal(context.printed.err, '');
  await context.clock.advance(20_000);
  assert.equal(await settle(context, following), exitCodes.timedOut);
  assert.match(context.printed.out, /n1 +rebooted\nn2 +rebooting\n$/);
});

test('a wait fails if another request replaces its activity, and the old id cancels nothing', async () => {
  const { context, records } = await start();
  await records.change({});
  context.clock.after(1000, () => void records.change({ request_id: 'fedcba', outcome: 'done' }));
  assert.equal(await run(context, 'activity follow database-change main'), exitCodes.failed);
  await assert.rejects(run(context, 'activity cancel database-change/main/abcdef'), { code: 'not_found' });
});

test('cancel marks the record of each kind once, and refuses a takeover that has succeeded', async () => {
  const { context, records } = await start();
  await Promise.all([records.move({}), records.rebalance({}), records.reboot({}), records.change({})]);
  await records.takeover({ phase: 'starting' });
  for (const id of ['move notes_data', 'rebalance', 'reboot', 'database-change main', 'takeover/blog']) {
    context.printed.out = '';
    await run(context, `activity cancel ${id}`);
    await run(context, `activity cancel ${id}`);
    assert.match(context.printed.out, /^cancelled: .*\nthere is nothing to cancel\n$/, id);
  }
  const states = (await context.ops.listActivities({})).map(({ kind, state }) => `${kind} ${state}`);
  assert.deepEqual(states.sort(), [
    'database-change cancelling',
    'hand-back running',
    'move cancelling',
    'rebalance cancelling',
    'reboot cancelling',
  ]);

  await records.takeover({ phase: 'running' });
  await assert.rejects(run(context, 'activity cancel takeover blog'), { code: 'unsupported' });
  assert.equal((await readValid(context, 'takeover', ['blog'])).record.phase, 'running');
});
