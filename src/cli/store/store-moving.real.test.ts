// Tests the transfer of all keys from etcd to Chainfire and back: by copy, by file and by directory.
import assert from 'node:assert/strict';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { type RunningEtcd, startEtcd } from '#testing/etcd.ts';
import { type ClientFiles, StoreCertificates } from '#testing/store-certificates.ts';
import { Client } from '#chainfire/testing/client.ts';
import { type RunningServer, startChainfire, subjects } from '#chainfire/testing/subjects.ts';
import * as wire from '#chainfire/wire/etcd.ts';
import type { Store } from '#platform/ports.ts';
import type { PhotonError } from '#model/core/errors.ts';
import { clientsOf } from '#plan/access/access-roles.ts';
import { StoreAccess } from '#store/etcd/access.ts';
import { openEtcd } from '#store/etcd/client.ts';
import { runHere, untilAnswered } from '#cli/testing/run.ts';

let dir: string;
let etcd: RunningServer;
let chainfire: RunningServer;

/** Records, text that is not a record, and bytes. */
const items: [key: string | Buffer, value: string | Buffer][] = [
  ['photoncloud/clusters/demo/services/web', '{"name":"web","replicas":2}'],
  ['photoncloud/clusters/demo/services/web.json', '{ "spaced": true }'],
  ['photoncloud/clusters/demo/services', 'no record'],
  ['other/€ and space', ''],
  [Buffer.from([1, 0, 0xff]), Buffer.from([0xff, 0, 0x80])],
  // Characters that some parsers treat as line ends, and keys with empty path segments.
  ['lines', '{"text":"one\u2028two\u2029three\\r"}'],
  ['line\u2028s', 'one\u2028two\r\nthree\n'],
  ...[
    '/',
    '/registry/x',
    'registry/x',
    'a',
    'a/',
    'a/b',
    'a//b',
    'a/./b',
    'a/../b',
    '..',
    '%',
    '%25',
    '%export',
    '%long/a',
    'a.raw/b',
  ].map((key): [string, string] => [key, `of ${key}`]),
  [`long/${'x'.repeat(300)}/part`, '{}'],
  [`long/${'€/'.repeat(200)}`, 'path'],
  ...Array.from({ length: 1200 }, (_, at): [string, string] => [`many/${String(at).padStart(5, '0')}`, `${at}`]),
];

async function inside(server: RunningServer): Promise<Map<string, string>> {
  const client = new Client(server.url);
  const all = { key: Buffer.from([0]), range_end: Buffer.from([0]) };
  const { kvs } = await client.call('KV/Range', wire.RangeRequest, wire.RangeResponse, all);
  client.close();
  return new Map(
    kvs
      .map((bytes) => wire.KeyValue.decode(bytes))
      .map(({ key, value }) => [key.toString('latin1'), value.toString('latin1')]),
  );
}

async function ctl(server: RunningServer, ...args: string[]): Promise<{ code: number; out: string; err: string }> {
  const env = { HOME: dir, PHOTONCLOUD_ENDPOINTS: server.url };
  const { printed, ended } = runHere(args, { env });
  return { code: await ended, ...printed };
}

async function done(server: RunningServer, ...args: string[]): Promise<string> {
  const { code, out, err } = await ctl(server, ...args);
  assert.equal(code, 0, `${args.join(' ')}: ${err}${out}`);
  return out;
}

before(async () => {
  dir = mkdtempSync(join(tmpdir(), 'photoncloud-moving-'));
  [etcd, chainfire] = await Promise.all([subjects.etcd(), subjects.chainfire()]);
  const client = new Client(etcd.url);
  for (const [key, value] of items) {
    await client.call('KV/Put', wire.PutRequest, wire.PutResponse, {
      key: Buffer.from(key),
      value: Buffer.from(value),
    });
  }
  const { ID } = await client.call('Lease/LeaseGrant', wire.LeaseGrantRequest, wire.LeaseGrantResponse, { TTL: 600 });
  await client.call('KV/Put', wire.PutRequest, wire.PutResponse, { key: Buffer.from('leader'), lease: ID });
  client.close();
});

after(async () => {
  try {
    await Promise.all([etcd?.stop(), chainfire?.stop()]);
  } finally {
    rmSync(dir, { recursive: true });
  }
});

test('a store is copied into an empty one, and into a used one only with --force', async () => {
  const output = await done(etcd, 'store', 'copy', '--to', chainfire.url);
  assert.match(output, /^\d+ keys copied .*\n1 key with a lease left out: .* past events are lost\n$/);
  assert.equal(parseInt(output), items.length);
  const expected = await inside(etcd);
  expected.delete('leader');
  assert.deepEqual(await inside(chainfire), expected);
  assert.match(
    (await ctl(etcd, 'cluster', 'store', 'copy', '--to', etcd.url, '--force')).err,
    /the source and the target are the same store/,
  );
  const again = await ctl(etcd, 'cluster', 'store', 'copy', '--to', chainfire.url);
  assert.deepEqual([again.code, /the store is not empty/.test(again.err)], [4, true]);
  await done(etcd, 'store', 'copy', '--to', chainfire.url, '--force');
  assert.deepEqual(await inside(chainfire), expected);
});

test('an export is restored from a file, and from a directory that users can read', async () => {
  const file = join(dir, 'all.jsonl');
  const directory = join(dir, 'all/');
  assert.match(
    await done(chainfire, 'cluster', 'store', 'export', file),
    /^\d+ keys written to .*all\.jsonl as of revision \d+, sha256 /,
  );
  await done(chainfire, 'cluster', 'store', 'export', directory);
  const record = readFileSync(join(directory, 'photoncloud/clusters/demo/services/web.json'), 'utf8');
  assert.equal(record, '{\n  "name": "web",\n  "replicas": 2\n}\n');
  const expected = await inside(chainfire);
  for (const path of [file, directory]) {
    const other = await startChainfire();
    await done(other, 'cluster', 'store', 'import', path);
    assert.deepEqual(await inside(other), expected, path);
    await other.stop();
  }
});

test('a truncated or changed export is refused, and nothing is written', async (t) => {
  const file = join(dir, 'damaged.jsonl');
  await done(chainfire, 'cluster', 'store', 'export', file);
  const text = readFileSync(file, 'utf8');
  const other = await startChainfire();
  t.after(() => other.stop());
  const changes = [
    text.replace('"many/00007","value":"7"', '"many/00007","value":"8"'),
    text.replace('"value":"7"', '"value":7'),
  ];
  for (const damaged of [text.slice(0, -200), ...changes, 'hello\n', '']) {
    writeFileSync(file, damaged);
    const { code, err } = await ctl(other, 'cluster', 'store', 'import', file);
    assert.notEqual(code, 0);
    assert.match(err, /^photoncloud-ctl: .*damaged\.jsonl: /);
  }
  const missing = await ctl(other, 'cluster', 'store', 'import', join(dir, 'missing.jsonl'));
  assert.deepEqual([missing.code, /missing\.jsonl: could not use this file/.test(missing.err)], [2, true], missing.err);
  assert.equal((await inside(other)).size, 0);
});

test('an empty store can be restored; an incomplete export directory is refused', async (t) => {
  const empty = await startChainfire();
  t.after(() => empty.stop());
  const directory = join(dir, 'empty/');
  await done(empty, 'cluster', 'store', 'export', directory);
  await done(empty, 'cluster', 'store', 'import', directory);
  rmSync(join(directory, '%export'));
  const { code, err } = await ctl(empty, 'cluster', 'store', 'import', directory);
  assert.deepEqual([code, /the export is incomplete or invalid/.test(err)], [2, true], err);
});

test("an export that can't be written names the path, and creates no unrequested directory", async () => {
  writeFileSync(join(dir, 'file'), '');
  const paths = [
    '/proc/x.jsonl',
    join(dir, 'file/x.jsonl'),
    join(dir, 'missing/x.jsonl'),
    join(dir, 'missing/x/'),
    join(dir, 'x'.repeat(300)),
  ];
  for (const path of paths) {
    const { code, err } = await ctl(chainfire, 'cluster', 'store', 'export', path);
    assert.equal(code, 2, `${path}: ${err}`);
    assert.ok(err.includes(`${path}: could not use this file`), err);
  }
  assert.equal(existsSync(join(dir, 'missing')), false);
});

test('after an import or copy the epoch of every cluster is raised, and records keep their order of age', async (t) => {
  const [source, ...targets] = await Promise.all(Array.from({ length: 4 }, () => startChainfire()));
  assert.ok(source);
  t.after(() => Promise.all([source, ...targets].map((server) => server.stop())));
  const client = new Client(source.url);
  const put = (key: string, record: object): Promise<unknown> =>
    client.call('KV/Put', wire.PutRequest, wire.PutResponse, {
      key: Buffer.from(key),
      value: Buffer.from(JSON.stringify(record)),
    });
  const clusters = ['one', 'two'].map((id) => `photoncloud/clusters/${id}/`);
  for (const prefix of clusters)
    for (const path of ['meta', 'services/b', 'services/a', 'jobs/b/run'])
      await put(prefix + path, { epoch: 4, text: path });
  client.close();
  const paths = [join(dir, 'clusters.jsonl'), join(dir, 'clusters/')];
  for (const path of paths) await done(source, 'cluster', 'store', 'export', path);
  const [copied, ...imported] = targets;
  assert.match(
    await done(source, 'cluster', 'store', 'copy', '--to', copied?.url ?? ''),
    /\ncluster one: its epoch is raised.*\ncluster two: its epoch/,
  );
  for (const [at, path] of paths.entries()) await done(imported[at] ?? source, 'store', 'import', path);
  for (const target of targets) {
    const other = new Client(target.url);
    const found = async (key: string): Promise<{ epoch: number; created: number }> => {
      const { kvs } = await other.call('KV/Range', wire.RangeRequest, wire.RangeResponse, { key: Buffer.from(key) });
      const { value, create_revision } = wire.KeyValue.decode(kvs[0] ?? Buffer.alloc(0));
      return { epoch: (JSON.parse(value.toString()) as { epoch: number }).epoch, created: create_revision };
    };
    for (const prefix of clusters) {
      const [meta, b, a, run] = await Promise.all(
        ['meta', 'services/b', 'services/a', 'jobs/b/run'].map((path) => found(prefix + path)),
      );
      assert.ok(meta && a && b && run);
      assert.ok(meta.epoch > 4 && a.epoch === 4, 'the epoch');
      assert.ok(b.created < a.created && a.created < run.created && run.created < meta.created, 'the age');
    }
    other.close();
  }
});

test('an imported or copied store keeps the permissions of its users: read-only users stay read-only', async (t) => {
  const certificates = new StoreCertificates('demo');
  const [source, imported, copied] = await Promise.all([1, 2, 3].map(() => startEtcd({ tls: certificates.tls() })));
  assert.ok(source && imported && copied);
  const root = certificates.write('root', { kind: 'controller' });
  const reader = certificates.write('reader', { kind: 'operator', name: 'colleague' });
  const access = new StoreAccess('demo', { endpoints: source.endpoints, ...root });
  t.after(async () => {
    access.close();
    await Promise.all([source, imported, copied].map((server) => server.stop()));
    certificates.close();
  });
  const key = 'photoncloud/clusters/demo/services/web';
  const put = (store: Store): Promise<unknown> => store.transact([], [{ type: 'put', key, value: '{}' }]);
  const tryAs = async (server: RunningEtcd, files: ClientFiles): Promise<string[]> => {
    const store = openEtcd({ endpoints: server.endpoints, ...files });
    const outcome = (call: Promise<unknown>): Promise<string> =>
      call.then(
        () => 'done',
        (thrown: PhotonError) => thrown.code,
      );
    const outcomes = [await outcome(store.get(key)), await outcome(put(store))];
    await store.close();
    return outcomes;
  };
  const secured = async (server: RunningEtcd, ...args: string[]): Promise<string> => {
    const files = ['--ca-file', root.caFile, '--cert-file', root.certFile, '--key-file', root.keyFile];
    const { printed, ended } = runHere([...args, ...files], {
      env: { HOME: dir, PHOTONCLOUD_ENDPOINTS: server.endpoints.join() },
    });
    assert.equal(await ended, 0, printed.err);
    return printed.out;
  };
  assert.deepEqual(await tryAs(source, root), ['done', 'done']);
  await access.apply(await access.plan(clientsOf([{ kind: 'node', name: 'a' }])));
  await access.apply([
    { step: 'add_role', role: 'readers' },
    { step: 'grant_right', role: 'readers', prefix: 'photoncloud/clusters/demo/', write: false },
    { step: 'add_user', user: 'operator-colleague@demo' },
    { step: 'grant_role', user: 'operator-colleague@demo', role: 'readers' },
  ]);
  await access.turnOn();
  const before = await access.save();
  const paths = [join(dir, 'secured.jsonl'), join(dir, 'secured/')];
  for (const path of paths)
    assert.match(
      await secured(source, 'cluster', 'store', 'export', path),
      /\nusers and their rights are included, passwords are not\n/,
    );
  const restored = /\nusers and their rights are restored, and authentication is on\n/;
  assert.match(await secured(imported, 'cluster', 'store', 'import', paths[0] ?? ''), restored);
  assert.match(await secured(imported, 'cluster', 'store', 'import', paths[1] ?? '', '--force'), restored);
  assert.match(await secured(source, 'cluster', 'store', 'copy', '--to', copied.endpoints.join()), restored);
  for (const server of [source, imported, copied]) {
    assert.deepEqual(await tryAs(server, reader), ['done', 'store_denied']);
    assert.deepEqual(await tryAs(server, root), ['done', 'done']);
    const there = new StoreAccess('demo', { endpoints: server.endpoints, ...root });
    assert.deepEqual(await there.save(), before);
    there.close();
  }
  const open = await startChainfire();
  t.after(() => open.stop());
  assert.match(
    await done(open, 'cluster', 'store', 'import', paths[0] ?? ''),
    /authentication is off, so every client has full access: run photoncloud-ctl cluster store secure/,
  );
});

test('the import of a backup over a newer store does not set back the audit chains', async (t) => {
  const server = await startChainfire();
  t.after(() => server.stop());
  const cluster = ['--cluster', 'demo'];
  const backup = join(dir, 'previous.jsonl');
  await done(server, ...cluster, 'init', '--environment', 'test', '--ca-dir', join(dir, 'ca'));
  const revoke = (digit: string): Promise<string> =>
    done(server, ...cluster, 'cluster', 'cert', 'revoke', '--fingerprint', digit.repeat(64), '--reason', 'stolen');
  await revoke('a');
  await done(server, 'cluster', 'store', 'export', backup);
  await revoke('b');
  await done(server, 'cluster', 'store', 'import', backup, '--force');
  await revoke('c');
  assert.match(
    await done(server, ...cluster, 'user', 'audit', 'verify'),
    /^[4-9] records in 1 chain: complete and unchanged\n$/,
  );
});

test('an unresponsive store is reported after the time of --timeout', async () => {
  const { code, err } = await untilAnswered(() =>
    ctl(chainfire, '--timeout', '1s', 'store', 'copy', '--to', 'http://127.0.0.1:1'),
  );
  assert.deepEqual(
    [code, /^photoncloud-ctl: http:\/\/127\.0\.0\.1:1: .*could not reach the store/.test(err)],
    [1, true],
    err,
  );
});

test('an invalid revision is refused', async () => {
  const { code, err } = await ctl(chainfire, 'cluster', 'store', 'compact', 'abc');
  assert.deepEqual([code, /'abc' is invalid .* Expected a revision/.test(err)], [2, true], err);
});

test('status, compact and defrag', async () => {
  for (const server of [etcd, chainfire]) {
    assert.match(
      await done(server, 'cluster', 'store', 'status'),
      /ENDPOINT +VERSION +SIZE +REVISION +ROLE +STATE\n.*leader +good/,
    );
    assert.match(await done(server, 'cluster', 'store', 'compact'), /^compacted up to revision \d+/);
    assert.match(await done(server, 'cluster', 'store', 'defrag'), / → /);
    assert.ok((await inside(server)).size >= items.length);
  }
  assert.ok(existsSync(dir));
});
