// Tests doctor on a machine with an agent and a controller: real files, a store in memory, and a simulated container
// engine.
import assert from 'node:assert/strict';
import { chmodSync, mkdirSync, mkdtempSync, rmSync, writeFileSync, readFileSync, renameSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { stringify } from 'smol-toml';
import { sha256Hex } from '#model/core/digest.ts';
import { createScratch, freePort, startProgram } from '#testing/scratch.ts';
import { answering, mainFile } from '#chainfire/testing/subjects.ts';
import { keyOf } from '#model/core/keys.ts';
import { pathsOf } from '#model/nodes/node-files.ts';
import { timestamp } from '#model/core/time.ts';
import { type Authorities, createAuthorities, saveAuthorities } from '#pki/ca/authority.ts';
import { type IssuedLeaf, issueLeaf } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import type { SpiffeIdentity } from '#pki/spiffe.ts';
import type { Finding } from '#plan/core/finding.ts';
import { putWithLease } from '#store/testing/helpers.ts';
import { servesOneUser } from './machine.ts';
import { ctl, testContext } from '#cli/testing/context.ts';
import { putAs } from '#ops/testing/context.ts';
import { runHere } from '#cli/testing/run.ts';
import { storeOfAgent } from './agent.ts';

const context = testContext({ output: 'json' });
const now = context.clock.now();
const dir = mkdtempSync(join(tmpdir(), 'photoncloud-doctor-'));
const paths = pathsOf(join(dir, 'data'));
const caDir = join(dir, 'ca');
const agentConfig = join(dir, 'node-agent.toml');
const socket = join(dir, 'docker.sock');
const engine = createServer((request, answer) =>
  answer.end(
    JSON.stringify(
      request.url === '/v1.50/info'
        ? { LiveRestoreEnabled: true }
        : {
            Version: '28.2.2',
            ApiVersion: '1.50',
            Components: [{ Name: 'Engine' }, { Name: 'runc', Version: '1.3.3' }],
          },
    ),
  ),
);
const authorities = createAuthorities({ clusterId: 'demo', now });

/** Writes a key and a certificate to the agent's paths. */
function place(
  { issuing }: Authorities,
  kind: SpiffeIdentity['kind'],
  name: string,
  directory: string,
): { leaf: IssuedLeaf; cert: string; key: string } {
  const { privateKey, privateKeyPem } = generateKey();
  const leaf = issueLeaf(issuing, { identity: { clusterId: 'demo', kind, name }, publicKey: privateKey, now });
  const own = join(directory, leaf.fingerprintSha256);
  const files = { cert: join(own, 'cert.pem'), key: join(own, 'key.pem') };
  mkdirSync(own, { recursive: true, mode: 0o700 });
  writeFileSync(files.cert, leaf.certPem + issuing.certPem);
  writeFileSync(files.key, privateKeyPem, { mode: 0o600 });
  return { leaf, ...files };
}

/** Writes the configuration of a sidecar like the agent, and returns its path. */
function configure(name: string, { cert, key }: { cert: string; key: string }): string {
  const config = { service: { name }, mtls: { ca_cert_path: paths.bundle, cert_path: cert, key_path: key } };
  const file = join(paths.meshConfig, `${name}.toml`);
  mkdirSync(paths.savedMeshConfig, { recursive: true });
  writeFileSync(
    join(paths.savedMeshConfig, `${name}.json`),
    JSON.stringify({ digest: sha256Hex(stringify(config)), config }),
  );
  writeFileSync(file, stringify(config));
  return file;
}

let serviceKey: string;

before(async () => {
  await saveAuthorities(caDir, authorities);
  mkdirSync(paths.meshConfig, { recursive: true, mode: 0o700 });
  const node = place(authorities, 'node', 'node-1', paths.identity);
  const web = place(authorities, 'service', 'web', join(paths.certificates, 'web'));
  serviceKey = web.key;
  writeFileSync(paths.bundle, authorities.root.certPem);
  configure('web', web);
  writeFileSync(
    agentConfig,
    `data_dir = "${join(dir, 'data')}"\n[cluster]\ncluster_id = "demo"\nendpoints = ["http://10.0.0.1:2379"]\n[node]\nnode_id = "node-1"\n[docker]\nsocket = "${socket}"\n`,
  );
  await new Promise<void>((resolve) => engine.listen(socket, resolve));
  await records(node.leaf, web.leaf);
});

after(() => {
  engine.close();
  rmSync(dir, { recursive: true, force: true });
});

async function records(node: IssuedLeaf, web: IssuedLeaf): Promise<void> {
  const named = (leaf: IssuedLeaf) => ({
    subject: leaf.subject,
    ca_id: leaf.caId,
    expires_at: timestamp(leaf.notAfter),
    fingerprint_sha256: leaf.fingerprintSha256,
  });
  const put = (kind: Parameters<typeof keyOf>[1], ids: string[], record: object) =>
    putAs(context, keyOf('demo', kind, ...ids), record);
  await put('cluster', [], { cluster_id: 'demo', environment: 'dev', created_at: timestamp(now) });
  await put('node', ['node-1'], { node_id: 'node-1', ip: '10.0.0.1', last_heartbeat: timestamp(now) });
  const alive = {
    session: '0123456789abcdef',
    agent_uid: '0123456789abcdef',
    machine_id: 'm',
    boot_id: 'b',
    version: '1',
  };
  await putWithLease(context.store, keyOf('demo', 'liveness', 'node-1'), alive);
  const lists = { api: [], master_key_ids: [], endpoints: [], node_addresses: [], ca_ids: [] };
  await put('controller', ['c-1'], { controller_id: 'c-1', version: '1', ...lists });
  await put('node-certificate', ['node-1'], { ...named(node), last_rotated_at: timestamp(now) });
  await put('issued-certificate', ['web', 'node-1'], {
    ...named(web),
    node_id: 'node-1',
    serial: web.serial,
    not_before: timestamp(web.notBefore),
  });
  const rest = {
    fingerprint_sha256: '0'.repeat(64),
    not_after: timestamp(now + 3650 * 86_400_000),
    since: timestamp(now),
  };
  const { issuing, root } = authorities;
  await put('ca', [], {
    authorities: [
      { ca_id: root.caId, role: 'root', state: 'published', ...rest },
      { ca_id: issuing.caId, role: 'issuing', root_id: root.caId, state: 'signing', ...rest },
    ],
  });
}

async function ask(...topics: string[]): Promise<{ code: number; findings: Finding[] }> {
  context.printed.out = '';
  const code = await ctl(context, 'doctor', ...topics, '--agent-config', agentConfig, '--ca-dir', caDir);
  return { code, findings: JSON.parse(context.printed.out) as Finding[] };
}

const troubles = (findings: readonly Finding[]): string[] =>
  findings.filter(({ result }) => result !== 'pass').map(({ check, result }) => `${check} ${result}`);

test('on a healthy machine without a running agent doctor only warns, and writes nothing', async () => {
  const { revision } = context.memory;
  const { code, findings } = await ask();
  assert.equal(code, 0, context.printed.out);
  // `waiting_connections` depends on a setting of the machine that runs the test.
  const found = troubles(findings).filter((trouble) => trouble !== 'waiting_connections warn');
  assert.deepEqual(found, [
    'assignment warn',
    'store_access warn',
    'kill_mode warn',
    'packet_filter warn',
    'containers warn',
  ]);
  assert.equal(context.memory.revision, revision);
  assert.deepEqual(
    (await ask('machine')).findings.map(({ check }) => check),
    [
      'data_dir',
      'waiting_connections',
      'live_restore',
      'limits',
      'loopback_ports',
      'runc',
      'kill_mode',
      'packet_filter',
      'containers',
    ],
  );
});

test('a key that other users can read fails with exit code 1, in text output too', async () => {
  chmodSync(serviceKey, 0o644);
  try {
    const { code, findings } = await ask('cert');
    assert.equal(code, 1);
    assert.deepEqual(troubles(findings), ['key_files fail', 'assignment warn']);
    const operators = testContext({ store: context.store });
    assert.equal(await ctl(operators, 'doctor', 'cert', '--agent-config', agentConfig, '--ca-dir', caDir), 1);
    assert.match(
      operators.printed.out,
      new RegExp(`^FAIL  key_files +${serviceKey}: other users .* \\(mode 0644\\)\\n +do: chmod 600 ${serviceKey}`),
    );
    assert.match(operators.printed.out, /\nPASS  certificate +each certificate has a chain/);
  } finally {
    chmodSync(serviceKey, 0o600);
  }
});

test('a certificate of another CA and a truncated one are reported', async () => {
  const others = createAuthorities({ clusterId: 'demo', now });
  const foreign = place(others, 'service', 'web', join(paths.certificates, 'web'));
  const config = configure('zoo', foreign);
  try {
    const { findings } = await ask('cert');
    assert.deepEqual(troubles(findings), [
      'certificate fail',
      'assignment warn',
      'assignment warn',
      'certificate_record fail',
      'issuer warn',
    ]);
    assert.match(
      findings.find(({ check }) => check === 'certificate')?.message ?? '',
      /service\/zoo: .*issuer .* neither presented nor trusted/,
    );
    writeFileSync(foreign.cert, '-----BEGIN CERTIFICATE-----\nMII');
    assert.match(
      (await ask('cert')).findings.find(({ check }) => check === 'certificate')?.message ?? '',
      /zoo has no complete certificate/,
    );
    writeFileSync(config, '');
    assert.match(
      (await ask('cert')).findings.find(({ check }) => check === 'certificate')?.message ?? '',
      /zoo\.toml: this file is not as the agent wrote it/,
    );
  } finally {
    rmSync(config);
  }
});

test('an empty trust bundle is reported; a node without its identity must join again', async () => {
  const bundle = readFileSync(paths.bundle);
  const moved = `${paths.identity}-moved`;
  const found = async (of: string) =>
    (await ask('cert')).findings.filter(({ check }) => check === of).map(({ result, message }) => [result, message]);
  try {
    writeFileSync(paths.bundle, '');
    assert.equal((await found('certificate'))[0]?.[0], 'pass');
    assert.match(String(await found('trust_bundle')), /^fail,the trust bundle lacks the root/);
    renameSync(paths.identity, moved);
    assert.match(String(await found('certificate')), /^fail,node\/node-1 has no complete certificate/);
    renameSync(moved, paths.identity);
  } finally {
    writeFileSync(paths.bundle, bundle);
  }
});

test("doctor uses the store of the agent's configuration, and refuses an invalid configuration", async () => {
  assert.deepEqual(await storeOfAgent({ agentConfig, env: {} }), {
    cluster_id: 'demo',
    endpoints: ['http://10.0.0.1:2379'],
  });
  await assert.rejects(storeOfAgent({ agentConfig: join(paths.meshConfig, 'web.toml'), env: {} }), {
    code: 'invalid_config',
  });
  const other = testContext({ output: 'json', clusterId: 'other' });
  await ctl(other, 'doctor', 'machine', '--agent-config', agentConfig, '--ca-dir', caDir);
  assert.match(other.printed.out, /the agent on this machine belongs to cluster demo, not other/);
});

test("doctor refuses a syntax error in the agent's default configuration, but not a missing file", async () => {
  const file = join(dir, 'default.toml');
  assert.equal(await storeOfAgent({ env: {} }, file), undefined);

  writeFileSync(file, '[os_update]\n[os_update]\n');
  await assert.rejects(storeOfAgent({ env: {} }, file), { where: `${file}:2:2`, next: /Correct that line/ });
});

test("commands that ask the sidecars of this machine take the cluster from the agent's configuration", async () => {
  for (const command of ['mesh policies web', 'policy explain api web --live']) {
    const { ended, printed } = runHere([...command.split(' '), '--agent-config', agentConfig], { env: { HOME: dir } });
    assert.equal(await ended, 1, command);
    assert.match(printed.err, /no sidecar is running on this machine/, command);
  }
});

test('only a local store with --same-user counts as a store for one user', async (t) => {
  const scratch = await createScratch('doctor-store');
  t.after(() => scratch.close());
  const start = async (name: string, ...more: string[]): Promise<number> => {
    const port = await freePort();
    const url = `http://127.0.0.1:${port}`;
    const args = [mainFile, '--data-dir', join(scratch.dir, name), '--listen-client-url', url, ...more];
    startProgram(scratch, { name, command: process.execPath, args, logFile: join(scratch.dir, `${name}.log`) });
    (await answering(url)).close();
    return port;
  };
  const own = await start('own', '--same-user');
  const open = await start('open');
  assert.equal(await servesOneUser([`http://127.0.0.1:${own}`]), true);
  for (const other of [`http://127.0.0.1:${open}`, `http://10.0.0.1:${own}`, `https://127.0.0.1:${own}`])
    assert.equal(await servesOneUser([`http://127.0.0.1:${own}`, other]), false, other);
});
