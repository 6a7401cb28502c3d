// Tests an agent during a CA rotation: which roots it trusts and reports, and when it requests new certificates.
import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { test } from 'node:test';
import type { Authorities } from '#pki/ca/authority.ts';
import { fingerprintSha256, readCertificates } from '#pki/x509/certificate.ts';
import { caIdOf } from '#pki/x509/keys.ts';
import { type Bed, cluster, joined, withBed } from '#agent/testing/testbed.ts';

const identity = { clusterId: cluster, nodeId: 'node-1', dataDir: '/data/node-1' };
const idsOf = (...generations: Authorities[]): string =>
  generations
    .map(({ root }) => root.caId)
    .sort()
    .join();
const trusted = async (bed: Bed): Promise<string> => ((await bed.node()).trusted_cas ?? []).join();
const bundle = (bed: Bed): string => {
  const roots = readCertificates(bed.host.files.read('/data/node-1/identity/bundle.pem') ?? '');
  return roots
    .map((root) => caIdOf(new X509Certificate(root).publicKey))
    .sort()
    .join();
};

/** Ids of the CAs that issued the certificates below a directory. */
function issuers(bed: Bed, directory: string): string[] {
  const names = bed.host.files.list(`/data/node-1/${directory}`).filter((name) => /^[0-9a-f]{64}$/.test(name));
  return names.map((name) => {
    const [, issuer = Buffer.alloc(0)] = readCertificates(
      bed.host.files.read(`/data/node-1/${directory}/${name}/cert.pem`) ?? '',
    );
    return caIdOf(new X509Certificate(issuer).publicKey);
  });
}

/** A node with a service in a cluster with one CA. */
async function begin(bed: Bed): Promise<void> {
  await bed.cluster('node-1');
  await bed.authorities();
  await bed.join();
  bed.run('node-1', joined);
  await bed.assign('web-0');
  await bed.untilState('web-0', 'ready');
  await bed.clock.until(
    async () => (await trusted(bed)) === idsOf(bed.authority.signing),
    60_000,
    'its root to be reported',
  );
}

test('an empty or damaged trust bundle is restored, and nothing stops meanwhile', () =>
  withBed(async (bed) => {
    await begin(bed);
    const file = '/data/node-1/identity/bundle.pem';
    const before = bed.host.files.read(file);
    for (const text of ['', 'not PEM']) {
      await bed.host.ports(identity).files.write(file, text, 0o644);
      await bed.clock.until(() => bed.host.files.read(file) === before, 60_000, `another in the place of '${text}'`);
    }
  }));

test('a published root is added to the bundle, and reported only after the sidecar has loaded it', () =>
  withBed(async (bed) => {
    await begin(bed);
    const { signing } = bed.authority;
    const serves = (await bed.host.ports(identity).sidecar('/data/node-1/mesh/admin.sock').services()) ?? [];
    assert.deepEqual(serves[0]?.trusts, [fingerprintSha256(signing.root.certPem)]);
    bed.host.deaf = { misses: 1, serves: new Map([['mesh-agent', serves]]) };
    const next = bed.authority.next(bed.clock.now());
    await bed.authorities();
    await bed.clock.until(() => bundle(bed) === idsOf(signing, next), 60_000, 'the bundle');
    await bed.clock.advance(1000);
    assert.equal(await trusted(bed), idsOf(signing), 'the sidecar has missed it');
    await bed.clock.until(async () => (await trusted(bed)) === idsOf(signing, next), 60_000, 'both to be reported');
    assert.deepEqual(
      [...issuers(bed, 'identity'), ...issuers(bed, 'mesh/certs/web')],
      [signing.issuing.caId, signing.issuing.caId],
    );
  }));

test('when another CA signs, all certificates are replaced gradually; a retired root is removed', () =>
  withBed(async (bed) => {
    await begin(bed);
    const previous = bed.authority.signing;
    const next = bed.authority.next(bed.clock.now());
    await bed.authorities();
    await bed.clock.until(async () => (await trusted(bed)) === idsOf(previous, next), 60_000, 'both to be reported');
    bed.authority.signing = next;
    await bed.authorities();
    await bed.clock.advance(60_000);
    const all = (): string[] => [...issuers(bed, 'identity'), ...issuers(bed, 'mesh/certs/web')];
    assert.ok(all().includes(previous.issuing.caId), 'not at once');
    await bed.clock.until(() => all().every((id) => id === next.issuing.caId), 3_700_000, 'new certificates');
    const signed = bed.host.gate.counts.get('signer.sign');
    await bed.clock.advance(600_000);
    assert.equal(bed.host.gate.counts.get('signer.sign'), signed, 'once');
    bed.authority.generations = [next];
    await bed.authorities();
    await bed.clock.until(async () => (await trusted(bed)) === idsOf(next), 60_000, 'the removal of the previous root');
    assert.equal(bundle(bed), idsOf(next));
  }));

test('a root that no controller has yet is requested again; a broken or deleted CA record changes nothing', () =>
  withBed(async (bed) => {
    await begin(bed);
    const { signing } = bed.authority;
    const next = bed.authority.next(bed.clock.now());
    await bed.authorities();
    bed.authority.generations = [signing];
    await bed.clock.advance(30_000);
    assert.deepEqual([bundle(bed), await trusted(bed)], [idsOf(signing), idsOf(signing)]);
    bed.authority.generations = [signing, next];
    await bed.clock.until(async () => (await trusted(bed)) === idsOf(signing, next), 120_000, 'both to be reported');
    await bed.put(`photoncloud/clusters/${cluster}/mtls/ca`, { authorities: 'broken' });
    await bed.clock.advance(30_000);
    await bed.delete(`photoncloud/clusters/${cluster}/mtls/ca`);
    await bed.clock.advance(30_000);
    assert.deepEqual([bundle(bed), await trusted(bed)], [idsOf(signing, next), idsOf(signing, next)]);
  }));
