import assert from 'node:assert/strict';
import { mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { damages } from '#testing/damage.ts';
import { PhotonError } from '#model/core/errors.ts';
import { TestLog } from '#store/testing/helpers.ts';
import { diskFiles, fileError } from './files.ts';
import { asJson, StateFiles } from './state-files.ts';

let dir = '';
before(async () => {
  dir = await mkdtemp(join(tmpdir(), 'photoncloud-kept-'));
});
after(() => rm(dir, { recursive: true }));

const kept = (files = diskFiles) => new StateFiles(files, new TestLog(), () => 7);

for (const [damage, breaks] of Object.entries(damages)) {
  test(`${damage} in the place of a file: it is set aside, reported once, and rebuilt`, async () => {
    const path = join(dir, `${damage}.json`);
    const files = kept();
    await files.write(path, '{"a":1}', 0o600);
    assert.deepEqual(await files.readAs(path, asJson), { a: 1 });
    assert.deepEqual(files.takeBroken(), []);
    breaks(path);
    const rebuilt = await files.readAs(path, asJson, () => Promise.resolve({ a: 2 }));
    assert.deepEqual(rebuilt, { a: 2 });
    const [broken, ...others] = files.takeBroken();
    assert.deepEqual([broken?.path, broken?.aside, others], [path, `${path}.broken-7`, []]);
    assert.ok((await readdir(dir)).includes(`${damage}.json.broken-7`), 'the damaged file was kept');
    assert.equal(await files.readAs(path, asJson), undefined);
    await files.write(path, '{"a":3}', 0o600);
    assert.equal(await readFile(path, 'utf8'), '{"a":3}');
    assert.deepEqual(files.takeBroken(), []);
  });
}

test('a directory in the place of a file is set aside before a write', async () => {
  const path = join(dir, 'written');
  const files = kept();
  await files.write(join(path, 'inside'), '', 0o600);
  await files.write(path, 'text', 0o600);
  assert.equal(await files.read(path), 'text');
  assert.ok((await stat(`${path}.broken-7/inside`)).isFile());
});

test('an error that does not concern the file itself is passed on, and the file stays', async () => {
  const path = join(dir, 'well');
  await writeFile(path, 'text');
  const fails = () => Promise.reject(fileError(path, Object.assign(new Error('too many'), { code: 'EMFILE' })));
  await assert.rejects(kept({ ...diskFiles, read: fails }).read(path), PhotonError);
  assert.equal(await kept().read(path), 'text');
});

test('a file that cannot be set aside is treated as missing, and reported once', async () => {
  const path = join(dir, 'stuck');
  await writeFile(path, '');
  const fails = () => Promise.reject(fileError(path, Object.assign(new Error('read-only'), { code: 'EROFS' })));
  const files = kept({ ...diskFiles, rename: fails });
  for (let time = 0; time < 3; time++) assert.equal(await files.readAs(path, asJson), undefined);
  assert.deepEqual(files.takeBroken(), [{ path, problem: 'it is empty' }]);
});
