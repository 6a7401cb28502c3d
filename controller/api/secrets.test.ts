import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { after, before, test } from 'node:test';
import { callApi } from '#api/client.ts';
import { registerClient } from '#api/clients/register.ts';
import { ClusterSecrets } from '#api/cluster-secrets.ts';
import { paths } from '#api/protocol.ts';
import { ownDirectory } from '#e2e/harness/owned.ts';
import { waitFor } from '#e2e/harness/scratch.ts';
import { keyOf, prefixOf } from '#model/keys.ts';
import { schemaOf } from '#model/validation/schema.ts';
import { largestSecretBytes } from '#model/secrets.ts';
import { timestamp } from '#model/time.ts';
import { type Secrets, withSecrets } from '#ops/secrets/context.ts';
import { opContext } from '#ops/testing/context.ts';
import { createAuthorities, saveAuthorities } from '#pki/ca/authority.ts';
import { type CaDirectory, openCaDirectory } from '#pki/ca/ca-directory.ts';
import { issueLeaf } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import type { PersonRole } from '#plan/access/access-roles.ts';
import { systemRandom } from '#platform/random.ts';
import { silentLog } from '#platform/silent-log.ts';
import { systemClock } from '#platform/time/clock.ts';
import { auditKey, openAuditChain } from '#store/audit/chain.ts';
import { addMasterKey } from '#store/testing/master-key.ts';
import { MemoryStore } from '#store/testing/memory-store.ts';
import { type Api, createApi } from './server.ts';

const clusterId = 'demo';
const store = new MemoryStore(systemClock).client('controller');
const ports = { store, clock: systemClock, random: systemRandom, log: silentLog, clusterId };
const authorities = createAuthorities({ clusterId, now: Date.now() });
let dir: string;
let caDirectory: CaDirectory;
let api: Api;

const put = (key: string, record: unknown) => store.transact([], [{ type: 'put', key, value: JSON.stringify(record) }]);

before(async () => {
  dir = await ownDirectory('run', 'api');
  await saveAuthorities(dir, authorities);
  await addMasterKey(store, clusterId, dir);
  caDirectory = await openCaDirectory({ ...ports, caDir: dir });
  await put(keyOf(clusterId, 'cluster'), { cluster_id: clusterId, environment: 'test', created_at: timestamp(Date.now()) });
  const audit = openAuditChain({ ...ports, name: 'test', key: await auditKey(undefined) });
  api = await createApi({ ...ports, authorities: caDirectory, audit, listen: '127.0.0.1:0', endpoints: () => ['http://127.0.0.1:1'] });
  for (const kind of ['ca', 'controller'] as const)
    await waitFor(kind, async () => (await store.list(prefixOf(clusterId, kind))).kvs.length > 0);
});

after(async () => {
  await api.close();
  caDirectory.close();
  await store.close();
  await rm(dir, { recursive: true, force: true });
});

async function as<R>(role: PersonRole, use: (secrets: Secrets) => Promise<R>): Promise<R> {
  const certificate = await registerClient({ ...ports, user: role, role });
  const openSecrets = () => ClusterSecrets.open({ ...ports, user: role, certificate });
  try {
    return await withSecrets({ ...opContext(), openSecrets }, use);
  } finally {
    await certificate.close();
  }
}

function fetchAs(nodeId: string, body: object) {
  const { privateKey, privateKeyPem: keyPem } = generateKey();
  const { certPem } = issueLeaf(authorities.issuing, {
    identity: { clusterId, kind: 'node', name: nodeId },
    publicKey: privateKey,
    now: Date.now(),
  });
  const own = { certPem: certPem + authorities.issuing.certPem, keyPem };
  return callApi(`https://127.0.0.1:${api.address.port}`, {
    method: 'POST',
    path: paths.instanceSecrets,
    roots: authorities.root.certPem,
    own,
    body,
  });
}

test("a deployer writes and reads the largest value; a viewer gets nothing, and no person gets the cluster's keys", async () => {
  const content = { scope: 'shop', name: 'large', value: randomBytes(largestSecretBytes) };
  await as('deployer', (secrets) => secrets.put(content));
  assert.deepEqual((await as('deployer', (secrets) => secrets.read(content))).value, content.value);
  await assert.rejects(
    as('viewer', (secrets) => secrets.read(content)),
    /needs the role deployer/,
  );
  await assert.rejects(
    as('viewer', (secrets) => secrets.versionsOf([content])),
    { code: 'api_denied' },
  );
  await assert.rejects(
    as('admin', (secrets) => secrets.read({ scope: '_cluster', name: 'version-key' })),
    { code: 'api_denied' },
  );
});

test('a node gets the version that its assignment names, and only while it has the assignment', async () => {
  const { version } = await as('deployer', (secrets) => secrets.put({ scope: '_', name: 'token', value: Buffer.from('one') }));
  await as('deployer', (secrets) => secrets.put({ scope: '_', name: 'token', value: Buffer.from('two') }));
  const asked = { service: 'web', instance_id: 'web-0' };
  const key = keyOf(clusterId, 'assignment', 'node-1', 'web', 'web-0');
  const [example] = schemaOf('assignment').examples as object[];
  await put(key, { ...example, ...asked, node_id: 'node-1', run: { image: 'web:1', secrets: [{ name: 'token', version }] } });
  for (const node of ['node-1', 'node-2']) await put(keyOf(clusterId, 'node', node), {});
  assert.deepEqual((await fetchAs('node-1', asked)).fields, { secrets: [{ name: 'token', version, value: btoa('one') }] });
  assert.equal((await fetchAs('node-2', asked)).status, 403);
  await store.transact([], [{ type: 'delete', key: keyOf(clusterId, 'secret-value', '_', 'token', version) }]);
  const { fields, status } = await fetchAs('node-1', asked);
  assert.deepEqual([status, fields['message']], [503, `secret/token: has no version ${version}`]);
  await store.transact([], [{ type: 'delete', key }]);
  assert.equal((await fetchAs('node-1', asked)).status, 403);
});
