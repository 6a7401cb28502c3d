// photoncloud-ctl network peer add: in a mesh that was turned on later, and how it keeps the only copy of a key.
import assert from 'node:assert/strict';
import { mkdtemp, readFile, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { keyOf } from '#model/core/keys.ts';
import { formatVersion } from '#model/store/format.ts';
import { ctl, testContext } from '#cli/testing/context.ts';
import { readRecords } from '#ops/store/read.ts';
import { putAs } from '#ops/testing/context.ts';

/** Returns the context of a cluster with one machine, after `network enable`. */
async function oneServer(format = formatVersion): Promise<ReturnType<typeof testContext>> {
  const context = testContext();
  const meta = { cluster_id: 'demo', environment: 'prod', created_at: '2026-01-01T00:00:00Z' };
  await putAs(context, keyOf('demo', 'cluster'), { ...meta, format, container_network: 'wireguard' });
  await putAs(context, keyOf('demo', 'node', 'a'), { node_id: 'a', ip: '192.0.2.1', roles: ['ingress'] });
  const peer = { address: '10.212.0.1', type: 'node', name: 'a', endpoint: '192.0.2.1' };
  await putAs(context, keyOf('demo', 'peer', peer.address), { ...peer, public_key: `${'a'.repeat(42)}A=` });
  const lists = { master_key_ids: [], endpoints: [], node_addresses: [], ca_ids: [] };
  const controller = { controller_id: 'c', api: ['https://192.0.2.1:8443'], version: '1', ...lists };
  await putAs(context, keyOf('demo', 'controller', 'c'), controller);
  return context;
}

test("a device dials the node's own address, and finds the dashboard and the routes in the mesh", async () => {
  const context = await oneServer();
  assert.equal(await ctl(context, 'network', 'peer', 'add', 'laptop'), 0);
  assert.match(context.printed.out, /^Endpoint = 192\.0\.2\.1:51830$/m);
  assert.match(context.printed.err, /dashboard +https:\/\/10\.212\.0\.1:8443\n.*resolve to 10\.212\.0\.1\n/);
});

test('until the upgrade from format 3 is finished, no device is added', async () => {
  await assert.rejects(ctl(await oneServer(3), 'network', 'peer', 'add', 'laptop'), {
    code: 'unsupported',
    next: /cluster upgrade --finish/,
  });
});

test('the list marks a device whose node has left the mesh', async () => {
  const context = await oneServer();
  await ctl(context, 'network', 'peer', 'add', 'laptop');
  const phone = { address: '10.212.0.9', type: 'device', name: 'phone', public_key: `${'p'.repeat(42)}A=` };
  await putAs(context, keyOf('demo', 'peer', phone.address), phone);

  await ctl(context, 'network', 'peer', 'list');
  assert.deepEqual(context.printed.out.match(/\w+(?=[ -]+no longer works)/g), ['phone']);
});

test('if --out names a directory, no device is added', async () => {
  const context = await oneServer();
  for (const out of ['missing/', 'missing/.', 'missing/..'])
    await assert.rejects(ctl(context, 'network', 'peer', 'add', 'laptop', '--out', out), { code: 'invalid_argument' });
  assert.equal((await readRecords(context, 'peer')).length, 1);
});

test('with a device, the range of the mesh cannot change', async () => {
  const context = await oneServer();
  await ctl(context, 'network', 'peer', 'add', 'laptop');
  await assert.rejects(ctl(context, 'network', 'enable', '--wireguard-range', '10.99.0.0/24'), {
    code: 'invalid_argument',
    message: /the device laptop has its address in 10\.212\.0\.0\/16/,
  });
});

test('a repeated command keeps the saved key, adds no device, and says how to get a new key', async (t) => {
  const dir = await mkdtemp(join(tmpdir(), 'peer-'));
  t.after(() => rm(dir, { recursive: true }));
  const context = await oneServer();
  const file = join(dir, 'photoncloud.conf');
  const add = (name: string, out: string) => ctl(context, 'network', 'peer', 'add', name, '--out', out);

  assert.equal(await add('laptop', file), 0);
  const saved = await readFile(file, 'utf8');
  assert.match(saved, /^PrivateKey = /m);
  assert.equal((await stat(file)).mode & 0o777, 0o600);
  assert.doesNotMatch(context.printed.out + context.printed.err, /PrivateKey/);

  for (const name of ['laptop', 'phone']) await assert.rejects(add(name, file), /the file exists already/);
  assert.equal(await readFile(file, 'utf8'), saved);
  assert.equal(await add('phone', `${file}.phone`), 0);

  await assert.rejects(add('laptop', `${file}.new`), { next: /For a new key, .*network peer delete laptop/ });
  await assert.rejects(stat(`${file}.new`), { code: 'ENOENT' });
});
