// Two APIs with CA directories of their own, on one simulated store.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { callApi } from '#api/client.ts';
import { askAboutKey, ClusterSecrets } from '#api/cluster-secrets.ts';
import { paths } from '#api/protocol.ts';
import { ownDirectory } from '#testing/owned.ts';
import { waitFor } from '#testing/scratch.ts';
import { passwordSecret, targetSecret } from '#model/backups/backups.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { MasterKeys, SecretValue } from '#model/core/generated.ts';
import { keyOf, prefixOf, secretsPrefix } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { defaultSecret, inheritedSecret } from '#model/stacks/defaults.ts';
import { type KeysContext, rotateKey, splitNewKey, unsealKey } from '#ops/secrets/master-key.ts';
import { clusterStatus } from '#ops/explain/status.ts';
import { collect, putAs } from '#ops/testing/context.ts';
import { createAuthorities, saveAuthorities } from '#pki/ca/authority.ts';
import { CaDirectory } from '#pki/ca/ca-directory.ts';
import { issueLeaf, issueStoreCertificate } from '#pki/ca/issue.ts';
import { MasterKeyFiles, masterKeyOf } from '#pki/ca/master-keys.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { parseShare, shareText } from '#plan/secrets/master-key-shares.ts';
import type { Operation } from '#platform/ports.ts';
import { systemRandom } from '#platform/random.ts';
import { silentLog } from '#platform/silent-log.ts';
import { systemClock } from '#platform/time/clock.ts';
import { auditKey, openAuditChain } from '#store/audit/chain.ts';
import { addMasterKey } from '#store/testing/master-key.ts';
import { MemoryStore } from '#store/testing/memory-store.ts';
import { withTransact } from '#store/overriding.ts';
import { createApi } from '#controller/api/server.ts';
import { whyForbidden } from '#plan/access/authorize.ts';

const clusterId = 'demo';
const passphrase = 'correct horse';
const authorities = createAuthorities({ clusterId, now: Date.now() - 86_400_000 });
const writesValue = (operations: readonly Operation[]): boolean =>
  operations.some(({ key }) => key.startsWith(secretsPrefix(clusterId)));

/** Only the first directory has the key at the start. `hooks.before` runs before each transaction of a controller. */
async function bed(t: TestContext) {
  const store = new MemoryStore(systemClock).client('all');
  const ports = { store, clock: systemClock, random: systemRandom, log: silentLog, clusterId };
  const hooks: { before?: ((operations: readonly Operation[]) => Promise<void> | void) | undefined } = {};
  const hooked = withTransact(store, async (guards, operations) => {
    await hooks.before?.(operations);
    return store.transact(guards, operations);
  });
  const dirs = [await ownDirectory('run', 'keys'), await ownDirectory('run', 'keys')] as const;
  const running = new Map<string, { url: string; close(): Promise<void> }>();
  const all = async (prefix: string): Promise<string[]> => (await store.list(prefix)).kvs.map(({ value }) => value);
  const start = async (...caDirs: string[]): Promise<void> => {
    for (const caDir of caDirs) {
      const directory = await CaDirectory.open({ ...ports, caDir, passphrase });
      const own = {
        ...ports,
        store: hooked,
        authorities: directory,
        listen: '127.0.0.1:0',
        endpoints: () => ['http://127.0.0.1:1'],
      };
      const api = await createApi({
        ...own,
        audit: openAuditChain({ ...own, name: 'test', key: await auditKey(undefined) }),
      });
      const url = `https://127.0.0.1:${api.address.port}`;
      running.set(caDir, { url, close: () => api.close().finally(() => directory.close()) });
      await waitFor('its record', async () => (await all(prefixOf(clusterId, 'controller'))).join().includes(url));
      await waitFor('its API', () =>
        callApi(url, { method: 'GET', path: paths.health, roots: authorities.root.certPem }),
      );
    }
  };
  const stop = async (...caDirs: string[]): Promise<void> => {
    for (const caDir of caDirs) await running.get(caDir)?.close();
    for (const caDir of caDirs) running.delete(caDir);
  };
  const audit = openAuditChain({ ...ports, name: 'test', key: await auditKey(undefined) });
  const principal = { ...ports, user: 'anna', certificate: undefined };
  const context: KeysContext = {
    ...ports,
    audit,
    operator: 'anna',
    signal: t.signal,
    askAboutKey: (...asked) => askAboutKey(principal, ...asked),
  };
  const secrets = await ClusterSecrets.open(principal);
  t.after(async () => {
    await stop(...dirs);
    await secrets.close();
    await store.close();
    for (const dir of dirs) await rm(dir, { recursive: true });
  });
  for (const dir of dirs) await saveAuthorities(dir, authorities);
  await addMasterKey(store, clusterId, dirs[0]);
  await putAs(context, keyOf(clusterId, 'cluster'), {
    cluster_id: clusterId,
    environment: 'test',
    created_at: timestamp(Date.now()),
  });
  await start(...dirs);
  const findings = async (): Promise<string> =>
    (await clusterStatus(context)).findings.flatMap(({ reason }) => (reason === 'no_leader' ? [] : reason)).join();
  await waitFor('both to have the key', async () => (await findings()) === '');
  return {
    all,
    context,
    dirs,
    findings,
    hooks,
    ports,
    running,
    secrets,
    start,
    stop,
    set: (name: string, text: string) => secrets.put({ scope: '_', name, value: Buffer.from(text) }),
    read: async (name: string) => String((await secrets.read({ scope: '_', name })).value),
    rotate: async (input: Parameters<typeof rotateKey>[1] = {}) =>
      (await collect(rotateKey(context, input))).result.key_id,
    record: async () => JSON.parse((await all(keyOf(clusterId, 'master-keys'))).join()) as MasterKeys,
    keysOfValues: async () => [
      ...new Set((await all(secretsPrefix(clusterId))).map((text) => (JSON.parse(text) as SecretValue).key_id)),
    ],
    onDisk: () => Promise.all(dirs.map((dir) => new MasterKeyFiles(dir).ids())),
  };
}

test('after a rotation, the store and its history have only values of the new key, which is encrypted on each disk', async (t) => {
  const { all, dirs, keysOfValues, onDisk, ports, read, rotate, set } = await bed(t);
  await set('a', 'one');
  const { revision } = await ports.store.list('');
  const id = await rotate();
  assert.deepEqual([await keysOfValues(), await onDisk(), await read('a')], [[id], [[id], [id]], 'one']);
  await assert.rejects(ports.store.list(secretsPrefix(clusterId), { revision }), { code: 'store_compacted' });
  const { key } = await new MasterKeyFiles(dirs[1], passphrase).read(id);
  assert.match(await readFile(join(dirs[1], `master-${id}.key`), 'utf8'), /ENCRYPTED/);
  for (const encoding of ['hex', 'base64'] as const)
    assert.ok(!(await all('')).join().includes(key.toString(encoding)));
});

test('a value that is encrypted before a switch of the key, and written after it, is encrypted again', async (t) => {
  const { context, dirs, hooks, ports, record, set } = await bed(t);
  await set('early', 'one');
  const key = masterKeyOf();
  for (const dir of dirs) await new MasterKeyFiles(dir).save(key);
  const { current: previous } = await record();
  await waitFor('both to read it', async () => JSON.stringify(await ports.store.list('')).split(key.id).length === 3);
  const written: string[] = [];
  hooks.before = async (operations) => {
    const late = operations.find((operation) =>
      operation.key.startsWith(prefixOf(clusterId, 'secret-value', '_', 'late')),
    );
    if (late?.type !== 'put' || operations.length === 1) return;
    if (written.push((JSON.parse(late.value) as SecretValue).key_id) === 1)
      await putAs(context, keyOf(clusterId, 'master-keys'), { current: key.id, previous });
  };
  await set('late', 'two');
  assert.deepEqual([written[0], written.at(-1)], [previous, key.id]);
});

test('if all controllers stop in the middle of the values, both keys work, and the next controller finishes', async (t) => {
  const { context, dirs, hooks, keysOfValues, onDisk, read, record, set, start, stop } = await bed(t);
  for (const name of ['a', 'b', 'c']) await set(name, name);
  const stuck = Promise.withResolvers<void>();
  let left = 2;
  hooks.before = (operations) => {
    if (!writesValue(operations) || left-- > 0) return;
    stuck.resolve();
    throw new PhotonError('store_unreachable', 'cut');
  };
  const { key_id: id } = await context.askAboutKey({ action: 'rotate' });
  await stuck.promise;
  assert.deepEqual([(await keysOfValues()).length, await Promise.all(['a', 'b', 'c'].map(read))], [2, ['a', 'b', 'c']]);
  await stop(...dirs);
  hooks.before = undefined;
  await start(dirs[1]);
  await waitFor('the end', async () => (await record()).retired);
  await stop(dirs[1]);
  await start(dirs[0]);
  await waitFor('the previous key to be deleted', async () => (await onDisk())[0]?.length === 1);
  assert.deepEqual([await keysOfValues(), await Promise.all(['a', 'b', 'c'].map(read))], [[id], ['a', 'b', 'c']]);
});

test('a controller that has missed a rotation writes nothing, keeps its key, and later fetches the new one', async (t) => {
  const { dirs, findings, keysOfValues, onDisk, record, rotate, set, start, stop } = await bed(t);
  const { current: old } = await record();
  await set('a', 'a');
  await stop(dirs[1]);
  const id = await rotate();
  await stop(dirs[0]);
  await writeFile(join(dirs[1], `master-${id}.key`), 'damaged', { mode: 0o600 });
  await start(dirs[1]);
  await assert.rejects(set('b', 'b'), new RegExp(`lacks the master key ${id}`));
  await assert.rejects(rotate(), /lacks the master key/);
  assert.deepEqual(
    [await findings(), await keysOfValues(), (await onDisk())[1]?.includes(old)],
    ['master_key_lost', [id], true],
  );
  await start(dirs[0]);
  await waitFor('only the new key', async () => (await onDisk()).join() === `${id},${id}`);
  await waitFor('the repaired file', () => new MasterKeyFiles(dirs[1], passphrase).read(id));
});

test('a controller that lacks the key says why it cannot save it', async (t) => {
  const { context, dirs, record, start, stop } = await bed(t);
  await stop(dirs[1]);
  const file = join(dirs[1], `master-${(await record()).current}.key`);
  await rm(file);
  await mkdir(file);
  await start(dirs[1]);
  await waitFor('the cause', async () => {
    const { message = '' } =
      (await clusterStatus(context)).findings.find(({ reason }) => reason === 'master_key_missing') ?? {};
    return /lacks the master key \w+: could not \w+ a key: .*master-/.test(message);
  });
});

test('only a controller of this cluster gets the key, and only an operator rotates, seals or unseals', async (t) => {
  const { all, dirs, record, running } = await bed(t);
  const { current: id } = await record();
  const { privateKey: publicKey, privateKeyPem: keyPem } = generateKey();
  const request = { clusterId, publicKey, now: Date.now(), lifetimeMs: 3_600_000 };
  const { issuing } = authorities;
  const foreign = createAuthorities({ clusterId, now: Date.now() });
  const statusOf = async ({ certPem }: { certPem: string }): Promise<number> => {
    const call = {
      method: 'POST',
      path: paths.keyOfPeer,
      roots: authorities.root.certPem,
      own: { certPem, keyPem },
      body: { id },
    } as const;
    return (await callApi(running.get(dirs[0])?.url ?? '', call)).status;
  };
  const certificates = [
    issueStoreCertificate(issuing, { ...request, client: { kind: 'controller' } }),
    issueStoreCertificate(issuing, {
      ...request,
      client: { kind: 'controller' },
      now: Date.now() - 7_200_000,
      lifetimeMs: 1000,
    }),
    issueStoreCertificate(foreign.issuing, { ...request, client: { kind: 'controller' } }),
    issueStoreCertificate(issuing, { ...request, client: { kind: 'operator', name: 'controller' } }),
    issueLeaf(issuing, { ...request, identity: { clusterId, kind: 'node', name: 'controller' } }),
  ];
  assert.deepEqual(await Promise.all(certificates.map(statusOf)), [200, 401, 401, 401, 401]);
  assert.match((await all(prefixOf(clusterId, 'audit-record'))).join(), /master_key_sent/);
  for (const roles of [[{ role: 'viewer' }], [{ role: 'deployer' }], [{ role: 'admin', stack: 'shop' }]] as const)
    assert.match(whyForbidden({ name: 'ben', roles }, { type: 'master-key' }) ?? '', /needs the role operator/);
});

test('a sealed key is on no disk, and only three different, genuine shares of it unseal the cluster', async (t) => {
  const { all, context, dirs, findings, onDisk, read, rotate, set, start, stop } = await bed(t);
  await set('a', 'a');
  const { shares: unused } = await splitNewKey(context, {});
  const { shares } = await splitNewKey(context, {});
  await rotate({ shares });
  assert.deepEqual(await onDisk(), [[], []]);
  await assert.rejects(rotate(), /would be on disk/);
  await stop(...dirs);
  await start(...dirs);
  assert.equal(await findings(), 'sealed');
  await assert.rejects(read('a'), { message: /is sealed/, next: /cluster unseal/ });
  await assert.rejects(splitNewKey(context, {}), /is sealed/);
  const give = async (...given: (string | undefined)[]) =>
    (await unsealKey(context, { shares: given.map(String) })).shares_needed;
  await assert.rejects(give(unused[0]), /which the cluster does not use/);
  const third = parseShare(shares[2] ?? '');
  const forged = shareText({ ...third, data: randomBytes(32).toString('hex') + third.data.slice(-2) });
  await assert.rejects(give(shares[0], shares[1], forged), /is forged/);
  assert.deepEqual(
    [await give(shares[4]), await give(shares[4]), await give(shares[1]), await give(shares[3])],
    [2, 2, 1, 0],
  );
  assert.equal(await read('a'), 'a');
  const stored = (await all('')).join();
  for (const share of shares) assert.ok(!stored.includes(parseShare(share).data));
  for (const action of ['split', 'sealed', 'current', 'retired', 'share_given'])
    assert.ok(stored.includes(`master_key_${action}`), action);
});

test('the advice for a sealed cluster names single sign-on only while the OIDC settings have unseal', async (t) => {
  const { context, dirs, read, record, rotate, set, start, stop } = await bed(t);
  await set('a', 'a');
  await rotate({ shares: (await splitNewKey(context, {})).shares });
  await stop(...dirs);
  const keys = await record();
  const oidc = { issuer: 'https://login.example.com', client_id: 'cluster', roles: [{ group: 'ops', role: 'admin' }] };
  const unseal = { client_id: 'unseal', tang_url: 'https://tang.example.com' };
  await putAs(context, keyOf(clusterId, 'master-keys'), { ...keys, bound: [{ id: keys.current, jwe: 'a.b.c.d.e' }] });
  await putAs(context, keyOf(clusterId, 'oidc'), { ...oidc, unseal });
  await start(...dirs);

  const namesLogin = async (): Promise<boolean> =>
    JSON.stringify(await clusterStatus(context)).includes('log in with single sign-on');
  await waitFor('the advice to log in', namesLogin);
  await assert.rejects(read('a'), { next: /single sign-on/ });

  await putAs(context, keyOf(clusterId, 'oidc'), oidc);
  await waitFor('the advice without a login', async () => !(await namesLogin()));
  await assert.rejects(read('a'), { next: /^give three shares/i });
});

test('after the loss of the key, a new one needs --key-is-lost, and secrets can be set again', async (t) => {
  const { dirs, read, record, rotate, set, start, stop } = await bed(t);
  await set('a', 'a');
  await assert.rejects(rotate({ is_lost: true }), /is not lost/);
  await stop(...dirs);
  for (const dir of dirs) await new MasterKeyFiles(dir).remove((await record()).current);
  await start(...dirs);
  const id = await rotate({ is_lost: true });
  assert.deepEqual(await record(), { current: id });
  await assert.rejects(read('a'), { message: /no longer has/, next: 'Set the secret again' });
  await set('a', 'again');
  assert.equal(await read('a'), 'again');
});

test('a stack keeps its defaults through a rotation, even after a theft', async (t) => {
  const { context, keysOfValues, rotate, secrets } = await bed(t);
  const { version } = await secrets.put({ ...defaultSecret('A'), value: Buffer.from('a') });
  await putAs(context, keyOf(clusterId, 'stack', 'shop'), { stack: 'shop', inherits: ['A'] });
  const id = await rotate({ is_stolen: true });
  const { value } = await secrets.read(inheritedSecret('shop'));
  assert.deepEqual([JSON.parse(String(value)), await keysOfValues()], [[{ name: 'A', version, value: 'a' }], [id]]);
});

test('after a theft, backups keep their password, and their target its keys', async (t) => {
  const { all, rotate, secrets } = await bed(t);
  await secrets.put({ ...targetSecret('default'), value: Buffer.from('keys') });
  const readPassword = async () => String((await secrets.read(passwordSecret('stacks/shop'))).value);
  const password = await readPassword();

  await rotate({ is_stolen: true });
  assert.match(
    (await all(prefixOf(clusterId, 'secret-value', '_cluster'))).join(),
    RegExp(targetSecret('default').name),
  );
  assert.equal(await readPassword(), password);
});

test("after a theft, the cluster's own keys are replaced when the rotation has ended, and values stay", async (t) => {
  const { all, context, hooks, read, rotate, secrets, set } = await bed(t);
  const { version } = await set('a', 'a');
  const content = { scope: '_', name: 'a', value: Buffer.from('a') };
  const own = async () => [
    await secrets.publicKey(),
    await secrets.internalRoot(),
    ...(await secrets.versionsOf([content])),
  ];
  const before = await own();
  let early: Promise<unknown> | undefined;
  hooks.before = async (operations) => {
    if (writesValue(operations.filter(({ type }) => type === 'put')))
      await (early ??= context.askAboutKey({ action: 'replace-own' }).catch((thrown: PhotonError) => thrown.code));
  };
  await rotate();
  assert.deepEqual([await early, await own()], ['conflict', before]);
  await rotate({ is_stolen: true });
  assert.deepEqual(await all(prefixOf(clusterId, 'secret-value', '_cluster')), []);
  assert.equal(new Set([...before, ...(await own())]).size, 6);
  assert.deepEqual([await read('a'), (await secrets.read(content)).version], ['a', version]);
  assert.match((await all('')).join(), /master_key_own_keys_replaced/);
});
