// Tests cert init and cert rotate-ca with a simulated store and a real directory.
import assert from 'node:assert/strict';
import { chown, mkdir, mkdtemp, readdir, readFile, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import type { AuditRecord, CertificateAuthorities } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import type { AnyRecord, Kind } from '#model/core/kinds.ts';
import { isRotating, nextCa, signingCa } from '#plan/certificates/ca-record.ts';
import { createAuthorities, listGenerations, loadAuthorities, saveAuthorities } from '#pki/ca/authority.ts';
import { MasterKeyFiles } from '#pki/ca/master-keys.ts';
import { putWithLease } from '#store/testing/helpers.ts';
import { ctl, testContext } from '#cli/testing/context.ts';
import { putAs } from '#ops/testing/context.ts';
import { initCa, rotateCa } from './ca.ts';
import { init } from '#cli/install/init.ts';

const dirs: string[] = [];
after(() => Promise.all(dirs.map((dir) => rm(dir, { recursive: true, force: true }))));

async function bed() {
  const dir = await mkdtemp(join(tmpdir(), 'photoncloud-ctl-ca-'));
  dirs.push(dir);
  const context = testContext();
  const { store, clusterId } = context;
  const key = (kind: Kind, ...ids: string[]): string => keyOf(clusterId, kind, ...ids);
  return {
    context,
    dir,
    caDir: join(dir, 'ca'),
    record: async () => JSON.parse((await store.get(key('ca'))).kv?.value ?? 'null') as CertificateAuthorities,
    put: (kind: Kind, record: AnyRecord, ...ids: string[]) => putAs(context, key(kind, ...ids), record),
    acts: async () =>
      (await store.list(prefixOf(clusterId, 'audit-record'))).kvs.map(({ value }) => {
        const { action, actor, subject } = JSON.parse(value) as AuditRecord;
        return `${actor} ${action} ${subject}`;
      }),
    /** The output since the last call. */
    printed: () => {
      const { out, err } = context.printed;
      Object.assign(context.printed, { out: '', err: '' });
      return out + err;
    },
  };
}

test('cert init creates the CA once, saves the root key where requested, and records the CA and the operator', async () => {
  const { context, dir, caDir, record, acts, printed } = await bed();
  const rootOut = join(dir, 'root.key');
  await initCa(context, { caDir, rootOut, passphrase: 'correct horse' });
  const signing = signingCa(await record());
  const [caId = ''] = await listGenerations(caDir);
  assert.equal(signing?.ca_id, caId);
  const words = `CA +${caDir}/${caId}\\n +root +sha256:[0-9a-f]{64}\\n +key of the root ${rootOut}: move it .*\\ncluster demo itself does not exist yet: .*\\n$`;
  assert.match(printed(), new RegExp(words));
  assert.equal((await stat(rootOut)).mode & 0o777, 0o600);
  assert.match(await readFile(rootOut, 'utf8'), /ENCRYPTED/);
  assert.deepEqual((await readdir(join(caDir, caId))).sort(), ['issuing.crt', 'issuing.key', 'root.crt']);
  assert.deepEqual(await acts(), [
    'anna@ops-1 record_created master-keys',
    `anna@ops-1 ca_created ca/${signing?.root_id}`,
    `anna@ops-1 ca_created ca/${caId}`,
  ]);
  for (const { value } of (await context.store.list('')).kvs) assert.doesNotMatch(value, /BEGIN|PRIVATE/);
  await assert.rejects(initCa(context, { caDir: join(dir, 'other') }), { code: 'already_exists', exitCode: 4 });
  assert.equal(await init(context, { caDir: join(dir, 'other'), environment: 'dev', out: dir, insecure: false }), 0);
  assert.deepEqual(await readdir(dir), ['ca', 'root.key'], 'the cluster has its CA');
});

test('the first CA gets a master key with its passphrase and its owner; no later CA gets another', async () => {
  const { context, dir, caDir } = await bed();
  await mkdir(caDir);
  if (process.getuid?.() === 0) await chown(caDir, 1234, 1234);
  await initCa(context, { caDir, passphrase: 'correct horse' });
  const { current } = JSON.parse((await context.store.get(keyOf('demo', 'master-keys'))).kv?.value ?? '') as {
    current: string;
  };
  assert.equal((await new MasterKeyFiles(caDir, 'correct horse').read(current)).id, current);
  await assert.rejects(new MasterKeyFiles(caDir).read(current), /needs another passphrase/);
  assert.equal((await stat(join(caDir, `master-${current}.key`))).uid, (await stat(caDir)).uid);
  await context.clock.advance(1000);
  await rotateCa(context, { caDir: join(dir, 'next') });
  await context.store.transact([], [{ type: 'delete', key: keyOf('demo', 'ca') }]);
  await initCa(context, { caDir: join(dir, 'again') });
  for (const name of ['next', 'again']) assert.deepEqual(await new MasterKeyFiles(join(dir, name)).ids(), []);
});

test('by default, the key of the root is next to the CA directory, which controllers copy', async () => {
  const { context, dir, caDir } = await bed();
  await initCa(context, { caDir });
  const [caId = ''] = await listGenerations(caDir);
  assert.deepEqual((await readdir(join(caDir, caId))).sort(), ['issuing.crt', 'issuing.key', 'root.crt']);
  const [key = ''] = (await readdir(dir)).filter((name) => /^root-[0-9a-f]{16}\.key$/.test(name));
  assert.equal((await stat(join(dir, key))).mode & 0o777, 0o600);
});

test('the CA of an interrupted run is reused; a CA that the store refuses is removed', async () => {
  const { context, dir, caDir, record, printed } = await bed();
  const left = createAuthorities({ clusterId: 'demo', now: context.clock.now() });
  await saveAuthorities(caDir, left);
  await initCa(context, { caDir });
  assert.match(printed(), /existed already/);
  assert.equal(signingCa(await record())?.ca_id, left.issuing.caId);
  await context.clock.advance(1000);
  const one = join(dir, 'one');
  const other = join(dir, 'two');
  const both = await Promise.allSettled([
    rotateCa(context, { caDir: one }),
    rotateCa(context, { caDir: other, rootOut: join(dir, 'k') }),
  ]);
  const lost = both.findIndex(({ status }) => status === 'rejected');
  assert.equal(both.filter(({ status }) => status === 'fulfilled').length, 1, JSON.stringify(both));
  assert.equal((both[lost] as PromiseRejectedResult).reason.exitCode, 4);
  assert.deepEqual(await listGenerations([one, other][lost] ?? ''), []);
  const foreign = createAuthorities({ clusterId: 'foreign', now: context.clock.now() });
  const theirs = join(dir, 'theirs');
  await saveAuthorities(theirs, foreign);
  await assert.rejects(init(testContext(), { caDir: theirs, environment: 'dev', out: dir, insecure: false }), {
    code: 'already_exists',
    where: theirs,
  });
});

test('rotate-ca publishes the next CA beside the previous one, and refuses a second rotation until the first ends', async () => {
  const { context, caDir, record, acts, printed } = await bed();
  await assert.rejects(rotateCa(context, { caDir }), { code: 'not_found' });
  await initCa(context, { caDir });
  await context.clock.advance(1000);
  assert.equal(await rotateCa(context, { caDir }), 0);
  const before = await record();
  const next = nextCa(before)?.ca_id;
  assert.deepEqual(
    (await loadAuthorities(caDir)).map(({ issuing }) => issuing.caId),
    [signingCa(before)?.ca_id, next],
  );
  assert.ok((await acts()).includes(`anna@ops-1 ca_published ca/${next}`));
  printed();
  await assert.rejects(rotateCa(context, { caDir }), {
    code: 'conflict',
    exitCode: 4,
    message: new RegExp(`to the CA ${next} is still in progress`),
  });
  assert.deepEqual(await record(), before);
  assert.equal((await listGenerations(caDir)).length, 2);
});

test('rotate-ca refuses a directory that no controller uses, unless the signing CA is lost', async () => {
  const { context, dir, caDir, record, put } = await bed();
  await initCa(context, { caDir });
  const caId = signingCa(await record())?.ca_id ?? '';
  const controller = {
    controller_id: 'c-1',
    name: 'ops-1:1',
    api: [],
    master_key_ids: [],
    endpoints: [],
    node_addresses: [],
    ca_ids: [caId],
    version: '1',
  };
  await put('controller', controller, 'c-1');
  const elsewhere = join(dir, 'elsewhere');
  await assert.rejects(rotateCa(context, { caDir: elsewhere }), {
    where: elsewhere,
    message: new RegExp(`${caId}.*ops-1:1`),
    exitCode: 2,
  });
  await assert.rejects(stat(elsewhere), { code: 'ENOENT' });
  await put('controller', { ...controller, ca_ids: [] }, 'c-1');
  await context.clock.advance(1000);
  assert.equal(await rotateCa(context, { caDir: elsewhere }), 0);
});

test('--status names what the rotation waits for; --finish skips lost nodes, but waits for living ones', async () => {
  const { context, dir, caDir, record, put, printed } = await bed();
  await init(context, { caDir, environment: 'dev', out: dir, insecure: false });
  await context.clock.advance(1000);
  await rotateCa(context, { caDir });
  const { authorities } = await record();
  const [, , root, issuing] = authorities.map(({ ca_id }) => ca_id);
  printed();
  assert.equal(await ctl(context, 'cluster', 'cert', 'rotate-ca', '--status'), 0);
  assert.match(printed(), /step 1 of 2.* \(for 0s\)\nwaits for:\n  no running controller has a CA directory\n$/);
  await put(
    'controller',
    {
      controller_id: 'c-1',
      name: 'ops-1:1',
      api: [],
      master_key_ids: [],
      endpoints: [],
      node_addresses: [],
      ca_ids: [issuing ?? ''],
      version: '1',
    },
    'c-1',
  );
  await put('node', { node_id: 'n1', ip: '10.0.0.1', state: 'active' }, 'n1');
  const live = { session: 's', agent_uid: 'u', machine_id: 'm', boot_id: 'b', version: '1' };
  await putWithLease(context.store, keyOf('demo', 'liveness', 'n1'), live);
  await put('node', { node_id: 'n2', ip: '10.0.0.2', state: 'active' }, 'n2');
  await ctl(context, 'cluster', 'cert', 'rotate-ca', '--status');
  assert.match(
    printed(),
    /waits for:\n  node n1 does not trust the root \w+ yet\n  node n2 is lost, and does not count as failed yet\n$/,
  );
  assert.equal(await ctl(context, 'cluster', 'cert', 'rotate-ca', '--finish'), 1);
  assert.match(printed(), /waits for:\n  node n1 does not trust/);
  await put('node', { node_id: 'n1', ip: '10.0.0.1', state: 'active', trusted_cas: [root ?? ''] }, 'n1');
  assert.equal(await ctl(context, 'cluster', 'cert', 'rotate-ca', '--finish'), 0);
  assert.equal(signingCa(await record())?.ca_id, issuing);
  assert.match(printed(), /step 2 of 2.*\nwaits for nothing/);
  assert.equal(await ctl(context, 'cluster', 'cert', 'rotate-ca', '--finish'), 0);
  assert.match(printed(), new RegExp(`no rotation is in progress; the CA ${issuing} signs \\(for 0s\\)`));
  assert.equal(isRotating(await record()), false);
});
