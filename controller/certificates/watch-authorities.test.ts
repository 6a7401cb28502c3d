// The signing CA while the record of the authorities is valid, broken, missing, or names another controller's CA. Over
// a store in memory.
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { silentLog } from '#platform/silent-log.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { CaDirectory } from '#pki/ca/ca-directory.ts';
import { type Authorities, createAuthorities, saveAuthorities } from '#pki/ca/authority.ts';
import { MemoryStore } from '#store/testing/memory-store.ts';
import { AuthorityWatch } from './watch-authorities.ts';

const clusterId = 'demo';
const caKey = keyOf(clusterId, 'ca');
const broken = '{"authorities": "one"}';
const foreign = { code: 'store_foreign' };
const dirs: string[] = [];
const directories: CaDirectory[] = [];
after(async () => {
  for (const directory of directories) directory.close();
  for (const dir of dirs) await rm(dir, { recursive: true, force: true });
});

class Bed {
  readonly clock = new SimulatedClock();
  readonly store = new MemoryStore(this.clock).client('controller');
  readonly ours = createAuthorities({ clusterId, now: this.clock.now() });
  readonly theirs = createAuthorities({ clusterId, now: this.clock.now() });

  /** Starts a controller; returns a function that names the signing CA. */
  async start(...generations: Authorities[]): Promise<() => Promise<string>> {
    const caDir = await mkdtemp(join(tmpdir(), 'photoncloud-ca-'));
    dirs.push(caDir);
    for (const generation of generations) await saveAuthorities(caDir, generation);
    const ports = { clusterId, clock: this.clock, log: silentLog };
    const authorities = await CaDirectory.open({ ...ports, caDir });
    directories.push(authorities);
    const authorityWatch = new AuthorityWatch({ ...ports, store: this.store, authorities });
    return async () => {
      await authorityWatch.refresh();
      return authorities.signing().caId;
    };
  }

  async put(key: string, value: string): Promise<void> {
    await this.store.transact([], [{ type: 'put', key, value }]);
  }

  async remove(key: string): Promise<void> {
    await this.store.transact([], [{ type: 'delete', key }]);
  }

  /** Records a certificate that an authority has just issued. */
  async issuedBy({ issuing }: Authorities): Promise<void> {
    await this.clock.advance(1000);
    const at = timestamp(this.clock.now());
    const binding = {
      subject: `spiffe://photoncloud/${clusterId}/node/n`,
      ca_id: issuing.caId,
      expires_at: at,
      last_rotated_at: at,
    };
    await this.put(
      keyOf(clusterId, 'node-certificate', 'n'),
      encodeRecord({ ...binding, fingerprint_sha256: '0'.repeat(64) }),
    );
  }
}

test("the first controller's CA becomes the cluster's; a controller with another CA does not sign", async () => {
  const bed = new Bed();
  const one = await bed.start(bed.ours);
  const other = await bed.start(bed.theirs);
  assert.equal(await one(), bed.ours.issuing.caId);
  await assert.rejects(other(), foreign);
  const value = (await bed.store.get(caKey)).kv?.value ?? '';
  assert.match(value, new RegExp(bed.ours.root.caId));
  assert.doesNotMatch(value, /BEGIN|MI[GI]/);
});

test('a damaged record of the authorities changes nothing: the signing CA keeps signing, others stay refused', async () => {
  const bed = new Bed();
  const one = await bed.start(bed.ours);
  const other = await bed.start(bed.theirs);
  await one();
  await assert.rejects(other(), foreign);
  await bed.put(caKey, broken);
  assert.equal(await one(), bed.ours.issuing.caId);
  await assert.rejects(other(), foreign);
  assert.equal((await bed.store.get(caKey)).kv?.value, broken, 'only the operator fixes the record');
});

test('a controller that starts with a broken record follows the latest certificate', async () => {
  const bed = new Bed();
  await bed.put(caKey, 'not JSON');
  assert.equal(
    await (await bed.start(bed.ours))(),
    bed.ours.issuing.caId,
    'without certificates on record, it uses its own CA',
  );
  await bed.issuedBy(bed.theirs);
  await assert.rejects((await bed.start(bed.ours))(), foreign);
  assert.equal(await (await bed.start(bed.theirs, bed.ours))(), bed.theirs.issuing.caId);
});

test('a deleted record is written again with the last signing CA, if that is not lost', async () => {
  const bed = new Bed();
  await bed.issuedBy(bed.theirs);
  assert.equal(await (await bed.start(bed.theirs, bed.ours))(), bed.theirs.issuing.caId);
  const first = await bed.start(bed.ours);
  await assert.rejects(first(), foreign);
  await bed.remove(caKey);
  assert.equal(await first(), bed.ours.issuing.caId);
});
