// Operators and admins, with their certificates at an embedded store with access control.
import assert from 'node:assert/strict';
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { StoreCertificates } from '#testing/store-certificates.ts';
import { type RunningServer, startChainfire } from '#chainfire/testing/subjects.ts';
import { runHere } from '#cli/testing/run.ts';
import { sha256Hex } from '#model/core/digest.ts';
import type { ClientCertificate } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { installPaths } from '#model/install/installation.ts';
import { createAuthorities, saveAuthorities } from '#pki/ca/authority.ts';
import { directRoles } from '#plan/access/access-roles.ts';
import { StoreAccess } from '#store/etcd/access.ts';
import { openEtcd } from '#store/etcd/client.ts';
import { checkRights } from './verify-access.ts';

const certificates = new StoreCertificates('demo');
let dir: string;
let server: RunningServer;

async function ctl(
  principal: string | undefined,
  ...args: string[]
): Promise<{ code: number; out: string; err: string }> {
  const config = principal === undefined ? [] : ['--config', join(dir, principal, 'config.toml')];
  const { printed, ended } = runHere([...config, ...args], { env: { HOME: dir } });
  return { code: await ended, ...printed };
}

async function done(principal: string | undefined, ...args: string[]): Promise<string> {
  const { code, out, err } = await ctl(principal, ...args);
  assert.equal(code, 0, `${args.join(' ')}: ${err}${out}`);
  return out;
}

const ca = (): string[] => ['--ca-dir', join(dir, 'ca')];
const credentials = (name: string, ...more: string[]): Promise<string> =>
  done(undefined, 'cluster', 'store', 'credentials', ...ca(), '--name', name, '--out', join(dir, name), ...more);

function fileOf(name: string, text: string): string {
  writeFileSync(join(dir, name), text);
  return join(dir, name);
}

before(async () => {
  dir = mkdtempSync(join(tmpdir(), 'photoncloud-people-'));
  const { certFile: cert, keyFile: key, caFile: clientCa } = certificates.tls();
  server = await startChainfire({ tls: { cert, key, clientCa }, quotaBytes: 8 * 2 ** 20 });
  await saveAuthorities(join(dir, 'ca'), certificates.authorities);
  const first = certificates.write('first', { kind: 'operator' });
  mkdirSync(join(dir, '.config/photoncloud'), { recursive: true });
  const files = `ca_file = "${first.caFile}"\ncert_file = "${first.certFile}"\nkey_file = "${first.keyFile}"`;
  fileOf(
    '.config/photoncloud/config.toml',
    `[cluster]\ncluster_id = "demo"\nendpoints = ["${server.url}"]\n${files}\n`,
  );
  await done(undefined, 'init', '--environment', 'test', ...ca());
  assert.match(await done(undefined, 'cluster', 'store', 'secure', ...ca()), /^the store is secured\n/);
  for (const role of directRoles) await credentials(role, '--role', role);
});

after(async () => {
  await server.stop();
  certificates.close();
  rmSync(dir, { recursive: true });
});

test('each role reads and writes exactly its records', async () => {
  for (const role of directRoles) {
    const client = { kind: 'operator', name: role, role } as const;
    const store = openEtcd({ endpoints: [server.url], ...certificates.write(role, client) });
    try {
      assert.deepEqual((await checkRights('demo', client, store)).wrong, []);
    } finally {
      await store.close();
    }
  }
});

test('a viewer or a deployer gets no credentials for the store, and learns how to log in', async () => {
  for (const role of ['viewer', 'deployer']) {
    const { code, err } = await ctl(
      undefined,
      'cluster',
      'store',
      'credentials',
      ...ca(),
      '--name',
      role,
      '--role',
      role,
      '--out',
      join(dir, role),
    );
    assert.deepEqual([code, existsSync(join(dir, role))], [2, false]);
    assert.match(err, /is not a role with direct access to the store.*user invite/s);
  }
  assert.doesNotMatch(await done(undefined, 'cluster', 'store', 'credentials', '--list', ...ca()), /viewer|deployer/);
});

test('an existing user without a known role gets one only with --role', async () => {
  const access = new StoreAccess('demo', {
    endpoints: [server.url],
    ...certificates.write('admin', { kind: 'operator', name: 'admin' }),
  });
  await access.apply([{ step: 'add_user', user: 'operator-carl@demo' }]).finally(() => access.close());
  const { code, err } = await ctl(
    undefined,
    'cluster',
    'store',
    'credentials',
    ...ca(),
    '--name',
    'carl',
    '--out',
    join(dir, 'carl'),
  );
  assert.deepEqual([code, existsSync(join(dir, 'carl'))], [2, false]);
  assert.match(err, /no known role.*--role operator/s);
  assert.match(await credentials('carl', '--role', 'operator'), /has the role operator/);
});

test('only an admin uses the commands for the whole store', async () => {
  for (const role of directRoles) assert.match(await done(role, 'user', 'whoami'), new RegExp(` ${role} +\\(all\\)`));
  assert.match((await ctl('operator', 'store', 'compact')).err, /expected the role admin/);
  await done('admin', 'store', 'compact');
});

test('credentials work wherever their directory is copied', async () => {
  await credentials('ben');
  renameSync(join(dir, 'ben'), join(dir, 'laptop'));
  await done('laptop', 'get', 'service');
});

test('a user keeps the role until an administrator names another; doctor and store credentials list all users', async () => {
  await credentials('anna', '--role', 'admin');
  assert.match(await credentials('anna', '--role', 'operator'), /^operator-anna@demo has the role operator until/);
  assert.match((await ctl('anna', 'store', 'compact')).err, /expected the role admin/);
  assert.match(await credentials('anna'), /^operator-anna@demo has the role operator until/);
  assert.match(await done(undefined, 'cluster', 'store', 'secure', ...ca()), /^the store is secured/);
  const operators = await done(undefined, 'cluster', 'store', 'credentials', '--list', ...ca());
  assert.match(operators, /^operator-anna@demo +operator$/m);
  assert.match(operators, /^operator-admin@demo +admin$/m);
  assert.match(operators, /^operator@demo +operator$/m);
  assert.match((await ctl('admin', 'doctor', 'store')).out, /store_users .*operator-anna@demo \(operator\)/);
  assert.match((await ctl('anna', 'doctor', 'store')).out, /store_users .*: operator-anna@demo \(operator\)\n/);
  const listed = async (): Promise<string[]> => {
    const all = JSON.parse(await done(undefined, 'get', 'client-certificate', '-o', 'json')) as {
      user: string;
      role: string;
    }[];
    return all.filter(({ user }) => user === 'operator-anna@demo').map(({ role }) => role);
  };
  assert.deepEqual(await listed(), ['operator', 'operator', 'operator']);
  await done(undefined, 'cluster', 'store', 'credentials', '--name', 'anna', '--revoke', ...ca());
  assert.deepEqual(await listed(), []);
  assert.doesNotMatch(await done(undefined, 'cluster', 'store', 'credentials', '--list', ...ca()), /anna/);
  const audit = await done(undefined, 'user', 'audit', 'list', '--subject', 'operator-anna@demo');
  assert.match(
    audit,
    /access_granted .* admin .*\n.*access_granted .* operator .*\n.*access_granted .* operator .*\n.*access_revoked/,
  );
});

test('a revoked certificate stays refused after its name has got a new one', async (t) => {
  await credentials('erik');
  const files = certificates.write('unlisted', { kind: 'operator', name: 'erik' });
  const readWithoutRecord = (): Promise<unknown> => {
    const store = openEtcd({ endpoints: [server.url], ...files });
    t.after(() => store.close());
    return store.get(keyOf('demo', 'cluster'));
  };
  await readWithoutRecord();
  await done('erik', 'get', 'node');
  await done(undefined, 'cluster', 'store', 'credentials', '--name', 'erik', '--revoke', ...ca());
  const renewed = ['--name', 'erik', '--role', 'admin', '--out', join(dir, 'erik-new')];
  await done(undefined, 'cluster', 'store', 'credentials', ...ca(), ...renewed);
  await done('erik-new', 'get', 'node');
  assert.notEqual((await ctl('erik', 'get', 'node')).code, 0);
  await assert.rejects(readWithoutRecord());
});

/** Writes more records of certificates for a user than one transaction can change. */
async function listManyCertificates(name: string, role: string): Promise<void> {
  const store = openEtcd({
    endpoints: [server.url],
    ...certificates.write(`${name}-2`, { kind: 'operator', name }),
  });
  try {
    for (let at = 0; at < 130; at++) {
      const fingerprint = sha256Hex(`${name}/${at}`);
      const record = {
        fingerprint_sha256: fingerprint,
        user: `operator-${name}@demo`,
        role,
        expires_at: '2999-01-01T00:00:00Z',
      };
      await store.transact(
        [],
        [{ type: 'put', key: keyOf('demo', 'client-certificate', fingerprint), value: JSON.stringify(record) }],
      );
    }
  } finally {
    await store.close();
  }
}

test('forged records of certificates do not keep the name of a user from being revoked', async () => {
  await credentials('finn');
  await listManyCertificates('finn', 'operator');

  await done(undefined, 'cluster', 'store', 'credentials', '--name', 'finn', '--revoke', ...ca());
  await done(undefined, 'cluster', 'store', 'credentials', ...ca(), '--name', 'finn', '--out', join(dir, 'finn-new'));

  assert.notEqual((await ctl('finn', 'get', 'node')).code, 0);
});

test('an admin with many certificates loses that role in all of them', async () => {
  await credentials('gina', '--role', 'admin');
  await listManyCertificates('gina', 'admin');

  await credentials('gina', '--role', 'operator');

  const all = JSON.parse(await done(undefined, 'get', 'client-certificate', '-o', 'json')) as ClientCertificate[];
  const roles = all.filter(({ user }) => user === 'operator-gina@demo').map(({ role }) => role);
  assert.deepEqual(roles, Array(132).fill('operator'));
});

test('revoking or lowering a certificate ends its invitations, and a renewal keeps them', async (t) => {
  const store = openEtcd({
    endpoints: [server.url],
    ...certificates.write('admin', { kind: 'operator', name: 'admin' }),
  });
  t.after(() => store.close());
  const key = keyOf('demo', 'credential', 'invitation', 'a'.repeat(16));
  // As root on a controller's machine creates it, with any role in the store.
  const inviter = { user: 'operator-dora@demo', sources: [`unlisted/${'b'.repeat(64)}`] };
  const invitation = {
    type: 'invitation',
    id: 'a'.repeat(16),
    user: 'mallory',
    roles: [{ role: 'admin' }],
    sources: [],
    inviter,
  };
  const value = JSON.stringify({ ...invitation, created_at: '2026-01-01T00:00:00Z' });
  const survives = async (name: string, ...flags: string[]): Promise<boolean> => {
    await store.transact([], [{ type: 'put', key, value }]);
    const { code, err } = await ctl(undefined, 'cluster', 'store', 'credentials', ...ca(), '--name', name, ...flags);
    const isKept = (await store.get(key)).kv !== undefined;
    assert.deepEqual([code, err.includes('Invite these users again: mallory')], [0, !isKept], err);
    return isKept;
  };
  const out = ['--out', join(dir, 'dora')];
  await credentials('dora', '--role', 'admin');
  assert.equal(await survives('dora', ...out), true);
  assert.equal(await survives('dora', ...out, '--role', 'operator'), false);
  assert.equal(await survives('dora', ...out), true);
  assert.equal(await survives('ben', '--revoke'), true);
  assert.equal(await survives('dora', '--revoke'), false);
});

test('whoami and can-i say that root is an admin for users, but only with the CA of this cluster', async (t) => {
  const answers = async () => [
    (await ctl('operator', 'auth', 'whoami')).err.includes('you are admin'),
    (await ctl('operator', 'auth', 'can-i', 'invite-user')).code,
  ];
  t.mock.method(process as { getuid(): number }, 'getuid', () => 0);
  const paths: { ca: string } = installPaths;
  const caDir = t.mock.property(paths, 'ca', join(dir, 'ca'));
  assert.deepEqual(await answers(), [true, 0]);
  await saveAuthorities(join(dir, 'other-ca'), createAuthorities({ clusterId: 'other', now: Date.now() }));
  caDir.mock.mockImplementation(join(dir, 'other-ca'));
  assert.deepEqual(await answers(), [false, 1]);
});

test('with the CA directory, an operator makes room in a full store', async (t) => {
  const store = openEtcd({
    endpoints: [server.url],
    ...certificates.write('admin', { kind: 'operator', name: 'admin' }),
  });
  t.after(() => store.close());
  const put = () => store.transact([], [{ type: 'put', key: 'fill', value: 'x'.repeat(500_000) }]);
  const fill = async (): Promise<void> => {
    for (let at = 0; at < 40; at++) await put();
  };
  await assert.rejects(fill(), { code: 'store_full' });
  assert.match(
    (await ctl('operator', 'store', 'compact', '--ca-dir', join(dir, 'absent'))).err,
    /expected the role admin.*as root/,
  );
  await saveAuthorities(join(dir, 'foreign-ca'), createAuthorities({ clusterId: 'demo', now: Date.now() }));
  assert.match(
    (await ctl('operator', 'store', 'compact', '--ca-dir', join(dir, 'foreign-ca'))).err,
    /expected the role admin/,
  );
  await done('operator', 'store', 'compact', ...ca());
  const { code, err } = await ctl('operator', 'store', 'defrag', ...ca());
  assert.deepEqual([code, err.match(/defragmenting/g)?.length], [0, 1], err);
  await put();
});
