import assert from 'node:assert/strict';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { collect, putAs } from '#ops/testing/context.ts';
import type { Tour } from '#ops/testing/tour.ts';
import { createAuthorities } from '#pki/ca/authority.ts';
import { generationFacts } from '#pki/ca/authority-record.ts';
import { issueLeaf } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';

const invalid = { code: 'invalid_argument' };

export const tour: Tour = async (ops, context) => {
  const now = context.clock.now();
  const authorities = createAuthorities({ clusterId: 'demo', now });
  const first = generationFacts(authorities);
  const next = generationFacts(createAuthorities({ clusterId: 'demo', now }));
  await ops.checkNoCa(context);
  await assert.rejects(
    ops.addFirstCa(context, { ...first, root: { ...first.root, fingerprint_sha256: 'x' } }),
    invalid,
  );
  assert.match((await ops.addFirstCa(context, first)).warnings.join(), /does not exist yet/);
  await assert.rejects(ops.checkNoCa(context), { code: 'already_exists' });
  const caIds = [first.issuing.ca_id];
  await putAs(context, keyOf('demo', 'controller', 'c'), {
    controller_id: 'c',
    api: ['https://10.0.0.2:8443'],
    master_key_ids: [],
    endpoints: [],
    node_addresses: [],
    ca_ids: caIds,
    version: '1',
  });

  const identity = { clusterId: 'demo', kind: 'service', name: 'web' } as const;
  const leaf = issueLeaf(authorities.issuing, { identity, publicKey: generateKey().privateKey, now });
  await putAs(context, keyOf('demo', 'issued-certificate', 'web', 'n'), {
    subject: 'spiffe://photoncloud/demo/service/web',
    node_id: 'n',
    ca_id: first.issuing.ca_id,
    serial: '1',
    not_before: timestamp(now),
    expires_at: timestamp(now + 86_400_000),
    fingerprint_sha256: leaf.fingerprintSha256,
  });
  await putAs(context, keyOf('demo', 'node-certificate', 'n'), 'broken');
  const listed = await collect(ops.listCertificates(context, {}));
  assert.equal(listed.result.at(-1)?.holder, 'service/web');
  assert.match(listed.events[0]?.message ?? '', /^skipped an invalid record/);
  const pem = { certificate: leaf.certPem + authorities.issuing.certPem, roots: authorities.root.certPem };
  assert.equal((await collect(ops.verifyCertificate(context, pem))).result.accepted, true);
  assert.equal(
    (await collect(ops.renewCertificates(context, { holder: 'service/web' }))).result.revoked_from,
    timestamp(now + 600_000),
  );
  const revoke = (selector: object) =>
    collect(ops.revokeCertificates(context, { ...selector, reason: 'stolen', reissue: true }));
  for (const selector of [{}, { holder: 'web' }, { fingerprint: '/'.repeat(64) }])
    await assert.rejects(revoke(selector), invalid);
  assert.equal((await revoke({ node: 'n' })).result.certificates.length, 1);
  assert.equal((await collect(ops.findCertificates(context, { name: 'web' }))).result[0]?.state, 'revoked');
  assert.equal((await collect(ops.verifyCertificate(context, pem))).result.accepted, false);

  assert.equal((await ops.checkCaRotation(context, { directory: 'ca', caIds })).length, 2);
  await assert.rejects(ops.startCaRotation(context, first), invalid);
  await ops.startCaRotation(context, next);
  assert.equal((await ops.caRotationStatus(context)).rotation?.to, next.issuing.ca_id);
  assert.equal((await ops.advanceCaRotation(context)).blocked, true);
};
