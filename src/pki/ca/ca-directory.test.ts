import assert from 'node:assert/strict';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { silentLog } from '#platform/silent-log.ts';
import { CaDirectory } from './ca-directory.ts';
import { type Authorities, createAuthorities, saveAuthorities } from './authority.ts';
import { firstRecord, generationFacts, recordsOf } from './authority-record.ts';

const clusterId = 'demo';
const dayMs = 86_400_000;
const clock = new SimulatedClock();
const dirs: string[] = [];
after(() => Promise.all(dirs.map((dir) => rm(dir, { recursive: true, force: true }))));

const made = (days: number, cluster = clusterId): Authorities =>
  createAuthorities({ clusterId: cluster, now: clock.now() + days * dayMs });
const first = made(-1);
const second = made(0);

async function opened(
  ...generations: Authorities[]
): Promise<{ caDir: string; directory: CaDirectory; changes: () => number }> {
  const caDir = await mkdtemp(join(tmpdir(), 'photoncloud-ca-'));
  dirs.push(caDir);
  for (const generation of generations) await saveAuthorities(caDir, generation);
  const directory = await CaDirectory.open({ caDir, clusterId, clock, log: silentLog });
  let changes = 0;
  directory.onChange(() => changes++);
  return { caDir, directory, changes: () => changes };
}

/** Lets the directory be read again, on the real disk. The next timer is set after that. */
async function reread(): Promise<void> {
  await clock.advance(clock.untilNext() ?? assert.fail('no read is due'));
  await waitFor('the end of the read', () => clock.pending > 0);
}

test('signs only with the CA that the store names, once the record is known', async () => {
  const { directory, changes } = await opened(first, second);
  assert.throws(() => directory.signing(), { code: 'store_unreachable' });
  assert.throws(() => directory.bundlePem(), { code: 'store_unreachable' });
  const record = {
    authorities: [
      ...recordsOf(generationFacts(first), 'signing', 0),
      ...recordsOf(generationFacts(second), 'published', 0),
    ],
  };
  directory.apply(record);
  directory.apply(structuredClone(record));
  assert.equal(changes(), 1);
  assert.equal(directory.signing().caId, first.issuing.caId);
  assert.equal(directory.bundlePem(), first.root.certPem + second.root.certPem);
  assert.equal(directory.chainPem(directory.signing()), first.issuing.certPem);
  assert.equal(directory.rootOf(directory.signing()).caId, first.root.caId);
  directory.apply({
    authorities: [
      ...recordsOf(generationFacts(first), 'retired', 0).map((record) => ({ ...record, state: 'retired' as const })),
      ...recordsOf(generationFacts(second), 'signing', 0),
    ],
  });
  assert.equal(directory.signing().caId, second.issuing.caId);
  assert.equal(directory.bundlePem(), second.root.certPem);
  directory.close();
});

test('refuses to sign if the store names another CA, or none', async () => {
  const { directory } = await opened(first);
  directory.apply(firstRecord([second], undefined, 0));
  assert.throws(() => directory.signing(), { code: 'store_foreign', message: new RegExp(second.issuing.caId) });
  assert.throws(() => directory.bundlePem(), { code: 'store_foreign' });
  directory.apply(undefined);
  assert.throws(() => directory.signing(), { code: 'store_foreign' });
  directory.close();
});

test('finds a generation that is copied into the directory, once it is complete, and reports the change', async () => {
  const { caDir, directory, changes } = await opened(first);
  assert.deepEqual(directory.caIds(), [first.issuing.caId]);
  const dir = await saveAuthorities(caDir, second);
  await rm(join(dir, 'issuing.key'));
  await saveAuthorities(caDir, made(0, 'other'));
  await reread();
  assert.deepEqual(directory.caIds(), [first.issuing.caId]);
  await writeFile(join(dir, 'issuing.key'), second.issuing.key.export({ type: 'pkcs8', format: 'pem' }), {
    mode: 0o600,
  });
  await reread();
  assert.deepEqual(directory.caIds(), [first.issuing.caId, second.issuing.caId]);
  assert.equal(changes(), 1);
  await rm(dir, { recursive: true });
  await reread();
  assert.deepEqual(directory.caIds(), [first.issuing.caId]);
  directory.close();
});

test('fails if the directory has no usable generation', async () => {
  await assert.rejects(opened(), { code: 'invalid_config', message: /contains no CA/ });
  await assert.rejects(opened(made(0, 'other')), { code: 'invalid_config', message: /to the cluster other, not demo/ });
});
