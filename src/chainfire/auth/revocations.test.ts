// Certificates that are revoked in the store's own records no longer open it.
import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { after, before, test } from 'node:test';
import { StoreCertificates } from '#testing/store-certificates.ts';
import { Client } from '#chainfire/testing/client.ts';
import { type RunningServer, startChainfire } from '#chainfire/testing/subjects.ts';
import type { Draft, Message } from '#chainfire/wire/protobuf.ts';
import * as wire from '#chainfire/wire/etcd.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { type StoreClient, storeUser } from '#plan/access/access-roles.ts';
import { userFingerprint } from '#plan/certificates/revocation.ts';

const certificates = new StoreCertificates('prod');
let server: RunningServer;
let controller: Client;

/** A client with a new certificate, and its fingerprint. */
function clientOf(who: StoreClient): { connect: () => Client; fingerprint: string } {
  const { caFile, certFile, keyFile } = certificates.write(storeUser('prod', who), who);
  const [ca, cert, key] = [caFile, certFile, keyFile].map((file) => readFileSync(file)) as [Buffer, Buffer, Buffer];
  const fingerprint = new X509Certificate(cert).fingerprint256.replaceAll(':', '').toLowerCase();
  return { connect: () => new Client(server.url, { ca, cert, key }), fingerprint };
}

const auth = <T>(method: string, type: Message<T>, value: Draft<T>): Promise<wire.Done> =>
  controller.call(`Auth/${method}`, type, wire.Done, value);

/** Writes the record as a controller does. */
async function revoke(fingerprint: string, { cluster = 'prod', atMs = Date.now() } = {}): Promise<void> {
  const key = Buffer.from(keyOf(cluster, 'revoked-certificate', fingerprint));
  const value = Buffer.from(
    JSON.stringify({ fingerprint_sha256: fingerprint, reason: 'renewed', revoked_at: timestamp(atMs) }),
  );
  await controller.call('KV/Put', wire.PutRequest, wire.PutResponse, { key, value });
}

async function isAccepted(client: Client): Promise<boolean> {
  try {
    await client.call('Maintenance/Status', wire.Nothing, wire.StatusResponse, {});
    return true;
  } catch {
    return false;
  } finally {
    client.close();
  }
}

async function watchOf(client: Client) {
  const watch = client.open('Watch/Watch', wire.WatchRequest, wire.WatchResponse);
  watch.send({ create_request: { key: Buffer.from('a') } });
  assert.ok((await watch.next()).created);
  return watch;
}

before(async () => {
  const { certFile: cert, keyFile: key, caFile: clientCa } = certificates.tls();
  server = await startChainfire({ tls: { cert, key, clientCa } });
  controller = clientOf({ kind: 'controller' }).connect();
  for (const name of [
    'root',
    storeUser('prod', { kind: 'controller' }),
    storeUser('prod', { kind: 'node', name: 'a' }),
  ])
    await auth('UserAdd', wire.AuthUserAddRequest, { name, options: { no_password: true } });
  for (const name of ['root', storeUser('prod', { kind: 'controller' })])
    await auth('UserGrantRole', wire.AuthUserGrantRoleRequest, { user: name, role: 'root' });
  await auth('RoleAdd', wire.AuthRoleAddRequest, { name: 'node' });
  const perm = { permType: wire.permissionTypes.read, key: Buffer.from('a') };
  await auth('RoleGrantPermission', wire.AuthRoleGrantPermissionRequest, { name: 'node', perm });
  await auth('UserGrantRole', wire.AuthUserGrantRoleRequest, {
    user: storeUser('prod', { kind: 'node', name: 'a' }),
    role: 'node',
  });
});

after(async () => {
  controller.close();
  await server.stop();
  certificates.close();
});

test('a revoked certificate is refused, and its open watches end; only records of its own cluster count, and only with permissions', async () => {
  const node = { kind: 'node', name: 'a' } as const;
  const stolen = clientOf(node);
  const other = clientOf(node);
  const witness = clientOf(node);
  const watch = await watchOf(stolen.connect());
  const witnessWatch = await watchOf(witness.connect());

  // Without permissions, a node could write this record.
  await revoke(stolen.fingerprint);
  await revoke(other.fingerprint, { cluster: 'other' });
  assert.ok(await isAccepted(stolen.connect()));
  await revoke(stolen.fingerprint, { atMs: Date.now() + 3_600_000 });
  await auth('AuthEnable', wire.Nothing, {});
  assert.ok(await isAccepted(stolen.connect()));
  // The store checks all open connections at once.
  await revoke(witness.fingerprint);
  await assert.rejects(witnessWatch.next());
  await controller.call('KV/Put', wire.PutRequest, wire.PutResponse, { key: Buffer.from('a') });
  assert.equal((await watch.next()).events.length, 1);

  await revoke(stolen.fingerprint);
  await assert.rejects(watch.next());
  assert.equal(await isAccepted(stolen.connect()), false);
  assert.ok(await isAccepted(other.connect()));
});

test('a revocation by name, which any operator can write, locks out neither a controller nor a node', async () => {
  const atMs = Date.now() + 3_600_000;
  for (const client of [{ kind: 'node', name: 'a' }, { kind: 'controller' }] as const) {
    await revoke(userFingerprint(storeUser('prod', client)), { atMs });
    assert.ok(await isAccepted(clientOf(client).connect()), client.kind);
  }
});
