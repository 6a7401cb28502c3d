// Tests certificates from a controller whose clock is far ahead.
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { systemClock } from '#platform/time/clock.ts';
import { diskFiles as files } from '#platform/system/files.ts';
import type { Signer } from '#platform/ports.ts';
import { createAuthorities } from '#pki/ca/authority.ts';
import { readCsr } from '#pki/x509/csr.ts';
import { issueLeaf } from '#pki/ca/issue.ts';
import { Certificates } from './certificate-store.ts';
import { TrustBundle } from './trust-bundle.ts';

const dayMs = 86_400_000;
const identity = { clusterId: 'demo', kind: 'node', name: 'node-1' } as const;

test('a certificate that is not valid yet never replaces a valid one, but is used if there is no other', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'photoncloud-certificates-'));
  const { root, issuing } = createAuthorities({ clusterId: 'demo', now: Date.now() - dayMs });
  let nowMs = Date.now();
  let aheadMs = 0;
  const signer: Signer = {
    roots: () => Promise.resolve(root.certPem),
    reportRefusals: () => Promise.resolve(),
    neededImages: () => Promise.resolve([]),
    secrets: () => Promise.resolve([]),
    routeSecret: () => assert.fail(),
    routeCertificate: () => assert.fail(),
    sign: ({ csrPem }) => {
      const leaf = issueLeaf(issuing, { identity, publicKey: readCsr(csrPem).publicKey, now: nowMs + aheadMs });
      return Promise.resolve({ certPem: leaf.certPem, chainPem: issuing.certPem, bundlePem: root.certPem });
    },
  };
  const clock = { ...systemClock, now: () => nowMs };
  const bundle = new TrustBundle(files, join(directory, 'bundle.pem'));
  const certificates = new Certificates({ files, clock, directory: join(directory, 'node'), bundle, identity });
  try {
    await certificates.issue(signer);
    const first = certificates.current()?.fingerprint;
    nowMs = nowMs + 70 * dayMs;
    aheadMs = 365 * dayMs;
    await assert.rejects(certificates.issue(signer), /not valid before .*the agent keeps the current one/);
    assert.deepEqual([certificates.current()?.fingerprint, certificates.previous()], [first, []]);
    nowMs += 30 * dayMs;
    await certificates.issue(signer);
    assert.notEqual(certificates.current()?.fingerprint, first);

    // The clock of this node is ahead of the controller's.
    aheadMs = -70 * dayMs;
    nowMs += 500 * dayMs;
    await certificates.issue(signer);
    await assert.rejects(certificates.issue(signer), /already due for renewal/);
  } finally {
    await rm(directory, { recursive: true });
  }
});
