// Tests what photoncloud-ctl does with the format version of a cluster and of an export.
import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { startChainfire } from '#chainfire/testing/subjects.ts';
import { keyOf } from '#model/core/keys.ts';
import { openEtcd } from '#store/etcd/client.ts';
import { runHere } from './testing/run.ts';

const metaKey = keyOf('demo', 'cluster');
const web = { name: 'web', protocol: 'http', ports: { http: 80 }, run: { image: 'x' } };
const unsupported = [
  { age: 'an older', format: 2, advice: /no migration from that format, so save the data/ },
  { age: 'a newer', format: 99, advice: /upgrade this program/i },
];
const refusalFor = (format: number): RegExp =>
  new RegExp(`the cluster has format ${format}, but this program supports only formats 3 and 4`);

/** An empty store, and ctl for the cluster `demo` in it. */
async function emptyStore(t: TestContext) {
  const dir = mkdtempSync(join(tmpdir(), 'photoncloud-format-'));
  const server = await startChainfire();
  const store = openEtcd({ endpoints: [server.url] });
  t.after(async () => {
    await store.close();
    await server.stop();
    rmSync(dir, { recursive: true });
  });
  const ctl = async (
    args: string[],
    input?: object,
    env: Record<string, string> = {},
  ): Promise<{ code: number; text: string }> => {
    const options = { env: { HOME: dir, ...env }, ...(input && { input: JSON.stringify(input) }) };
    const { printed, ended } = runHere(['--endpoints', server.url, '--cluster', 'demo', ...args], options);
    return { code: await ended, text: printed.out + printed.err };
  };
  return {
    dir,
    url: server.url,
    ctl,
    revision: async () => (await store.get(metaKey)).revision,
    meta: async () => JSON.parse((await store.get(metaKey)).kv?.value ?? '{}') as Record<string, unknown>,
    putMeta: (meta: object) => store.transact([], [{ type: 'put', key: metaKey, value: JSON.stringify(meta) }]),
  };
}

async function withCluster(t: TestContext): ReturnType<typeof emptyStore> {
  const store = await emptyStore(t);
  assert.equal(
    (await store.ctl(['cluster', 'init', '--environment', 'test', '--ca-dir', join(store.dir, 'ca')])).code,
    0,
  );
  assert.equal((await store.ctl(['apply', 'service'], web)).code, 0);
  return store;
}

test('init records the format, and apply, edit and put neither remove nor raise it', async (t) => {
  const { ctl, meta } = await withCluster(t);
  const document = { kind: 'ClusterMeta', cluster_id: 'demo', environment: 'dev' };
  assert.equal((await meta())['format'], 4);
  assert.equal((await ctl(['apply', '-f', '-'], document)).code, 0);
  assert.match(
    (await ctl(['apply', '-f', '-'], { ...document, format: 5 })).text,
    /\$\.format is ignored: only an upgrade changes it/,
  );
  const refusal = /\$\.format changes only with an upgrade; expected format: 4/;
  for (const script of ['/format/s/4/5/', '/format/d'])
    assert.match((await ctl(['edit', 'cluster'], undefined, { EDITOR: `sed -i '${script}'` })).text, refusal);
  assert.match((await ctl(['apply', 'cluster', '--force'], { ...(await meta()), format: 5 })).text, refusal);
  assert.equal((await ctl(['edit', 'cluster'], undefined, { EDITOR: "sed -i '/^environment/s/dev/stg/'" })).code, 0);
  const { environment, format } = await meta();
  assert.deepEqual([environment, format], ['stg', 4]);
});

for (const { advice, age, format } of unsupported)
  for (const [name, more] of Object.entries({ valid: {}, invalid: { environment: 'invented later' } }))
    test(`with ${age} format in a meta record that is ${name} here, ctl writes nothing, and status, why and doctor say so`, async (t) => {
      const { ctl, meta, putMeta, revision } = await withCluster(t);
      const current = await meta();
      await putMeta({ ...current, ...more, format });
      const before = await revision();
      const writes: [string[], object?][] = [
        [['apply', '-f', '-'], { kind: 'Service', ...web, replicas: 3 }],
        [['delete', 'service', 'web']],
        [['volume', 'delete', 'data', '--yes']],
        [['put', 'cluster', '--force'], current],
      ];
      for (const [args, input] of writes) {
        const { code, text } = await ctl(args, input);
        assert.match(text, refusalFor(format));
        assert.match(text, advice);
        assert.equal(code, 1, text);
      }
      for (const args of [['status'], ['why', 'web'], ['doctor', 'store']]) {
        const { text } = await ctl(args);
        assert.match(text, refusalFor(format));
        assert.match(text, advice);
        assert.doesNotMatch(text, /edit cluster/, 'the record needs no repair');
      }
      assert.equal(await revision(), before);
      await putMeta(current);
      assert.equal((await ctl(['delete', 'service', 'web'])).code, 0);
    });

for (const { advice, age, format } of unsupported)
  test(`an export or a cluster of ${age} format is neither imported, copied nor overwritten`, async (t) => {
    const source = await withCluster(t);
    const target = await emptyStore(t);
    const empty = await target.revision();
    const [file, directory, ofOther] = ['all.jsonl', 'all/', 'other.jsonl'].map((name) => join(source.dir, name)) as [
      string,
      string,
      string,
    ];
    for (const path of [file, directory]) await source.ctl(['cluster', 'store', 'export', path]);
    await source.putMeta({ ...(await source.meta()), format });
    assert.match((await source.ctl(['cluster', 'store', 'import', file, '--force'])).text, refusalFor(format));
    assert.match((await source.ctl(['cluster', 'store', 'copy', '--to', target.url])).text, refusalFor(format));
    assert.equal((await source.ctl(['cluster', 'store', 'export', ofOther])).code, 0, 'a backup is always possible');
    assert.match((await target.ctl(['cluster', 'store', 'import', ofOther])).text, refusalFor(format));
    for (const head of [file, join(directory, '%export')])
      writeFileSync(head, readFileSync(head, 'utf8').replace(/("photoncloud_export": ?)4/, `$1${format}`));
    for (const path of [file, directory])
      assert.match(
        (await target.ctl(['cluster', 'store', 'import', path])).text,
        new RegExp(`the export has format ${format}, but .*${advice.source}`, 'i'),
      );
    assert.equal(await target.revision(), empty);
  });

test('a cluster whose meta record a user wrote without a format is accepted, and its export too', async (t) => {
  const source = await emptyStore(t);
  const target = await emptyStore(t);
  await source.putMeta({ cluster_id: 'demo', environment: 'test', created_at: '2026-01-01T00:00:00Z' });
  assert.equal((await source.ctl(['apply', 'service'], web)).code, 0);
  assert.match((await source.ctl(['status'])).text, /format 3$/m);
  const file = join(source.dir, 'all.jsonl');
  await source.ctl(['cluster', 'store', 'export', file]);
  assert.equal((await target.ctl(['cluster', 'store', 'import', file])).code, 0);
});
