// The roles of people, with their certificates at an embedded store with access control.
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { StoreCertificates } from '#e2e/harness/store-certificates.ts';
import { type RunningServer, startChainfire } from '#chainfire/testing/subjects.ts';
import { runHere } from '#cli/testing/run.ts';
import { saveAuthorities } from '#pki/ca/authority.ts';
import { personRoles } from '#plan/access/access-roles.ts';
import { openEtcd } from '#store/etcd/client.ts';
import { checkRights } from './verify-access.ts';

const certificates = new StoreCertificates('demo');
let dir: string;
let server: RunningServer;

async function ctl(person: string | undefined, ...args: string[]): Promise<{ code: number; out: string; err: string }> {
  const config = person === undefined ? [] : ['--config', join(dir, person, 'config.toml')];
  const { printed, ended } = runHere([...config, ...args], { env: { HOME: dir } });
  return { code: await ended, ...printed };
}

async function done(person: string | undefined, ...args: string[]): Promise<string> {
  const { code, out, err } = await ctl(person, ...args);
  assert.equal(code, 0, `${args.join(' ')}: ${err}${out}`);
  return out;
}

const ca = (): string[] => ['--ca-dir', join(dir, 'ca')];
const credentials = (name: string, ...more: string[]): Promise<string> =>
  done(undefined, 'store', 'credentials', ...ca(), '--name', name, '--out', join(dir, name), ...more);

function fileOf(name: string, text: string): string {
  writeFileSync(join(dir, name), text);
  return join(dir, name);
}

const service = 'kind: Service\nname: web\nprotocol: http\nports: {http: 80}\nrun: {image: x}\n';
const node = 'kind: Node\nnode_id: node-1\nip: 10.0.0.1\n';

before(async () => {
  dir = mkdtempSync(join(tmpdir(), 'photoncloud-people-'));
  const { certFile: cert, keyFile: key, caFile: clientCa } = certificates.tls();
  server = await startChainfire({ tls: { cert, key, clientCa } });
  await saveAuthorities(join(dir, 'ca'), certificates.authorities);
  const first = certificates.write('first', { kind: 'operator' });
  mkdirSync(join(dir, '.config/photoncloud'), { recursive: true });
  const files = `ca_file = "${first.caFile}"\ncert_file = "${first.certFile}"\nkey_file = "${first.keyFile}"`;
  fileOf('.config/photoncloud/config.toml', `[cluster]\ncluster_id = "demo"\nendpoints = ["${server.url}"]\n${files}\n`);
  await done(undefined, 'init', '--environment', 'test', ...ca());
  assert.match(await done(undefined, 'store', 'secure', ...ca()), /^the store is secured\n/);
  for (const role of personRoles) await credentials(role, '--role', role);
});

after(async () => {
  await server.stop();
  certificates.close();
  rmSync(dir, { recursive: true });
});

test('each role reads and writes exactly its records', async () => {
  for (const role of personRoles) {
    const client = { kind: 'operator', name: role, role } as const;
    const store = openEtcd({ endpoints: [server.url], ...certificates.write(role, client) });
    try {
      assert.deepEqual((await checkRights('demo', client, store)).wrong, []);
    } finally {
      await store.close();
    }
  }
});

test('a command that the role forbids writes nothing, exits with 1, and names the role that may do it', async () => {
  const both = fileOf('both.yaml', `${service}---\n${node}`);
  const refused = await ctl('deployer', 'apply', '-f', both);
  assert.equal(refused.code, 1);
  assert.match(refused.err, /you may not write node\/node-1: this needs the role operator\. .*--role operator/);
  assert.match((await ctl('viewer', 'get', 'service', 'web')).err, /there is no service\/web/);
  const web = fileOf('web.yaml', service);
  const viewer = await ctl('viewer', 'apply', '-f', web);
  assert.equal(viewer.code, 1);
  assert.match(viewer.err, /service\/web: this needs the role deployer/);
  await done('deployer', 'apply', '-f', web);
  await done('deployer', 'rollout', 'pause', 'web');
  await done('viewer', 'get', 'service', 'web');
  await done('operator', 'apply', '-f', both);
  assert.match((await ctl('deployer', 'node', 'cordon', 'node-1')).err, /this needs the role operator/);
  // The editor would write a file if it started.
  const edited = join(dir, 'edited');
  const { printed, ended } = runHere(['--config', join(dir, 'viewer/config.toml'), 'edit', 'service', 'web'], {
    env: { HOME: dir, EDITOR: `touch ${edited};` },
  });
  assert.equal(await ended, 1);
  assert.match(printed.err, /this needs the role deployer/);
  assert.throws(() => rmSync(edited), { code: 'ENOENT' });
  assert.match((await ctl('operator', 'store', 'compact')).err, /expected the role admin/);
  await done('admin', 'store', 'compact');
});

test('credentials work wherever their directory is copied', async () => {
  await credentials('ben', '--role', 'viewer');
  renameSync(join(dir, 'ben'), join(dir, 'laptop'));
  await done('laptop', 'get', 'service');
});

test('a person keeps the role until an administrator names another; doctor and store credentials list all people', async () => {
  await credentials('anna', '--role', 'admin');
  assert.match(await credentials('anna', '--role', 'viewer'), /^operator-anna@demo has the role viewer until/);
  assert.match((await ctl('anna', 'store', 'compact')).err, /expected the role admin/);
  assert.match(await credentials('anna'), /^operator-anna@demo has the role viewer until/);
  assert.match(await done(undefined, 'store', 'secure', ...ca()), /^the store is secured/);
  const people = await done(undefined, 'store', 'credentials', '--list', ...ca());
  assert.match(people, /^operator-anna@demo +viewer$/m);
  assert.match(people, /^operator-admin@demo +admin$/m);
  assert.match(people, /^operator@demo +operator$/m);
  assert.match((await ctl('admin', 'doctor', 'store')).out, /store_people .*operator-anna@demo \(viewer\)/);
  assert.match((await ctl('anna', 'doctor', 'store')).out, /store_people .*: operator-anna@demo \(viewer\)\n/);
  const listed = async (): Promise<string[]> => {
    const all = JSON.parse(await done(undefined, 'get', 'client-certificate', '-o', 'json')) as { user: string; role: string }[];
    return all.filter(({ user }) => user === 'operator-anna@demo').map(({ role }) => role);
  };
  assert.deepEqual(await listed(), ['viewer', 'viewer', 'viewer']);
  await done(undefined, 'store', 'credentials', '--name', 'anna', '--revoke', ...ca());
  assert.deepEqual(await listed(), []);
  assert.doesNotMatch(await done(undefined, 'store', 'credentials', '--list', ...ca()), /anna/);
  const audit = await done(undefined, 'audit', 'list', '--subject', 'operator-anna@demo');
  assert.match(audit, /access_granted .* admin .*\n.*access_granted .* viewer .*\n.*access_granted .* viewer .*\n.*access_revoked/);
});
