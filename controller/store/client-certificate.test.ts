import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { CaDirectory } from '#pki/ca/ca-directory.ts';
import { firstRecord } from '#pki/ca/authority-record.ts';
import { createAuthorities, saveAuthorities } from '#pki/ca/authority.ts';
import { TestLog } from '#store/testing/helpers.ts';
import { storeIdentity } from './client-certificate.ts';

test('a controller shows the store a certificate of the signing CA; if that is unknown, it alternates between all CAs', async () => {
  const caDir = await mkdtemp(join(tmpdir(), 'photoncloud-ca-'));
  const clock = new SimulatedClock(Date.now());
  const [one, other] = [0, 1].map(() => createAuthorities({ clusterId: 'demo', now: clock.now() }));
  assert.ok(one && other);
  for (const generation of [one, other]) await saveAuthorities(caDir, generation);
  const authorities = await CaDirectory.open({ caDir, clusterId: 'demo', clock, log: new TestLog() });
  try {
    const identity = storeIdentity({ authorities, clusterId: 'demo', clock });
    const shown = () => new X509Certificate(identity().cert ?? '');
    const by = (certificate: X509Certificate) =>
      [one, other].findIndex(({ issuing }) => certificate.checkIssued(issuing.certificate));
    const turns = [shown(), shown(), shown()].map(by);
    assert.ok(turns[0] !== turns[1] && turns[0] === turns[2], turns.join());
    authorities.apply(firstRecord(authorities.generations(), other.issuing.caId, clock.now()));
    const first = shown();
    assert.match(first.subject, /^CN=controller@demo$/m);
    assert.deepEqual([by(first), shown().serialNumber], [1, first.serialNumber]);
    await clock.advance(13 * 3_600_000);
    assert.notEqual(shown().serialNumber, first.serialNumber);
    clock.jumpWall(-365 * 86_400_000);
    assert.ok(shown().validFromDate.getTime() <= clock.now(), 'the clock was set back');
    assert.equal(identity().ca?.match(/BEGIN CERTIFICATE/g)?.length, 2);
  } finally {
    authorities.close();
    await rm(caDir, { recursive: true });
  }
});
