// Tests what apply, diff, delete and volume release report about data that remains on a node.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PhotonError } from '#model/core/errors.ts';
import { keyOf } from '#model/core/keys.ts';
import { volumeAt } from '#model/volumes/slot-volumes.ts';
import { ctl, ctlWith, type TestContext, testContext } from '#cli/testing/context.ts';
import { putAs } from '#ops/testing/context.ts';

const run = { image: 'db:1', volumes: [{ source: 'db-data', target: '/data' }] };
const service = { name: 'db', protocol: 'tcp', ports: { tcp: 5432 }, run };

async function cluster({ deployed = true } = {}): Promise<TestContext> {
  const context = testContext();
  const created_at = '2026-12-01T00:00:00Z';
  await putAs(context, keyOf('demo', 'cluster'), {
    cluster_id: 'demo',
    environment: 'dev',
    created_at,
    uid: 'uid00000',
  });
  await putAs(context, keyOf('demo', 'node', 'n1'), { node_id: 'n1', ip: '10.0.0.1', state: 'active' });
  if (deployed) await putAs(context, keyOf('demo', 'service', 'db'), service);
  await putAs(context, keyOf('demo', 'volume', 'db', '0'), {
    service: 'db',
    slot: '0',
    node_id: 'n1',
    sources: ['db-data'],
    created_at,
  });
  return context;
}

const input = (change: object) => ({ input: JSON.stringify({ kind: 'Service', ...service, ...change }) });
const diff = (context: TestContext, stdin: { input: string }): Promise<number> =>
  ctlWith(context, stdin, 'apply', '--diff', '-f', '-');

test('diff shows where data remains after a scale-down or a volume change, and when it is used again', async () => {
  const notesOn = async (change: object, options?: { deployed: boolean }): Promise<string> => {
    const context = await cluster(options);
    await diff(context, input(change));
    return context.printed.err;
  };
  assert.match(await notesOn({ replicas: 0 }), /\$\.replicas: the data of removed instances is kept .*: db\/0 on n1\n/);
  const other = { ...run, volumes: [{ source: 'db-data-2', target: '/data' }] };
  assert.match(
    await notesOn({ run: other }),
    /\$\.run\.volumes: the data in db-data is no longer used, but kept: db\/0 on n1\n/,
  );
  assert.match(
    await notesOn({}, { deployed: false }),
    /it gets its previous data: db\/0 on n1; to start without it, an operator deletes its volumes: see photoncloud-ctl volume list\n/,
  );
  assert.equal(await notesOn({ replicas: 2 }), '');
});

test('diff shows that a new mount hides the data in a volume of the image', async () => {
  const context = await cluster();
  const own = { image: 'db:1', image_volumes: 'db' };
  const sources = [volumeAt('db', '/data')];
  await putAs(context, keyOf('demo', 'service', 'db'), { ...service, run: own });
  const volume = { service: 'db', slot: '0', node_id: 'n1', sources, created_at: '2026-12-01T00:00:00Z' };
  await putAs(context, keyOf('demo', 'volume', 'db', '0'), volume);
  await diff(context, input({ run: { ...own, image: 'db:2' } }));
  assert.equal(context.printed.err, '');
  await diff(context, input({ run: { ...own, ...run } }));
  assert.match(context.printed.err, /the data in db\.at\.data_\w+ is no longer used, but kept: db\/0 on n1\n/);
});

test('diff shows an instance that would wait for data on a cordoned node', async () => {
  const context = await cluster({ deployed: false });
  await putAs(context, keyOf('demo', 'node', 'n1'), {
    node_id: 'n1',
    ip: '10.0.0.1',
    state: 'active',
    intent: 'cordoned',
  });
  await diff(context, input({}));
  assert.match(context.printed.out, /Blocked:\n.*services\/db: no_node: it waits for node n1, which has its data/);
});

test('delete and volume release show where the data remains', async () => {
  const context = await cluster();
  assert.equal(await ctl(context, 'delete', 'service', 'db'), 0);
  assert.match(
    context.printed.err,
    /^service\/db: its data is kept, and used if the service is applied again: db\/0 on n1; to start without it/,
  );
  context.printed.err = '';
  assert.equal(await ctl(context, 'volume', 'release', 'db/0'), 0);
  assert.match(
    context.printed.err,
    /^volume\/db\/0: the files in db-data stay on n1; the next instance may start elsewhere, without them\n$/,
  );
});

test('volume release shows that a volume which another service shares still binds the next instance', async () => {
  const context = await cluster();
  const shared = {
    service: 'backup',
    slot: '0',
    node_id: 'n1',
    sources: ['db-data'],
    created_at: '2026-12-01T00:00:00Z',
  };
  await putAs(context, keyOf('demo', 'volume', 'backup', '0'), shared);
  // Another replica binds nothing.
  await putAs(context, keyOf('demo', 'volume', 'db', '1'), { ...shared, service: 'db', slot: '1' });
  await ctl(context, 'volume', 'release', 'db/0');
  assert.match(context.printed.err, /still starts there, because backup\/0 has data in the same volume\n$/);
  await ctl(context, 'volume', 'release', 'db/1');
  await ctl(context, 'volume', 'release', 'backup/0');
  assert.match(context.printed.err, /the next instance may start elsewhere, without them\n$/);
});

test('delete volume is refused with both commands for volumes, also with --force', async () => {
  const context = await cluster();
  const before = context.memory.revision;
  for (const args of [
    ['volume', 'db/0'],
    ['volume/db/0', '--force'],
    ['volumes', 'db-data'],
  ])
    await assert.rejects(ctl(context, 'delete', ...args), (error: PhotonError) => {
      assert.match(error.explain(), /photoncloud-ctl volume release SERVICE\/SLOT.*photoncloud-ctl volume delete NAME/);
      return error.exitCode === 2;
    });
  await assert.rejects(ctl(context, 'volume', 'release', 'db/0', 'db/1'), { code: 'not_found' });
  assert.equal(context.memory.revision, before);
  await ctl(context, 'volume', 'release', 'db/0');
  assert.equal(context.printed.out, 'volume/db/0 released\n');
});

test('volume release of an unknown slot names the nearest one, or says that no slot has data', async () => {
  const context = await cluster();
  const releaseErrorText = (slot: string): Promise<string> =>
    ctl(context, 'volume', 'release', slot).then(String, (error: PhotonError) => error.explain());
  assert.match(await releaseErrorText('db/1'), /there is no volume\/db\/1 in cluster demo; did you mean db\/0\?$/);
  await ctl(context, 'volume', 'release', 'db/0');
  assert.match(
    await releaseErrorText('db/0'),
    /there is no volume\/db\/0 in cluster demo.*No slot in this cluster has data on a node yet/s,
  );
});

test('a node with data can be deleted only after its volumes are released', async () => {
  const context = await cluster();
  await assert.rejects(ctl(context, 'delete', 'node', 'n1'), /the node has the data of db\/0/);
  await ctl(context, 'volume', 'release', 'db/0');
  assert.equal(await ctl(context, 'delete', 'node', 'n1'), 0);
});

test('apply refuses two instances on one volume, and writes nothing', async () => {
  const context = await cluster();
  const before = context.memory.revision;
  const refused = ctlWith(context, input({ update: { order: 'start-first' } }), 'apply', '-f', '-');
  await assert.rejects(refused, (thrown) => {
    assert.ok(thrown instanceof PhotonError);
    assert.match(thrown.explain(), /\$\.update\.order must not be start-first with the writable volume db-data/);
    return thrown.exitCode === 2;
  });
  assert.equal(context.memory.revision, before);
});

test('diff shows that a new service shares its volume with another one', async () => {
  const context = await cluster();
  await diff(
    context,
    input({ name: 'backup', run: { ...run, volumes: [{ source: 'db-data', target: '/data', read_only: true }] } }),
  );
  assert.match(
    context.printed.err,
    /\$\.run\.volumes: db-data is also used by db: they share its data, on the same node; for data of its own/,
  );
  context.printed.err = '';
  await diff(context, input({ name: 'other', run: { ...run, volumes: [{ source: 'other-data', target: '/data' }] } }));
  assert.equal(context.printed.err, '');
});
