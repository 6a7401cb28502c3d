// What nodes report and ask about shells, volumes and images, on the real API with a store in memory.
import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { after, before, test } from 'node:test';
import { ownDirectory } from '#testing/owned.ts';
import { waitFor } from '#testing/scratch.ts';
import type { AuditRecord } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { createSigner, reportDebug, reportVolume, type SignerOptions } from '#api/signer-client.ts';
import { maxImages } from '#api/protocol.ts';
import { type Authorities, createAuthorities, saveAuthorities } from '#pki/ca/authority.ts';
import { CaDirectory } from '#pki/ca/ca-directory.ts';
import { issueLeaf } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { silentLog } from '#platform/silent-log.ts';
import { systemRandom } from '#platform/random.ts';
import { systemClock } from '#platform/time/clock.ts';
import { auditKey, openAuditChain } from '#store/audit/chain.ts';
import { MemoryStore } from '#store/testing/memory-store.ts';
import { type Api, type ApiOptions, createApi } from './server.ts';

const clusterId = 'demo';
const store = new MemoryStore(systemClock).client('controller');
let dir: string;
let authorities: Authorities;
let caDirectory: CaDirectory;
let api: Api;
/** What the controller answers about images. */
let neededImages: ApiOptions['neededImages'];

const put = (key: string, record: object) => store.transact([], [{ type: 'put', key, value: JSON.stringify(record) }]);

before(async () => {
  dir = await ownDirectory('run', 'api');
  authorities = createAuthorities({ clusterId, now: Date.now() });
  await saveAuthorities(dir, authorities);
  const ports = { store, clock: systemClock, random: systemRandom, log: silentLog, clusterId };
  caDirectory = await CaDirectory.open({ ...ports, caDir: dir });
  await put(keyOf(clusterId, 'cluster'), {
    cluster_id: clusterId,
    environment: 'test',
    created_at: timestamp(Date.now()),
  });
  await put(keyOf(clusterId, 'assignment', 'node-1', 'web', 'web-0'), {});
  await put(keyOf(clusterId, 'assignment', 'node-2', 'web', 'web-1'), {});
  const audit = openAuditChain({ ...ports, name: 'test', key: await auditKey(undefined) });
  api = await createApi({
    ...ports,
    authorities: caDirectory,
    audit,
    listen: '127.0.0.1:0',
    endpoints: () => ['http://127.0.0.1:1'],
    neededImages: (images) => neededImages?.(images),
  });
});

after(async () => {
  await api.close();
  caDirectory.close();
  await store.close();
  await rm(dir, { recursive: true, force: true });
});

/** How a node calls the API. */
function optionsOf(nodeId: string): SignerOptions {
  const { privateKey, privateKeyPem: keyPem } = generateKey();
  const identity = { clusterId, kind: 'node', name: nodeId } as const;
  const { certPem } = issueLeaf(authorities.issuing, { identity, publicKey: privateKey, now: Date.now() });
  const own = { certPem: certPem + authorities.issuing.certPem, keyPem, bundlePem: authorities.root.certPem };
  return {
    clusterId,
    nodeId,
    clock: systemClock,
    credentials: () => Promise.resolve(own),
    api: `https://127.0.0.1:${api.address.port}`,
  };
}

test('a node reports shells beside its own instances only, and is their actor', async () => {
  const options = optionsOf('node-1');
  const report = (instance: string) =>
    reportDebug(options, { user: 'anna', service: 'web', instance_id: instance, command: `debug ${instance}` });
  // The API needs a moment to read the CA of the cluster.
  await waitFor('the report to be accepted', () => report('web-0').then(() => true));
  await assert.rejects(report('web-1'), { code: 'api_denied' });
  const { kvs } = await store.list(prefixOf(clusterId, 'audit-record'));
  const acts = kvs
    .map(({ value }) => JSON.parse(value) as AuditRecord)
    .filter(({ action }) => action === 'debug_requested');
  assert.deepEqual(
    acts.map(({ actor, reason, subject }) => [actor, subject, reason]),
    [['spiffe://photoncloud/demo/node/node-1', 'instance/web/web-0', 'anna: debug web-0']],
  );
});

test('a node learns which images the cluster needs, and gets an error if the controller does not know that', async () => {
  const signer = createSigner(optionsOf('node-1'));
  const names = Array.from({ length: maxImages }, (_, at) => `registry.example/${'a'.repeat(490)}:${at}`);
  await waitFor('an answer', () =>
    assert.rejects(signer.neededImages(names), /does not know now which images/).then(() => true),
  );
  neededImages = (images) => images.slice(1);
  assert.deepEqual(await signer.neededImages(names), names.slice(1));
  await assert.rejects(signer.neededImages([...names, 'one-more']), /images is invalid/);
});

test('a node reports the deletion of a volume, and is its actor', async () => {
  const report = () => reportVolume(optionsOf('node-1'), { user: 'anna', volume: 'db-data' });
  await waitFor('the report to be accepted', () => report().then(() => true));
  const acts = (await store.list(prefixOf(clusterId, 'audit-record'))).kvs.map(
    ({ value }) => JSON.parse(value) as AuditRecord,
  );
  assert.deepEqual(
    acts
      .filter(({ action }) => action === 'volume_delete_requested')
      .map(({ actor, reason, subject }) => [actor, subject, reason]),
    [['spiffe://photoncloud/demo/node/node-1', 'volume db-data on node-1', 'anna']],
  );
});
