// Tests the certificates of a node and its services while the clocks of all machines are wrong, and afterwards.
import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { test } from 'node:test';
import { dayMs } from '#model/core/time.ts';
import { validityOfCertificate } from '#pki/x509/certificate.ts';
import { isValidAt } from '#plan/certificates/lifetime.ts';
import { type Bed, cluster, configOf, joined, withBed } from '#agent/testing/testbed.ts';
import { hasJoined, nodeCertificates } from './node-certificate.ts';

const config = { ...configOf('node-1'), ...joined };
const serviceDirectory = `${config.data_dir}/mesh/certs/web`;

/** Checks whether the service has exactly one certificate, which is valid now. */
function isServiceCertified(bed: Bed): boolean {
  const [only, ...others] = bed.host.files.list(serviceDirectory).filter((name) => /^[0-9a-f]{64}$/.test(name));
  const pem = bed.host.files.read(`${serviceDirectory}/${only}/cert.pem`);
  if (pem === undefined || others.length > 0) return false;
  return isValidAt(validityOfCertificate(new X509Certificate(pem)), bed.clock.now());
}

const offsets = { '70 days ahead': 70 * dayMs, 'a year ahead': 365 * dayMs, 'a year behind': -365 * dayMs };

for (const [name, offsetMs] of Object.entries(offsets))
  test(`after the clocks were ${name}, the node and its service have valid certificates`, () =>
    withBed(async (bed) => {
      await bed.cluster('node-1');
      await bed.join();
      bed.run('node-1', joined);
      await bed.assign('web-0');
      await bed.untilState('web-0', 'ready');

      bed.clock.jumpWall(offsetMs);
      await bed.clock.advance(120_000);
      bed.clock.jumpWall(-offsetMs);
      await bed.clock.advance(120_000);

      assert.ok(isServiceCertified(bed));
      const { files } = bed.host.ports({ clusterId: cluster, nodeId: 'node-1', dataDir: config.data_dir });
      const own = nodeCertificates(config, files, bed.clock);
      await own.scan();
      assert.equal(own.current()?.state, 'good');
      assert.equal(await hasJoined(config, files, bed.clock), true);
      assert.equal(bed.host.gate.counts.get('engine.start'), 1);
    }));

test('a certificate that was issued while the clocks were 20 minutes ahead is replaced once they are right', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.clock.jumpWall(20 * 60_000);
    bed.run();
    await bed.assign('web-0');
    await bed.untilState('web-0', 'ready');

    bed.clock.jumpWall(-20 * 60_000);
    assert.ok(!isServiceCertified(bed));
    await bed.clock.until(() => isServiceCertified(bed), 60_000, 'a valid certificate');
  }));
