// Checks what a controller reports about an etcd with the cluster's CA during a CA rotation.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { startEtcd } from '#testing/etcd.ts';
import { StoreCertificates } from '#testing/store-certificates.ts';
import { systemClock } from '#platform/time/clock.ts';
import { silentLog } from '#platform/silent-log.ts';
import { CaDirectory } from '#pki/ca/ca-directory.ts';
import { createAuthorities, saveAuthorities } from '#pki/ca/authority.ts';
import { generationFacts, recordsOf } from '#pki/ca/authority-record.ts';
import { EtcdTlsCheck } from './check-etcd-tls.ts';

const clusterId = 'demo';

test('etcd accepts the next CA after a start with its root; a store without TLS or of another CA blocks no rotation', async () => {
  const caDir = await mkdtemp(join(tmpdir(), 'photoncloud-ca-'));
  const certificates = new StoreCertificates(clusterId);
  const previous = certificates.authorities;
  const next = createAuthorities({ clusterId, now: Date.now() });
  for (const authorities of [previous, next]) await saveAuthorities(caDir, authorities);
  const authorities = await CaDirectory.open({ caDir, clusterId, clock: systemClock, log: silentLog });
  const both = {
    authorities: [
      ...recordsOf(generationFacts(previous), 'signing', 0),
      ...recordsOf(generationFacts(next), 'published', 0),
    ],
  };
  const look = async (endpoints: readonly string[]): Promise<ReturnType<EtcdTlsCheck['current']>> => {
    authorities.apply(undefined);
    let changes = 0;
    const trust = new EtcdTlsCheck({
      endpoints: () => endpoints,
      authorities,
      clusterId,
      clock: systemClock,
      onChange: () => changes++,
    });
    authorities.apply(both);
    await waitFor('an answer', () => changes > 0 || endpoints[0]?.startsWith('http:') === true);
    const seen = trust.current();
    await trust.close();
    return seen;
  };
  let etcd = await startEtcd({ tls: certificates.tls() });
  try {
    assert.deepEqual(await look(etcd.endpoints), { takes: [previous.issuing.caId], shows: [previous.root.caId] });
    await etcd.stop();
    writeFileSync(certificates.caFile, previous.root.certPem + next.root.certPem);
    etcd = await startEtcd({ tls: certificates.tls() });
    const ids = [previous, next].map(({ issuing }) => issuing.caId);
    assert.deepEqual((await look(etcd.endpoints))?.takes.toSorted(), ids.toSorted());
    assert.equal(await look(['http://127.0.0.1:1']), undefined);
    const others = new StoreCertificates('others');
    const foreign = await startEtcd({ tls: others.tls() });
    const seen = await look(foreign.endpoints);
    await foreign.stop();
    others.close();
    assert.deepEqual([seen?.takes.toSorted(), seen?.shows], [ids.toSorted(), []]);
  } finally {
    await etcd.stop();
    certificates.close();
    authorities.close();
    await rm(caDir, { recursive: true });
  }
});
