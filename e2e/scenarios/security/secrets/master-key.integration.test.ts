// docs/guides/master-key.md with two controllers, each with a CA directory of its own, and an app with a secret.
import assert from 'node:assert/strict';
import { cpSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { combine } from 'shamir-secret-sharing';
import { type Cluster, ctlEnvironment, startCluster } from '#testing/cluster.ts';
import { contentOf, filesBelow } from '#testing/live-files.ts';
import { commandOf } from '#testing/programs.ts';
import { revokeLease } from '#testing/records.ts';
import { startProgram } from '#testing/scratch.ts';
import {
  apply,
  eventually,
  instances,
  nodesActive,
  nodesOf,
  readRecord,
  readStore,
  readyInstances,
  rollOut,
} from '#e2e/scenarios/support.ts';
import type { Controller, MasterKeys } from '#model/core/generated.ts';
import { MasterKeyFiles, masterKeyOf, writeMasterKey } from '#pki/ca/master-keys.ts';
import { parseShare } from '#plan/secrets/master-key-shares.ts';

let cluster: Cluster;
let shares: string[];
let instance: string;

const caDir = (at: number): string => join(cluster.dir, at === 0 ? 'ca' : 'ca-2');
const onDisk = (): Promise<string[][]> => Promise.all([0, 1].map((at) => new MasterKeyFiles(caDir(at)).ids()));
const record = async (): Promise<MasterKeys> =>
  (await readRecord<MasterKeys>(cluster, 'master-keys')) ?? assert.fail('no record');
const set = (name: string, value: string): Promise<string> => done(['secret', 'set', name, '--from-file', '-'], value);
const show = (name: string): Promise<string> => done(['secret', 'show', name]);
const appOf = (name: string, secret: string) => ({
  name,
  run: {
    driver: 'process',
    command: [process.execPath, '-e', 'setInterval(() => 0, 1e6)'],
    secrets: [{ name: secret, env: 'TOKEN' }],
  },
});
const running = async (name: string): Promise<string> => (await readyInstances(cluster, name, 1))[0]?.instance_id ?? '';

async function done(args: string[], input?: string): Promise<string> {
  const { code, stdout, stderr } = await cluster.ctl(args, input);
  assert.equal(code, 0, `${args.join(' ')}: ${stdout}${stderr}`);
  return stdout;
}

async function pathOfController(at: number): Promise<string | undefined> {
  const { records } = await readStore(cluster, 'controllers/');
  return [...records].find(([, text]) =>
    (JSON.parse(text) as Controller).name?.endsWith(`:${cluster.controllers[at]?.program.pid}`),
  )?.[0];
}

async function kill(...places: number[]): Promise<void> {
  await Promise.all(places.map(async (at) => cluster.controllers[at]?.kill()));
  for (const at of places) await revokeLease(cluster, (await pathOfController(at)) ?? 'none');
}

async function start(...places: number[]): Promise<void> {
  for (const at of places) cluster.controllers[at]?.start(['--ca-dir', caDir(at)]);
  for (const at of places) await eventually(cluster, 'its record', () => pathOfController(at));
}

const allHaveIt = (): Promise<unknown> =>
  eventually(cluster, 'all to have the key', async () =>
    /PASS +master_key/.test((await cluster.ctl(['doctor', 'store'])).stdout),
  );

before(async () => {
  cluster = await startCluster({ name: 'keys', nodes: 1, controllers: 2, caddy: false, isDirect: true });
  await apply(cluster, ...nodesOf(cluster, (node) => ({ ...node, roles: ['worker'] })));
  await nodesActive(cluster);
  await set('token', 'swordfish');
  await rollOut(cluster, appOf('web', 'token'));
  instance = await running('web');
});
after(() => cluster?.stop());

test('status and doctor name a controller without the key, which later fetches it', async () => {
  await kill(0, 1);
  cpSync(caDir(0), caDir(1), { recursive: true, filter: (path) => !path.includes('/master-') });
  await start(1);
  const named = new RegExp(`no running controller has the master key .*:${cluster.controllers[1]?.program.pid}`);
  for (const args of [['status'], ['doctor', 'store']]) assert.match((await cluster.ctl(args)).stdout, named);
  await eventually(cluster, 'the refusal', async () =>
    /lacks the master key/.test((await cluster.ctl(['secret', 'set', 'other', '--generate'])).stderr),
  );
  await start(0);
  await allHaveIt();
  const { current } = await record();
  assert.deepEqual(await onDisk(), [[current], [current]]);
});

test('during a rotation, every secret can be set and read', async () => {
  const state = { isOver: false };
  const writers = ['a', 'b'].map(async (name) => {
    for (let at = 0; at === 0 || !state.isOver; at++) {
      await set(`${name}${at}`, `${at}`);
      assert.deepEqual([await show(`${name}${at}`), await show('token')], [`${at}`, 'swordfish']);
    }
  });
  await Promise.all([done(['secret', 'rotate-key']).finally(() => (state.isOver = true)), ...writers]);
  const { current } = await record();
  const values = await cluster.ctlJson<{ key_id: string }[]>(['get', 'secret-value']);
  assert.deepEqual(
    [[...new Set(values.map(({ key_id: id }) => id))], await onDisk()],
    [[current], [[current], [current]]],
  );
  assert.match(
    (await cluster.ctl(['cluster', 'store', 'export', join(cluster.dir, 'export.jsonl')])).stderr,
    /master key is not in the export/,
  );
  assert.match(readFileSync(join(cluster.dir, 'export.jsonl'), 'utf8'), /"secrets\/clusters\/[^"]*\/token\//);
});

test('after the command and both controllers are killed in a rotation, the controllers finish it', async () => {
  const { current: old } = await record();
  // A controller that never gets the key keeps the rotation from ending before the kill.
  const late = {
    controller_id: 'late',
    api: ['https://127.0.0.1:1'],
    master_key_ids: [],
    endpoints: [],
    node_addresses: [],
    ca_ids: [],
    version: '0',
  };
  await done(['put', 'controller', 'late', '--force'], JSON.stringify(late));
  const [command, ...first] = commandOf('ctl');
  const rotation = startProgram(cluster.scratch, {
    name: 'rotate-key',
    command,
    args: [...first, 'secret', 'rotate-key'],
    env: ctlEnvironment(cluster.dir),
    logFile: join(cluster.dir, 'rotate-key.log'),
  });
  const next = await eventually(cluster, 'the next key', async () => (await record()).next);
  await rotation.stop('SIGKILL');
  await kill(0, 1);
  await done(['delete', 'controller', 'late', '--force']);
  await start(0, 1);
  await eventually(cluster, 'only the new key', async () => (await onDisk()).join() === `${next},${next}`);
  assert.deepEqual([(await record()).retired?.at(-1), await show('token')], [old, 'swordfish']);
});

test('after seal, the key is in no file of the controllers, the node or an export', async () => {
  shares = (await done(['cluster', 'seal'])).trim().split('\n');
  const master = masterKeyOf(
    Buffer.from(await combine(shares.map((share) => new Uint8Array(Buffer.from(parseShare(share).data, 'hex'))))),
  );
  assert.deepEqual([shares.length, master.id, await onDisk()], [5, (await record()).current, [[], []]]);
  await kill(1);
  await start(1);
  await allHaveIt();
  const forms = [
    master.key,
    master.key.toString('hex'),
    master.key.toString('base64'),
    writeMasterKey(master),
    ...shares,
  ];
  await done(['cluster', 'store', 'export', join(cluster.dir, 'export.jsonl')]);
  for (const path of filesBelow(cluster.dir)) {
    const content = contentOf(path);
    assert.ok(!forms.some((form) => content?.includes(form)), path);
  }
});

test('after all controllers were killed, apps continue, and a new instance waits until three users have given their shares', async () => {
  await set('later', 'value');
  await apply(cluster, { ...appOf('later', 'later'), replicas: 0 });
  await kill(0, 1);
  await start(0, 1);
  await eventually(cluster, 'the refusal', async () =>
    /is sealed.*cluster unseal/.test((await cluster.ctl(['secret', 'show', 'token'])).stderr),
  );
  await done(['scale', 'later=1']);
  await eventually(cluster, 'it to wait', async () =>
    (await instances(cluster, 'later'))[0]?.reason?.includes('is sealed'),
  );
  for (const args of [['status'], ['why', 'later']])
    assert.match((await cluster.ctl(args)).stdout, /is sealed.*\n.*cluster unseal/);
  const give = async (share = ''): Promise<string> => {
    const { code, stdout } = await cluster.ctl(['cluster', 'unseal'], share);
    return `${code} ${stdout.trim()}`;
  };
  assert.equal(await give(shares[0]?.slice(0, -1)), '2 ');
  assert.match(await give(shares[4]), /^1 .*needs 2 more shares/);
  assert.match(await give(shares[0]), /^1 .*needs 1 more share/);
  await kill(0);
  await start(0);
  assert.equal(await give(shares[2]), '0 the cluster is unsealed');
  await allHaveIt();
  await running('later');
  assert.deepEqual([await show('token'), await running('web')], ['swordfish', instance]);
  assert.match(await done(['user', 'audit', 'list']), /master_key_share_given/);
});

test('only rotate-key --to-disk ends the shares', async () => {
  assert.equal((await cluster.ctl(['secret', 'rotate-key'])).code, 2);
  await done(['secret', 'rotate-key', '--to-disk']);
  await kill(0, 1);
  await start(1);
  assert.equal(await eventually(cluster, 'the value', () => show('token')), 'swordfish');
});
