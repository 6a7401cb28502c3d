// Debian's restic and a current one, against a real S3 server and a directory.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { condaProgram } from '#testing/real-parts.ts';
import { createScratch, freePort, type Scratch, waitFor } from '#testing/scratch.ts';
import { type RunningS3, s3Keys, startS3 } from '#testing/servers/s3.ts';
import type { PhotonError } from '#model/core/errors.ts';
import { Restic, type ResticKeys, type ResticOptions, ResticUnfinished } from './restic.ts';

let s3: RunningS3;
let scratch: Scratch;
let count = 0;
const password = 'the-password-of-the-repository';

before(async () => {
  scratch = await createScratch('restic');
  s3 = await startS3();
});
after(() => Promise.all([s3?.stop(), scratch?.close()]));

function directory(): string {
  const path = join(scratch.dir, String(count++));
  mkdirSync(path);
  return path;
}

const failsWith = (work: Promise<unknown>, pattern: RegExp): Promise<void> =>
  assert.rejects(work, (error: PhotonError) => (assert.match(error.explain(), pattern), true));

const versions = { '0.14': () => '/usr/bin/restic', '0.18': () => condaProgram('restic') };

for (const [version, program] of Object.entries(versions)) {
  const open = (
    location: string,
    path = `a/${count++}`,
    keys: Partial<ResticKeys> = {},
    options: ResticOptions = {},
  ): Restic => {
    const storage = { type: location.startsWith('/') ? 'directory' : 's3', location } as const;
    return new Restic(
      { target: 'far', storage, path },
      { password, ...s3Keys, ...keys },
      { program: program(), ...options },
    );
  };

  void describe(`restic ${version} saves`, () => {
    test('files and a text, restores them, and forgets one snapshot', async () => {
      const restic = open(s3.location);
      const from = directory();
      const to = directory();
      await assert.rejects(restic.open('read'), { code: 'not_found' });
      await restic.open('write');
      writeFileSync(join(from, 'kept'), 'rows');
      writeFileSync(join(from, 'left.rdb'), 'out');
      const files = await restic.backup([from], { tags: ['one'], excluded: [`${from}/*.rdb`] });
      const text = await restic.backup({ name: 'cluster', content: Buffer.from('keys') });
      const listed = (await restic.snapshots()).map(({ id, paths, tags }) => [id, paths, tags]);
      assert.deepEqual(listed.flat(2), [text.id, '/cluster', files.id, from, 'one']);
      assert.deepEqual(
        [files.bytes, await restic.sizeOf(files.id), String(await restic.read(text.id, '/cluster'))],
        [4, 4, 'keys'],
      );
      await restic.forget([text.id]);
      await restic.check();
      await restic.restore(files.id, [from], to);
      assert.deepEqual([readdirSync(to + from), readFileSync(`${to}${from}/kept`, 'utf8')], [['kept'], 'rows']);
      assert.equal((await restic.snapshots()).length, 1);
    });

    test('files whose restore ends at its own signal, while the client stays usable', async () => {
      const restic = open(directory());
      const from = directory();
      const full = new AbortController();
      writeFileSync(join(from, 'kept'), 'rows');
      await restic.open('write');
      const { id } = await restic.backup([from]);
      const confine = (): string[] => (setImmediate(() => full.abort()), ['sleep', '3600']);
      await assert.rejects(restic.restore(id, [from], directory(), { confine, signal: full.signal }), {
        code: 'aborted',
      });
      assert.equal((await restic.snapshots()).length, 1);
    });

    test('no snapshot if it cannot read a file', async () => {
      const restic = open(directory());
      const from = directory();
      writeFileSync(join(from, 'closed'), 'rows', { mode: 0 });
      await restic.open('write');
      const confine = (command: string[]): string[] => [
        'setpriv',
        '--bounding-set=-dac_override,-dac_read_search',
        ...command,
      ];
      await failsWith(restic.backup([from], { confine }), /could not write to .*closed/);
      assert.deepEqual(await restic.snapshots(), []);
    });
  });

  void describe(`restic ${version} explains`, () => {
    test('a missing bucket, wrong keys and a missing directory, and creates nothing', async () => {
      for (let tries = 0; tries < 2; tries++)
        await failsWith(open(`${s3.location}-typo`).open('write'), /its bucket does not exist/);
      await failsWith(
        open(s3.location, 'b', { secret_access_key: 'wrong' }).open('write'),
        /the server refuses its keys/,
      );
      await failsWith(open(`${scratch.dir}/missing`).open('write'), /the directory .*missing does not exist/);
      assert.ok(!existsSync(`${scratch.dir}/missing`));
    });

    test('a server that is down, without blaming the data', async () => {
      const opening = open(`http://127.0.0.1:${await freePort()}/bucket`).open('write');
      await failsWith(opening, /could not open .*connection refused/);
      await assert.rejects(opening, ResticUnfinished);
    });

    test('a wrong password, and damaged data', async () => {
      const place = directory();
      const from = directory();
      const restic = open(place, 'r');
      await restic.open('write');
      await failsWith(
        open(place, 'r', { password: 'another' }).open('write'),
        /the password does not open the repository/,
      );
      writeFileSync(join(from, 'data'), randomBytes(100_000));
      const { id } = await restic.backup([from]);
      const packs = readdirSync(`${place}/r/data`, { recursive: true, encoding: 'utf8' }).map(
        (name) => `${place}/r/data/${name}`,
      );
      const pack = packs.find((path) => statSync(path).size > 100_000) ?? assert.fail();
      writeFileSync(pack, readFileSync(pack).fill(0, 500, 600));
      await failsWith(restic.restore(id, [from], directory()), /could not restore from .*it is damaged/);
      rmSync(pack);
      await failsWith(restic.check(), /could not check .*it is damaged/);
    });

    test('the lock of a running program, and removes it after that program is killed', async (t) => {
      const place = directory();
      const restic = open(place, 'r');
      await restic.open('write');
      const { id } = await restic.backup({ name: 'one', content: Buffer.from('1') });
      const holder = spawn(program(), ['-r', `${place}/r`, '--no-cache', 'backup', '--stdin'], {
        env: { RESTIC_PASSWORD: password },
      });
      t.after(() => holder.kill('SIGKILL'));
      await waitFor('its lock', () => readdirSync(`${place}/r/locks`).some((name) => /^\w{64}$/.test(name)));
      await failsWith(
        restic.forget([id]),
        new RegExp(`PID ${holder.pid} on \\S+ has locked it since .* expires after 30 minutes`),
      );
      await restic.restore(id, ['/one'], directory());
      holder.kill('SIGKILL');
      await once(holder, 'close');
      await restic.forget([id]);
    });
  });
}

test('without restic, the error says how to install it', async (t) => {
  const path = process.env['PATH'];
  t.after(() => (process.env['PATH'] = path));
  process.env['PATH'] = directory();
  const restic = new Restic(
    { target: 'near', storage: { type: 'directory', location: scratch.dir }, path: 'r' },
    { password },
  );
  await failsWith(restic.open('write'), /restic is not installed.*apt install restic/);
});
