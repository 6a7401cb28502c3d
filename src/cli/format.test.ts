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
const tooNew = /the cluster has format 99, but this program supports only format 2/;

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
  const ctl = async (args: string[], input?: object, env: Record<string, string> = {}): Promise<{ code: number; text: string }> => {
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
  assert.equal((await store.ctl(['init', '--environment', 'test', '--ca-dir', join(store.dir, 'ca')])).code, 0);
  assert.equal((await store.ctl(['put', 'service'], web)).code, 0);
  return store;
}

test('init records the format, and apply, edit and put neither remove nor raise it', async (t) => {
  const { ctl, meta } = await withCluster(t);
  const document = { kind: 'ClusterMeta', cluster_id: 'demo', environment: 'dev' };
  assert.equal((await meta())['format'], 2);
  assert.equal((await ctl(['apply', '-f', '-'], document)).code, 0);
  assert.match((await ctl(['apply', '-f', '-'], { ...document, format: 3 })).text, /\$\.format is ignored: only an upgrade changes it/);
  const refusal = /\$\.format changes only with an upgrade; expected format: 2/;
  for (const script of ['/format/s/2/3/', '/format/d'])
    assert.match((await ctl(['edit', 'cluster'], undefined, { EDITOR: `sed -i '${script}'` })).text, refusal);
  assert.match((await ctl(['put', 'cluster', '--force'], { ...(await meta()), format: 3 })).text, refusal);
  assert.equal((await ctl(['edit', 'cluster'], undefined, { EDITOR: "sed -i '/^environment/s/dev/stg/'" })).code, 0);
  const { environment, format } = await meta();
  assert.deepEqual([environment, format], ['stg', 2]);
});

for (const [name, more] of Object.entries({ valid: {}, invalid: { environment: 'invented later' } }))
  test(`with a newer format in a meta record that is ${name} here, ctl writes nothing, and status, why and doctor say so`, async (t) => {
    const { ctl, meta, putMeta, revision } = await withCluster(t);
    const current = await meta();
    await putMeta({ ...current, ...more, format: 99 });
    const before = await revision();
    const writes: [string[], object?][] = [
      [['apply', '-f', '-'], { kind: 'Service', ...web, replicas: 3 }],
      [['delete', 'service', 'web']],
      [['volume', 'delete', 'data', '--force']],
      [['put', 'cluster', '--force'], current],
    ];
    for (const [args, input] of writes) {
      const { code, text } = await ctl(args, input);
      assert.match(text, tooNew);
      assert.match(text, /Upgrade this program/);
      assert.equal(code, 1, text);
    }
    for (const args of [['status'], ['why', 'web'], ['doctor', 'store']]) {
      const { text } = await ctl(args);
      assert.match(text, tooNew);
      assert.match(text, /upgrade this program/);
      assert.doesNotMatch(text, /edit cluster/, 'the record needs no repair');
    }
    assert.equal(await revision(), before);
    await putMeta(current);
    assert.equal((await ctl(['delete', 'service', 'web'])).code, 0);
  });

test('an export or a cluster of a newer format is neither imported, copied nor overwritten', async (t) => {
  const [source, target] = [await withCluster(t), await emptyStore(t)];
  const empty = await target.revision();
  const [file, directory, ofNewer] = ['all.jsonl', 'all/', 'newer.jsonl'].map((name) => join(source.dir, name)) as [string, string, string];
  for (const path of [file, directory]) await source.ctl(['store', 'export', path]);
  await source.putMeta({ ...(await source.meta()), format: 99 });
  assert.match((await source.ctl(['store', 'import', file, '--force'])).text, tooNew);
  assert.match((await source.ctl(['store', 'copy', '--to', target.url])).text, tooNew);
  assert.equal((await source.ctl(['store', 'export', ofNewer])).code, 0, 'a backup is always possible');
  assert.match((await target.ctl(['store', 'import', ofNewer])).text, tooNew);
  for (const head of [file, join(directory, '%export')])
    writeFileSync(head, readFileSync(head, 'utf8').replace(/("photoncloud_export": ?)2/, '$199'));
  for (const path of [file, directory])
    assert.match((await target.ctl(['store', 'import', path])).text, /the export has format 99, but .* Upgrade this program/);
  assert.equal(await target.revision(), empty);
});
