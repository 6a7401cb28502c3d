// A hostile node against the controller's API, with real rclone, restic and sshd.
// e2e/machines/attacks/backups/backups.real.test.ts has S3 too.
import assert from 'node:assert/strict';
import { createCipheriv, hash, randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { Readable } from 'node:stream';
import { after, before, test } from 'node:test';
import { openThroughController } from '#api/repository-client.ts';
import { startTestApi, type TestApi } from '#controller/api/users/testing/api.ts';
import { condaProgram } from '#testing/real-parts.ts';
import { createScratch, freePort, type Scratch, waitFor } from '#testing/scratch.ts';
import { type TargetKeys, unfinishedTag } from '#model/backups/backups.ts';
import type { BackupRepository, BackupStorage } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { contentOf } from '#platform/net/rest-relay.ts';
import { runProgram } from '#platform/system/exec.ts';
import { Restic, ResticDamaged, ResticUnfinished } from '#platform/system/restic.ts';
import { damages, flipByte } from '#platform/system/testing/damage.ts';
import { systemClock } from '#platform/time/clock.ts';
import { findLostBackups } from './lost-backups.ts';
import { Rclones } from './rclone.ts';
import { Repository } from './repository.ts';
import { publicKeyOf, startSftp } from '#controller/backups/testing/sftp.ts';
import { orderedRepository } from '#controller/backups/testing/ordered.ts';

let api: TestApi;
let scratch: Scratch;
let storage: BackupStorage;
let keys: TargetKeys;
const rclones = new Rclones(systemClock);

before(async () => {
  [api, scratch] = await Promise.all([startTestApi(), createScratch('repositories')]);
  const sftp = await startSftp(scratch);
  storage = sftp.storageAt(`${scratch.dir}/far`);
  keys = sftp.keys;
});
after(async () => {
  rclones.close();
  await Promise.all([api?.close(), scratch?.close()]);
});

async function node(on = api) {
  const ordered = await orderedRepository(on, storage, keys);
  const send = async (method: string, path: string, content?: Buffer | string): Promise<number> => {
    const response = await ordered.server({ method, path, ...(content && { body: Readable.from([content]) }) });
    await contentOf(response, Infinity);
    return response.status;
  };
  const add = (folder: string, content: Buffer | string) =>
    send('POST', `/${folder}/${hash('sha256', content)}`, content);
  return { ...ordered, send, add, dir: `${scratch.dir}/far/${ordered.repository.path}` };
}

test('a node adds only files that are named by their content, and only while it has an order for a backup', async () => {
  const { add, dir, endOrder, order, reach, send } = await node();
  const other = await node();
  const id = hash('sha256', 'rows');
  assert.deepEqual(
    [await add('index', 'rows'), await add('index', 'rows'), await add('locks', 'lock')],
    [200, 200, 200],
  );
  const attacks = [
    send('POST', `/index/${id}`, 'longer rows'),
    send('DELETE', `/index/${id}`),
    send('DELETE', `/locks/../index/${id}`),
    send('POST', '/config', 'rows'),
    add('keys', 'key'),
    send('GET', `/../../${other.id}/0/keys/`),
    send('GET', `/%2e%2e/%2e%2e/`),
  ];
  assert.deepEqual(new Set(await Promise.all(attacks)), new Set([403]));
  await assert.rejects(reach(other.id)({ method: 'GET', path: '/keys/' }), { code: 'api_denied' });
  await order('verify');
  assert.deepEqual([await add('index', 'more'), await send('GET', `/index/${id}`)], [403, 200]);
  await endOrder();
  // An idle connection may have closed.
  assert.equal(await send('GET', `/index/${id}`).catch(() => 403), 403);
  assert.deepEqual(
    [readdirSync(dir, { recursive: true }), readFileSync(`${dir}/index/${id}`, 'utf8')],
    [['index', `index/${id}`], 'rows'],
  );
});

test('a snapshot with the short id of another one is refused', async () => {
  const { add } = await node();
  const seen = new Map<string, number>();
  const shortId = (number: number): string => hash('sha256', String(number)).slice(0, 8);
  while (!seen.has(shortId(seen.size))) seen.set(shortId(seen.size), seen.size);
  assert.deepEqual(
    [await add('snapshots', String(seen.get(shortId(seen.size)))), await add('snapshots', String(seen.size))],
    [200, 403],
  );
});

test('after the loss of a controller, a retry at the next one completes a partial file', async (t) => {
  const two = await startTestApi(2);
  t.after(() => two.close());
  const { add, dir } = await node(two);
  const file = `${dir}/index/${hash('sha256', 'rows')}`;
  await add('index', 'rows');
  truncateSync(file, 2);
  await two.apis.shift()?.close();
  await waitFor('a retry', async () => (await add('index', 'rows')) === 200);
  assert.equal(readFileSync(file, 'utf8'), 'rows');
});

test('rclone does not reach a server with another host key', async () => {
  const { server } = await orderedRepository(api, { ...storage, host_key: publicKeyOf(scratch, 'user') }, keys);
  assert.match((await server({ method: 'GET', path: '/keys/' })).reason ?? '', /Host key verification failed/);
  await assert.rejects(openThroughController(server), {
    code: 'process_failed',
    message: /the server has another host key/,
  });
});

test('a target that is down fails the order with its cause, and does not count against the backup', async () => {
  const { server } = await orderedRepository(
    api,
    { ...storage, location: `sftp://root@127.0.0.1:${await freePort()}/far` },
    keys,
  );
  const error = await openThroughController(server).catch((thrown: unknown) => thrown);
  assert.ok(error instanceof ResticUnfinished, String(error));
  // The agent would retry api_unreachable for a day.
  assert.equal(error.code, 'process_failed');
  assert.match(error.message, /could not open the repository .*refused/i);
});

/** Encrypts as restic: AES-256-CTR and Poly1305-AES. */
function sealed(masterKey: string, content: object): Buffer {
  const { encrypt, mac } = JSON.parse(masterKey) as { encrypt: string; mac: { k: string; r: string } };
  const nonce = randomBytes(16);
  const bytes = (text: string) => Buffer.from(text, 'base64');
  const number = (from: Iterable<number>): bigint => BigInt(`0x${Buffer.from([...from].reverse()).toString('hex')}`);
  const text = createCipheriv('aes-256-ctr', bytes(encrypt), nonce).update(JSON.stringify(content));
  const factor = number(bytes(mac.r)) & 0x0ffffffc0ffffffc0ffffffc0fffffffn;
  let sum = 0n;
  for (let at = 0; at < text.length; at += 16)
    sum = ((sum + number([...text.subarray(at, at + 16), 1])) * factor) % (2n ** 130n - 5n);
  sum += number(createCipheriv('aes-128-ecb', bytes(mac.k), null).update(nonce));
  return Buffer.concat([nonce, text, Buffer.from(sum.toString(16).padStart(32, '0').slice(-32), 'hex').reverse()]);
}

async function forgeIndex(program: string): Promise<void> {
  const { add, dir, password, repository, server } = await node();
  await openThroughController(server);
  const restic = new Restic(repository, { password }, { program, server });
  const save = async (text: string, ...tags: string[]) =>
    (await restic.backup({ name: 'f', content: Buffer.from(text) }, { tags })).id;
  const [old, saved] = [await save('old'), await save('rows'), await save('part', unfinishedTag)];
  // An unreadable file must leave no snapshot, although the node can delete none.
  mkdirSync(`${dir}-files`);
  writeFileSync(`${dir}-files/closed`, 'rows', { mode: 0 });
  const confine = (command: string[]): string[] => [
    'setpriv',
    '--bounding-set=-dac_override,-dac_read_search',
    ...command,
  ];
  await assert.rejects(restic.backup([`${dir}-files`], { confine }), /closed/);

  const masterKey = await runProgram(program, ['-r', dir, '--no-cache', 'cat', 'masterkey'], {
    env: { RESTIC_PASSWORD: password },
  });
  // Each has the size of a pack with this one blob.
  const garbage = Array.from({ length: 20 }, () => randomBytes(109));
  const blobs = [{ id: hash('sha256', 'rows'), type: 'data', offset: 0, length: 36 }];
  const index = sealed(masterKey, { packs: garbage.map((pack) => ({ id: hash('sha256', pack), blobs })) });
  for (const pack of garbage) await add('data', pack);
  assert.equal(await add('index', index), 200);
  const prune = (by: string) =>
    new Repository(rclones, repository, { ...keys, password }, { program: by }).prune({ forget: [old], saved });
  await assert.rejects(prune(program), /it is damaged/);
  assert.equal(readdirSync(`${dir}/snapshots`).length, 3);

  const forged = `${dir}/index/${hash('sha256', index)}`;
  await runProgram('mv', [forged, `${dir}-index`]);
  writeFileSync(
    `${dir}-late`,
    `#!/bin/sh\ncase "$*" in *--prune*) cp ${dir}-index ${forged}; esac; exec ${program} "$@"`,
    {
      mode: 0o755,
    },
  );
  assert.deepEqual((await prune(`${dir}-late`)).staying, [saved]);
  // Which copy restic would keep is random, but it replaces each index file with duplicates that it has read.
  assert.ok(existsSync(forged));
  rmSync(forged);
  assert.deepEqual([readdirSync(`${dir}/snapshots`).length, String(await restic.read(saved, '/f'))], [1, 'rows']);
  await add('snapshots', randomBytes(100));
  assert.deepEqual(
    (await restic.snapshots()).map(({ isUnreadable }) => isUnreadable),
    [undefined, true],
  );
}

test('a forged index makes no prune delete good data, even if it arrives during the prune', async (t) => {
  await t.test('restic 0.14', () => forgeIndex('/usr/bin/restic'));
  await t.test('restic 0.18', () => forgeIndex(condaProgram('restic')));
});

/** A repository with one backup of a large and a small file, as a node and as the controller reach it. */
async function withBackup(program = condaProgram('restic')) {
  const ordered = await node();
  const { dir, password, repository, server } = ordered;
  await openThroughController(server);
  const files = `${dir}-files`;
  mkdirSync(files);
  writeFileSync(`${files}/large`, randomBytes(200_000));
  writeFileSync(`${files}/small`, 'rows');
  const restic = new Restic(repository, { password }, { program, server });
  const { id } = await restic.backup([files]);
  const controller = new Repository(rclones, repository, { ...keys, password }, { program });
  return { ...ordered, controller, files, id, restic };
}

const versions = { '0.14': () => '/usr/bin/restic', '0.18': () => condaProgram('restic') };

for (const [version, program] of Object.entries(versions))
  for (const [name, damage] of Object.entries(damages))
    test(`after ${name}, a repair by restic ${version} forgets no snapshot, and the next backup is whole`, async () => {
      const { controller, dir, files, id, restic } = await withBackup(program());
      damage(dir);
      await assert.rejects(restic.restore(id, [files], `${dir}-before`), ResticDamaged);

      const { damaged } = await controller.maintain({ work: 'repair' });
      assert.deepEqual([damaged, readdirSync(`${dir}/snapshots`).length], [name.includes('index') ? [] : [id], 1]);

      const next = await restic.backup([files], { parent: id });
      await restic.restore(next.id, [files], `${dir}-after`);
      assert.deepEqual(readFileSync(`${dir}-after${files}/large`), readFileSync(`${files}/large`));

      // The new backup has stored the same data again. A lost tree may be that of a directory which has changed since.
      const isWhole = await restic.restore(id, [files], `${dir}-again`).then(
        () => true,
        () => false,
      );
      if (!name.includes('trees')) assert.equal(isWhole, !name.includes('snapshot'));
      const { deleted } = await controller.maintain({ work: 'delete_damaged', damaged });
      assert.deepEqual([deleted, readdirSync(`${dir}/snapshots`).length], isWhole ? [[], 2] : [[id], 1]);
    });

test('a false report of damage changes no file, and a forged index makes no repair delete a good pack', async () => {
  const { add, controller, dir, files, id, password, restic } = await withBackup();
  const filesIn = (folder: string) => readdirSync(`${dir}/${folder}`, { recursive: true, encoding: 'utf8' }).sort();
  const all = filesIn('.').filter((path) => !path.startsWith('locks'));
  const packs = filesIn('data');
  assert.deepEqual(await controller.maintain({ work: 'repair' }), { damaged: [], isIntact: true });
  assert.deepEqual(
    filesIn('.').filter((path) => !path.startsWith('locks')),
    all,
  );

  const masterKey = await runProgram('restic', ['-r', dir, '--no-cache', 'cat', 'masterkey'], {
    env: { RESTIC_PASSWORD: password },
  });
  const blobs = [{ id: hash('sha256', 'none'), type: 'data', offset: 1, length: 36 }];
  const forged = packs.filter((path) => path.length > 2).map((path) => ({ id: path.slice(3), blobs }));
  await add('index', sealed(masterKey, { packs: forged }));
  assert.deepEqual([await controller.maintain({ work: 'repair' }), filesIn('data')], [{ damaged: [] }, packs]);
  await restic.restore(id, [files], `${dir}-after`);
});

test('restic 0.14 keeps a damaged pack out of the index, and a newer one still saves its intact files', async () => {
  const { controller, dir, files, id, password, repository, restic, server } = await withBackup('/usr/bin/restic');
  assert.equal((await controller.maintain({ work: 'repair' })).isIntact, true);
  damages['a flipped byte in a pack of data'](dir);
  for (let repairs = 0; repairs < 2; repairs++)
    assert.deepEqual(await controller.maintain({ work: 'repair' }), { damaged: [id] });
  await assert.rejects(restic.lostIn(id), /needs restic 0\.17 or newer, and \S+ has 0\.14/);

  const program = condaProgram('restic');
  await new Repository(rclones, repository, { ...keys, password }, { program }).maintain({ work: 'repair' });
  const newer = new Restic(repository, { password }, { program, server });
  assert.equal(String(await newer.read(id, `${files}/small`)), 'rows');
});

test('a repair fails if it leaves damage that the next backup would reuse, and says what to do without a config', async () => {
  const { add, controller, dir, password } = await withBackup();
  const masterKey = await runProgram('restic', ['-r', dir, '--no-cache', 'cat', 'masterkey'], {
    env: { RESTIC_PASSWORD: password },
  });
  // It has the size of a pack with this one blob.
  const garbage = randomBytes(109);
  const blobs = [{ id: hash('sha256', 'next'), type: 'data', offset: 0, length: 36 }];
  await add('data', garbage);
  await add('index', sealed(masterKey, { packs: [{ id: hash('sha256', garbage), blobs }] }));
  await assert.rejects(controller.maintain({ work: 'repair' }), /a pack that .* was saved with wrong content/);

  flipByte(`${dir}/config`);
  await assert.rejects(controller.open('backup'), { message: /config or its key is damaged/, next: /another backup/ });
});

test('a target that has lost its files is noticed without a backup, and one that is down keeps its result', async () => {
  const { dir, id, repository } = await withBackup();
  const { path, target } = repository;
  const at = '2026-12-01T00:00:00Z';
  const putTarget = (location: string) =>
    api.put(keyOf('demo', 'backup-target', target), {
      name: target,
      storage: { ...storage, location },
      created_at: at,
    });
  const slot = { service: target, slot: '0', node_id: target, sources: ['data'], repository: path, created_at: at };
  await api.put(keyOf('demo', 'backup', target, '0'), { ...slot, snapshots: [{ id, target, at }] });
  const { repositories } = api.apis[0] ?? assert.fail();
  const lostAfter = (before: string[]) => findLostBackups({ ...api, repositories }, before);

  await putTarget(storage.location);
  assert.deepEqual(await lostAfter([id]), []);
  rmSync(`${dir}/snapshots`, { recursive: true });
  mkdirSync(`${dir}/snapshots`);
  assert.deepEqual(await lostAfter([]), [id]);
  rmSync(dir, { recursive: true });
  assert.deepEqual(await lostAfter([]), [id]);

  await putTarget(storage.location.replace(/:\d+/, `:${await freePort()}`));
  assert.deepEqual([await lostAfter([]), await lostAfter([id])], [[], [id]]);
});

async function saveCluster(repository: BackupRepository): Promise<void> {
  const ofClusters = new Restic({ ...repository, path: '_cluster' }, { ...keys, password: 'photoncloud' });
  await ofClusters.open('write');
  await ofClusters.backup({ name: 'cluster.age', content: Buffer.from('x') }, { tags: ['cluster=demo'] });
}

test('inherited backups are deleted only if their cluster has saved nothing since the restore', async () => {
  const { controller, dir, repository } = await withBackup();
  const deleteAfter = (time: Date) =>
    controller.maintain({ work: 'delete_inherited', restored_at: time.toISOString() });
  await assert.rejects(deleteAfter(new Date(0)), /another cluster still uses/);

  const restoredAt = new Date();
  await saveCluster(repository);
  await assert.rejects(deleteAfter(restoredAt), /still uses the repository: it has saved a backup of the cluster/);

  await deleteAfter(new Date());
  const left = readdirSync(dir, { recursive: true, encoding: 'utf8' });
  assert.deepEqual(
    left.filter((path) => /^(data|snapshots)\/.*\w{64}$/.test(path)),
    [],
  );
});

async function archive() {
  const { dir, password, repository, server } = await node();
  await openThroughController(server);
  const restic = new Restic(repository, { password }, { server });
  const controller = new Repository(rclones, repository, { ...keys, password });
  // As the WAL is, in a directory: restic ignores the parent of its standard input.
  const spool = `${dir}-spool`;
  mkdirSync(spool);
  return {
    controller,
    repository,
    save: async (parent?: string) => (await restic.backup([spool], { parent })).id,
    saveAhead: async () => {
      const args = ['-r', dir, '--no-cache', 'backup', '--json', '--quiet', '--time=2099-01-01 00:00:00', spool];
      const summary = await runProgram('restic', args, { env: { RESTIC_PASSWORD: password } });
      return /"snapshot_id":"(\w{8})/.exec(summary)?.[1] ?? assert.fail(summary);
    },
    prune: async (saved: string, since: string) => {
      const { hasSecondWriter } = await controller.prune({ forget: [], keep: [saved], saved, since });
      return [hasSecondWriter, (await restic.snapshots()).map(({ id }) => id)];
    },
  };
}

test('the prune of an archive deletes its earlier WAL, and neither later nor unknown snapshots', async () => {
  const { prune, save } = await archive();
  const earlier = await save();
  const ofFailedOrder = await save(earlier);
  const saved = await save(earlier);
  const since = new Date().toISOString();
  const later = await save(saved);
  assert.deepEqual(await prune(saved, since), [false, [later, saved, ofFailedOrder]]);
});

test('if two clusters continue one archive, each notices the other, and deletes nothing', async () => {
  const { prune, save } = await archive();
  const common = await save();
  const original = await save(common);
  const copy = await save(common);
  const ofOriginal = await save(original);
  const ofCopy = await save(copy);
  for (const saved of [ofOriginal, ofCopy])
    assert.deepEqual(await prune(saved, new Date().toISOString()), [
      true,
      [ofCopy, ofOriginal, copy, original, common],
    ]);
});

test("a prune deletes an unrecorded snapshot whose time is far ahead, but not if the controller's clock is behind", async () => {
  const { controller, repository, save, saveAhead } = await archive();
  await saveCluster(repository);
  const ofOriginal = await save();
  const saved = await save();
  const recorded = await saveAhead();
  const since = new Date(Date.now() - 120 * 86_400_000).toISOString();
  for (const known of [{ recorded: [saved, recorded] }, { keep: [saved, recorded] }]) {
    await saveAhead();
    const { staying } = await controller.prune({ forget: [], ...known, saved, since });
    assert.deepEqual(staying, [recorded, saved, ofOriginal]);
  }
});

test('a target is saved only if a file can be written there, so a typo leaves a working one as it is', async () => {
  const operator = { headers: await api.token([{ role: 'operator' }]) };
  const testOf = async (change: object): Promise<string> => {
    const target = {
      name: 'tried',
      location: `${storage.location}-tried`,
      hostKey: storage.host_key,
      privateKey: keys.private_key,
    };
    const { body, status } = await api.call('addBackupTarget', { ...target, ...change }, operator);
    assert.doesNotMatch(JSON.stringify(body), /PRIVATE KEY/);
    return `${status === 200 ? 'passed' : 'failed'} ${JSON.stringify(body)}`;
  };
  const statusOfTest = async () => (await api.call('testBackupTarget', { name: 'tried' }, operator)).status;
  const wrongKey = { privateKey: readFileSync(`${scratch.dir}/pinned`, 'utf8') };
  assert.match(await testOf({}), /^passed .*"warnings":\[\]/);
  assert.deepEqual(readdirSync(`${scratch.dir}/far-tried/_test/locks`), []);
  assert.match(await testOf(wrongKey), /^failed .*nothing was saved.*refuses its keys/);
  assert.match(await testOf({ hostKey: publicKeyOf(scratch, 'user'), keepKeys: true }), /^failed .*another host key/);
  assert.match(await testOf({ location: storage.location.replace(scratch.dir, '/proc') }), /^failed .*rclone/);
  assert.equal(await statusOfTest(), 200);
  assert.match(await testOf({ ...wrongKey, skipTest: true }), /^passed /);
  assert.notEqual(await statusOfTest(), 200);
});
