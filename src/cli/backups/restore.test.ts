import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keyOf } from '#model/core/keys.ts';
import { readValid } from '#ops/store/change.ts';
import { MemoryAgents } from '#ops/testing/agents.ts';
import { putAs, settle } from '#ops/testing/context.ts';
import { putUpdatedService, restoreReaches } from '#ops/testing/restores.ts';
import { ctl, testContext } from '#cli/testing/context.ts';

test('backup restore waits for its move, and its exit code says how that has ended', async () => {
  for (const flags of [[], ['--to-revision=1', '--allow-host-access']])
    for (const [phase, code] of [
      ['done', 0],
      ['failed', 1],
    ] as const) {
      const context = testContext();
      await putUpdatedService(context, { privileged: true });
      const running = ctl(context, 'backup', 'restore', 'notes', '--yes', ...flags);
      await restoreReaches(context, phase);
      assert.equal(await settle(context, running), code);
      assert.equal(context.printed.out.includes('notes has rolled back to revision 1'), code === 0 && flags.length > 0);
    }
});

test('a restore starts nothing if its revision has no HTTP port for a domain of the service', async () => {
  const context = testContext();
  await putUpdatedService(context);
  const { record } = await readValid(context, 'service', ['notes']);
  const published = {
    protocol: 'http',
    ports: { http: 80 },
    extra_ports: [{ port: 9443, protocol: 'http' }],
    routes: [{ host: 'a.example', port: 9443 }],
  };
  await putAs(context, keyOf('demo', 'service', 'notes'), { ...record, ...published });

  const restoring = ctl(context, 'backup', 'restore', 'notes', '--to-revision=1');
  await assert.rejects(restoring, { code: 'invalid_record', next: /domain delete notes a\.example/ });
});

test('without a terminal or --yes, a restore that replaces data starts nothing', async () => {
  const context = testContext();
  await putUpdatedService(context);
  const before = await context.store.list('');
  for (const flags of [[], ['--to-revision=1'], ['--machine-is-off']])
    await assert.rejects(ctl(context, 'backup', 'restore', 'notes', ...flags), { code: 'unconfirmed', next: /--yes/ });
  assert.deepEqual(await context.store.list(''), before);
});

test('a dump that lacks a database replaces data only by its ID, and the command says how to get the rest', async () => {
  const context = testContext();
  await putUpdatedService(context);
  const before = '2026-12-01T00:00:00Z';
  const after = '2026-12-02T00:00:00Z';
  await putAs(context, keyOf('demo', 'backup', 'notes', '0'), {
    service: 'notes',
    slot: '0',
    node_id: 'home',
    sources: ['notes'],
    repository: 'demo-5f0c1a2e/_/notes/0',
    created_at: before,
    snapshots: [
      { id: 'a40aee08', target: 'far', at: after, content: 'dump', lacks: '0123456789abcdef' },
      { id: 'fa17ed00', target: 'far', at: before, content: 'dump', failed_at: after },
      { id: '19a60755', target: 'far', at: before, content: 'dump' },
    ],
  });
  await assert.rejects(ctl(context, 'backup', 'restore', 'notes', '--yes', '--detach'), {
    message: /its newest backup lacks a database/,
    next: /without it, add the ID a40aee08 .* all databases as of 2026-12-01T00:00:00Z, add 19a60755/,
  });
  for (const choice of ['a40aee08', `--at=${after}`])
    await assert.rejects(ctl(context, 'backup', 'restore', 'notes', choice), { message: /which lacks a database/ });

  const running = ctl(context, 'backup', 'restore', 'notes', 'a40aee08', '--yes');
  await restoreReaches(context, 'done', 'the database shop is left out');
  assert.equal(await settle(context, running), 1);
  assert.match(context.printed.out + context.printed.err, /to fix it: .* backup list notes\/0/);
});

test('at a terminal, a restore asks once, even if time passes, and then names the previous data', async () => {
  const bare = testContext();
  await putUpdatedService(bare);
  const volumes = ['notes.outdated-20261101', 'notes.outdated-20261201', 'other.outdated-20261202'].map((name) => ({
    source: `${name}T000000000Z`,
    mark: 'outdated' as const,
    is_own: true,
  }));
  const questions: string[] = [];
  const ask = async (question: string): Promise<string> => {
    questions.push(question);
    await bare.clock.advance(1000);
    return questions.length === 1 ? 'y' : 'n';
  };
  const context = {
    ...bare,
    terminal: { ...bare.terminal, ask },
    openAgents: new MemoryAgents({ home: { volumes } }).openAgents,
  };
  assert.equal(await ctl(context, 'backup', 'restore', 'notes', '--at=2h', '--detach'), 0);
  assert.match(
    questions.join(),
    /^this replaces notes of notes\/0 with its newest backup up to .*--as NAME\nContinue\? \[y\/N\] $/,
  );
  const running = ctl(context, 'backup', 'restore', 'notes', `--at=${/up to (\S+Z)/.exec(questions.join())?.[1]}`);
  await context.clock.until(() => context.printed.out.includes('already restoring'), 60_000, 'the second command');
  await restoreReaches(context, 'done');
  assert.equal(await settle(context, running), 0);
  assert.match(
    context.printed.out,
    /kept in:\n {2}notes\.outdated-20261101\w+ on home \(an earlier copy\)\n {2}notes\.outdated-20261201\w+ on home\nTo read it, .* volume copy /,
  );
});

test('a restore into a new volume does not ask, and says how to read its files, and the rows of a database', async () => {
  for (const image of ['notes:2', 'postgres:17']) {
    const context = testContext();
    await putUpdatedService(context);
    const run = { image, volumes: [{ source: 'notes', target: '/data' }] };
    await putAs(context, keyOf('demo', 'service', 'notes'), { name: 'notes', ports: {}, protocol: 'tcp', run });
    const running = ctl(context, 'backup', 'restore', 'notes', '--as=old');
    await restoreReaches(context, 'done');
    assert.equal(await settle(context, running), 0);
    assert.match(context.printed.out, /restoring old of notes\/0 on home\n.*explain restore-files\n/s);
    assert.equal(context.printed.out.includes('explain restore-rows'), image === 'postgres:17');
  }
});

test('if the agent does not respond after a restore, the command says that the previous data is unknown', async () => {
  const context = { ...testContext(), openAgents: new MemoryAgents().openAgents };
  await putUpdatedService(context);
  const running = ctl(context, 'backup', 'restore', 'notes', '--yes');
  await restoreReaches(context, 'done');
  assert.equal(await settle(context, running), 0);
  assert.match(context.printed.err, /^could not ask home for previous data: no response\. .* volume list$/m);
});

test('after a restore of the cluster, backup list says that it may be incomplete, until a node has listed the target', async () => {
  const context = testContext();
  await putUpdatedService(context);
  const before = '2026-12-01T00:00:00Z';
  const after = '2026-12-03T00:00:00Z';
  const restore = { backup_at: before, restored_at: '2026-12-02T00:00:00Z', confirmed: true };
  await putAs(context, keyOf('demo', 'cluster'), {
    cluster_id: 'demo',
    environment: 'dev',
    created_at: before,
    restore,
  });
  await assert.rejects(ctl(context, 'backup', 'list', 'notes'), {
    code: 'not_found',
    message: /the target may have some/,
  });
  const slot = {
    service: 'notes',
    slot: '0',
    node_id: 'home',
    sources: ['notes'],
    repository: 'demo-5f0c1a2e/_/notes/0',
  };
  for (const at of [after, before]) {
    const snapshots = [{ id: '4bba301e', target: 'far', at }];
    await putAs(context, keyOf('demo', 'backup', 'notes', '0'), {
      ...slot,
      created_at: before,
      saved_at: at,
      snapshots,
    });
    assert.equal(await ctl(context, 'backup', 'list', 'notes'), 0);
    assert.equal(
      /^notes\/0: the target far may have newer backups than these/m.test(context.printed.err),
      at === before,
    );
  }

  const later = { id: 'f0f0f0f0', at: '2026-12-01T12:00:00Z', content: 'files' };
  await putAs(context, keyOf('demo', 'backup', 'notes', '0'), {
    ...slot,
    created_at: before,
    saved_at: before,
    snapshots: [{ id: '4bba301e', target: 'far', at: before }],
    previous_repository: 'demo-00000000/_/notes/0',
    later_snapshots: [{ target: 'far', found_at: after, snapshots: [later] }],
  });
  context.printed.err = '';
  assert.equal(await ctl(context, 'backup', 'list', 'notes'), 0);
  assert.match(context.printed.out, /^f0f0f0f0 .* 2026-12-01T12:00:00Z \(unconfirmed\)/m);
  assert.doesNotMatch(context.printed.err, /may have newer/);
  await assert.rejects(ctl(context, 'backup', 'restore', 'notes'), /from 2026-12-01T12:00:00Z, unconfirmed/);

  const storage = { type: 'directory', location: '/other' };
  await putAs(context, keyOf('demo', 'backup-target', 'other'), { name: 'other', storage, created_at: before });
  assert.equal(await ctl(context, 'backup', 'list', 'notes'), 0);
  assert.match(context.printed.err, /the target other may have newer/);
});
