// A node with an order for a new repository, which it reaches through the APIs of test controllers.
import assert from 'node:assert/strict';
import { reachRepository } from '#api/repository-client.ts';
import type { TestApi } from '#controller/api/users/testing/api.ts';
import { type TargetKeys, targetSecret } from '#model/backups/backups.ts';
import type { BackupStorage, VolumeOrder } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { issueLeaf } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';

export async function orderedRepository(api: TestApi, storage: BackupStorage, keys: TargetKeys) {
  const { authorities, clock, clusterId, random } = api;
  const { vault } = api.apis[0] ?? assert.fail();
  const id = `n${random.hex(4)}`;
  const repository = { target: id, storage, path: `demo/_/${id}/0` };
  const key = keyOf(clusterId, 'volume-order', id, id);
  const order = (task: VolumeOrder['task']) =>
    api.put(key, { node_id: id, order_id: id, owner: 'backup/db/0', task, volumes: [], repository });
  await vault.put({ ...targetSecret(id), value: Buffer.from(JSON.stringify(keys)) }, 'operator', false);
  await Promise.all([api.put(keyOf(clusterId, 'node', id), {}), order('backup')]);
  const { privateKey: publicKey, privateKeyPem: keyPem } = generateKey();
  const { certPem } = issueLeaf(authorities.issuing, {
    identity: { clusterId, kind: 'node', name: id },
    publicKey,
    now: clock.now(),
  });
  const credentials = async () => ({
    certPem: certPem + authorities.issuing.certPem,
    keyPem,
    bundlePem: authorities.root.certPem,
  });
  const signer = { api: api.apis.map((_, at) => api.url(at)), credentials, clock, clusterId, nodeId: id };
  const reach = (orderId: string) => reachRepository(signer, orderId, new AbortController().signal);
  const endOrder = () => api.store.transact([], [{ type: 'delete', key }]);
  return {
    id,
    repository,
    password: await vault.repositoryPassword(repository.path),
    server: reach(id),
    reach,
    order,
    endOrder,
  };
}
