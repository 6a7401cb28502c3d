import assert from 'node:assert/strict';
import { chmod, mkdir, mkdtemp, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { after, describe, test } from 'node:test';
import type { PhotonError } from '#model/core/errors.ts';
import { createAuthorities, loadAuthorities, loadGeneration, saveAuthorities } from './authority.ts';
import { fingerprintSha256 } from '#pki/x509/certificate.ts';
import { generateKey, readPrivateKey } from '#pki/x509/keys.ts';

const dirs: string[] = [];
after(() => Promise.all(dirs.map((dir) => rm(dir, { recursive: true, force: true }))));

async function temporary(): Promise<string> {
  const dir = await mkdtemp(join(tmpdir(), 'photoncloud-ca-'));
  dirs.push(dir);
  return dir;
}

const authorities = createAuthorities({ clusterId: 'demo', now: Date.now() });
const others = createAuthorities({ clusterId: 'demo', now: Date.now() });

/** Saves a generation and returns its directory. */
async function saved(options = {}): Promise<string> {
  return saveAuthorities(join(await temporary(), 'ca'), authorities, options);
}

/** Checks that the error names the file and contains no secret. */
const refusal = (where: string, words: RegExp) => (error: PhotonError) => {
  assert.equal(error.code, 'invalid_config');
  assert.equal(error.exitCode, 2);
  assert.ok(error.where?.endsWith(where), error.where);
  assert.match(error.explain(), words);
  assert.doesNotMatch(error.explain(), /BEGIN|MIG/);
  return true;
};

describe('a CA directory', () => {
  test('is written with private keys, and reads back the same', async () => {
    const dir = await saved();
    assert.deepEqual((await readdir(dir)).sort(), ['issuing.crt', 'issuing.key', 'root.crt']);
    assert.equal((await stat(join(dir, 'issuing.key'))).mode & 0o777, 0o600);
    assert.equal((await stat(dir)).mode & 0o777, 0o700);
    assert.equal(basename(dir), authorities.issuing.caId);
    const read = await loadGeneration(dir);
    assert.equal(read.clusterId, 'demo');
    assert.equal(fingerprintSha256(read.root.certPem), fingerprintSha256(authorities.root.certPem));
    assert.equal(read.issuing.caId, authorities.issuing.caId);
    assert.ok(read.issuing.key.equals(authorities.issuing.key));
  });

  test('is never overwritten', async () => {
    const dir = await saved();
    await rm(join(dir, 'root.crt'));
    await assert.rejects(saveAuthorities(dirname(dir), authorities), { code: 'already_exists' });
    assert.deepEqual((await readdir(dir)).sort(), ['issuing.crt', 'issuing.key']);
    const rootOut = join(dir, 'issuing.key');
    await assert.rejects(saveAuthorities(dirname(dir), others, { rootOut }), {
      code: 'already_exists',
      where: rootOut,
    });
    assert.deepEqual(await readdir(dirname(dir)), [basename(dir)], 'an incomplete generation is removed');
  });

  test('never has the key of a root that is kept offline', async () => {
    const rootOut = join(await temporary(), 'offline.key');
    const dir = await saved({ rootOut });
    assert.deepEqual((await readdir(dir)).sort(), ['issuing.crt', 'issuing.key', 'root.crt']);
    assert.equal((await stat(rootOut)).mode & 0o777, 0o600);
    assert.ok(readPrivateKey(await readFile(rootOut, 'utf8')).equals(authorities.root.key));
    const read = await loadGeneration(dir);
    assert.equal(read.root.key, undefined);
    assert.equal(read.issuing.caId, authorities.issuing.caId);
  });

  test('has encrypted keys if a passphrase is given, and needs it to read them', async () => {
    const rootOut = join(await temporary(), 'offline.key');
    const dir = await saved({ passphrase: 'correct horse', rootOut });
    for (const file of [rootOut, join(dir, 'issuing.key')])
      assert.match(await readFile(file, 'utf8'), /BEGIN ENCRYPTED PRIVATE KEY/);
    assert.ok((await loadGeneration(dir, 'correct horse')).issuing.key.equals(authorities.issuing.key));
    await assert.rejects(
      loadGeneration(dir),
      refusal('issuing.key', /encrypted, and no passphrase was given.*systemd credential/),
    );
    await assert.rejects(loadGeneration(dir, 'battery staple'), refusal('issuing.key', /does not decrypt/));
    const plain = await saved();
    assert.ok((await loadGeneration(plain, 'correct horse')).issuing.key, 'an unencrypted key needs no passphrase');
  });

  test('contains several generations of one cluster, oldest first', async () => {
    const dir = dirname(await saved());
    const [earlier, later] = [-1, 1].map((days) =>
      createAuthorities({ clusterId: 'demo', now: Date.now() + days * 86_400_000 }),
    );
    assert.ok(earlier && later);
    for (const authorities of [later, earlier]) await saveAuthorities(dir, authorities);
    await mkdir(join(dir, 'lost+found'));
    const ids = (await loadAuthorities(dir)).map(({ issuing }) => issuing.caId);
    assert.deepEqual(
      ids,
      [earlier, authorities, later].map(({ issuing }) => issuing.caId),
    );
    const foreign = createAuthorities({ clusterId: 'other', now: Date.now() });
    await saveAuthorities(dir, foreign);
    await assert.rejects(
      loadAuthorities(dir),
      refusal('', /to the cluster (other|demo), but other generations belong to (other|demo)/),
    );
  });

  test('is refused without a generation, or if a generation has the name of another', async () => {
    const dir = await temporary();
    await assert.rejects(loadAuthorities(dir), refusal(dir, /contains no CA; expected a subdirectory.*cert init/));
    await assert.rejects(loadAuthorities(join(dir, 'none')), refusal('none', /ENOENT/));
    const named = join(dir, '0123456789abcdef');
    await rename(await saved(), named);
    await assert.rejects(
      loadAuthorities(dir),
      refusal(named, new RegExp(`issuing CA ${authorities.issuing.caId}, so it must have that name`)),
    );
  });

  const faults: [name: string, where: string, words: RegExp, how: (dir: string) => Promise<void>][] = [
    [
      'a key that the group may read',
      'issuing.key',
      /mode is 0640.*0600.*chmod 600/,
      (dir) => chmod(join(dir, 'issuing.key'), 0o640),
    ],
    ['no certificate', 'root.crt', /ENOENT/, (dir) => rm(join(dir, 'root.crt'))],
    ['no key', 'issuing.key', /ENOENT/, (dir) => rm(join(dir, 'issuing.key'))],
    ['an empty certificate', 'issuing.crt', /no certificate/, (dir) => writeFile(join(dir, 'issuing.crt'), '')],
    [
      'a key where a certificate should be',
      'root.crt',
      /PRIVATE KEY/,
      async (dir) => writeFile(join(dir, 'root.crt'), await readFile(join(dir, 'issuing.key'))),
    ],
    [
      'a certificate where a key should be',
      'issuing.key',
      /not a private key/,
      async (dir) => writeFile(join(dir, 'issuing.key'), await readFile(join(dir, 'root.crt'))),
    ],
    [
      'the key of another certificate',
      'issuing.key',
      /does not match the certificate/,
      (dir) => writeFile(join(dir, 'issuing.key'), generateKey().privateKeyPem),
    ],
    ['a huge key', 'issuing.key', /9000 bytes/, (dir) => writeFile(join(dir, 'issuing.key'), 'x'.repeat(9000))],
    [
      'an issuing CA of another root',
      'issuing.crt',
      /not issued by root.crt/,
      (dir) => writeFile(join(dir, 'issuing.crt'), others.issuing.certPem),
    ],
    [
      'an issuing CA as root',
      'root.crt',
      /not self-signed/,
      (dir) => writeFile(join(dir, 'root.crt'), authorities.issuing.certPem),
    ],
    [
      'two certificates',
      'root.crt',
      /exactly one/,
      (dir) => writeFile(join(dir, 'root.crt'), authorities.root.certPem.repeat(2)),
    ],
  ];
  for (const [name, where, words, how] of faults) {
    test(`is refused with ${name}`, async () => {
      const dir = await saved();
      await how(dir);
      await assert.rejects(loadGeneration(dir), refusal(where, words));
    });
  }
});
