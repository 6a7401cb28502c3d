// The policy in the agent's configuration: its defaults, what it refuses, and how the cluster learns of it.
import assert from 'node:assert/strict';
import { generateKeyPairSync, sign } from 'node:crypto';
import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { PhotonError } from '#model/errors.ts';
import type { Run } from '#model/generated.ts';
import type { UnitSpec } from '#plan/shared/unit.ts';
import { type AgentConfig, parseAgentConfig } from './config.ts';
import { openPolicy } from './policy.ts';
import { withBed } from './testing/testbed.ts';
import { unitSpec } from './testing/unit-spec.ts';

const directory = realpathSync(mkdtempSync(join(tmpdir(), 'photoncloud-policy-')));
after(() => rmSync(directory, { recursive: true }));
const dataDir = join(directory, 'agent');

function configured(policy: string): AgentConfig {
  const cluster = '[cluster]\ncluster_id = "demo"\nendpoints = ["http://127.0.0.1:2379"]\n[node]\nnode_id = "node-1"\n';
  return parseAgentConfig(
    `data_dir = "${dataDir}"\n${cluster}[mesh]\nenabled = false\n[policy]\n${policy}\n`,
    join(directory, 'agent.toml'),
  );
}

const mounting = (source: string): UnitSpec => unitSpec({ volumes: [{ source, target: '/data', readOnly: false }] });
const refuses =
  (rule: string, value: string) =>
  ({ code, facts }: PhotonError): boolean => {
    assert.deepEqual([code, facts], ['policy_refused', { rule, value }]);
    return true;
  };

test('an unknown rule is refused with exit code 2 and the nearest name', () => {
  assert.throws(
    () => configured('root_proceses = true'),
    (error: PhotonError) => {
      assert.match(error.explain(), /\$\.policy\.root_proceses: unknown key; did you mean root_processes\?/);
      return error.exitCode === 2;
    },
  );
});

test('without settings, the machine and the files of the agent are protected, also behind links', async () => {
  const { admit, rules } = await openPolicy(configured(''));
  mkdirSync(dataDir, { recursive: true });
  mkdirSync(join(directory, 'data'), { recursive: true });
  symlinkSync('/etc', join(directory, 'data/link'));
  symlinkSync(dataDir, join(directory, 'own'));
  const protectedPaths = [
    ['/', '/'],
    [dataDir, dataDir],
    [directory, directory],
    [join(directory, 'agent.toml'), join(directory, 'agent.toml')],
    [join(directory, 'own/identity'), join(dataDir, 'identity')],
    [join(directory, 'data/link/missing/file'), '/etc/missing/file'],
  ] as const;
  for (const [source, value] of protectedPaths) await assert.rejects(admit('docker', mounting(source)), refuses('protected_paths', value));
  assert.deepEqual(
    rules().links,
    [join(directory, 'data/link/missing/file'), join(directory, 'own/identity')],
    'the controller learns both',
  );
  await assert.rejects(admit('process', unitSpec({ envFile: '/etc/app.env' })), refuses('protected_paths', '/etc/app.env'));
  await assert.rejects(admit('process', unitSpec({ user: 'root' })), refuses('root_processes', 'user 0:0'));
  // The sidecar's user, and Caddy's group.
  await assert.rejects(admit('process', unitSpec({ user: '65901:1000' })), refuses('root_processes', 'user 65901:0'));
  await assert.rejects(admit('process', unitSpec({ user: '1000:65900' })), refuses('root_processes', 'user 1000:0'));
  assert.deepEqual(await admit('docker', mounting('volume')), mounting('volume'));
});

test('no process is created for an unknown user, who may later exist with any rights', async () => {
  const { admit } = await openPolicy(configured(''));
  await assert.rejects(admit('process', unitSpec({ user: 'not-yet' })), /user not-yet is unknown on this node/);
});

test('a container gets the path behind a link, so that the link can change later', async () => {
  const { admit } = await openPolicy(configured(''));
  mkdirSync(join(directory, 'first'), { recursive: true });
  symlinkSync(join(directory, 'first'), join(directory, 'current'));
  assert.deepEqual(await admit('docker', mounting(join(directory, 'current'))), mounting(join(directory, 'first')));
});

test('a device needs the permission of the machine, also behind a link; its path in the container stays', async () => {
  symlinkSync('/dev/null', join(directory, 'stick'));
  const using = (source: string) => unitSpec({ container: { devices: [{ source, target: '/dev/stick' }] } });
  const closed = await openPolicy(configured(''));
  await assert.rejects(closed.admit('docker', using('/dev/null')), refuses('devices', '/dev/null'));
  const { admit } = await openPolicy(configured(`devices = ["/dev/null", "${directory}"]`));
  assert.deepEqual(await admit('docker', using(join(directory, 'stick'))), using('/dev/null'));
});

test('settings replace the defaults', async () => {
  const { admit, rules } = await openPolicy(configured('protected_paths = []\nroot_processes = true\nregistries = ["localhost:5000"]'));
  assert.deepEqual(rules().registries, ['localhost:5000']);
  assert.deepEqual(await admit('docker', mounting('/')), mounting('/'));
  assert.ok(await admit('process', unitSpec({ user: 'root' })));
});

test('with signed_by, an image needs a signature of one of these keys', async () => {
  const { privateKey, publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const file = join(directory, 'cosign.pub');
  writeFileSync(file, publicKey.export({ type: 'spki', format: 'pem' }));
  const [signed, unsigned] = ['1', '2'].map((digit) => `sha256:${digit.repeat(64)}`) as [string, string];
  const critical = { image: { 'docker-manifest-digest': signed }, type: 'cosign container image signature' };
  const payload = JSON.stringify({ critical });
  const signature = sign('sha256', Buffer.from(payload), privateKey).toString('base64');
  const registry = { signaturesOf: () => Promise.resolve([{ payload, signature }]) };
  const { admitImage } = await openPolicy(configured(`signed_by = ["${file}"]`), registry);
  await admitImage(`registry.example/app@${signed}`);
  await assert.rejects(admitImage(`registry.example/app@${unsigned}`), refuses('signed_by', `registry.example/app@${unsigned}`));
  await assert.rejects(admitImage(signed), refuses('signed_by', signed), 'an image that no registry has');
  await assert.rejects((await openPolicy(configured('signed_by = []'), registry)).admitImage(signed), refuses('signed_by', signed));
  await (await openPolicy(configured(''), registry)).admitImage(unsigned);

  for (const content of ['nonsense', generateKeyPairSync('ed25519').publicKey.export({ type: 'spki', format: 'pem' })]) {
    writeFileSync(file, content);
    await assert.rejects(openPolicy(configured(`signed_by = ["${file}"]`)), { code: 'invalid_config' });
  }
});

test('an unsigned image starts no container, and the instance has the reason, until the image is signed', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    let isSigned = false;
    const value = `example/app@sha256:${'1'.repeat(64)}`;
    const refusal = new PhotonError('policy_refused', `the policy of this node refuses ${value}`, { facts: { rule: 'signed_by', value } });
    bed.admitImage = () => (isSigned ? Promise.resolve() : Promise.reject(refusal));
    bed.run('node-1');
    await bed.assign('web-0', { run: { image: 'example/app:1' } });
    await bed.clock.until(async () => (await bed.instance('web-0'))?.reason_code === 'policy_refused', 60_000, 'the reason');
    const { reason, reason_details: details } = (await bed.instance('web-0')) ?? {};
    assert.equal(reason, `policy_refused: the policy of its node refuses ${value} (policy.signed_by)`);
    assert.deepEqual([details?.['rule'], details?.['value']], ['signed_by', value]);
    assert.deepEqual(bed.units(), []);
    isSigned = true;
    await bed.untilState('web-0', 'ready');
  }));

test('the agent reports its policy, and creates nothing that it refuses', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    const policy = { capabilities: [] };
    bed.run('node-1', { policy });
    const run: Run = { image: 'example/app:1', sandbox: { cap_add: ['SYS_ADMIN'] } };
    await bed.assign('web-0', { run });
    await bed.clock.until(async () => (await bed.instance('web-0'))?.reason_code !== undefined, 60_000, 'the reason');
    const { reason_code: code, reason_details: details, reason, state } = (await bed.instance('web-0')) ?? {};
    assert.deepEqual([state, code, details], ['starting', 'policy_refused', { rule: 'capabilities', value: 'SYS_ADMIN' }]);
    assert.equal(reason, 'policy_refused: the policy of its node refuses SYS_ADMIN (policy.capabilities)');
    assert.deepEqual((await bed.node()).policy, policy);
    assert.deepEqual(bed.units(), []);
  }));

test('a stricter policy neither stops nor replaces what runs, also after a crash', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    const first = bed.run('node-1');
    await bed.assign('web-0', { run: { image: 'example/app:1', sandbox: { cap_add: ['SYS_ADMIN'] } } });
    const before = await bed.untilState('web-0', 'ready');
    first.life.end();
    bed.run('node-1', { policy: { capabilities: [] } });
    await bed.clock.until(async () => (await bed.node()).policy?.capabilities !== undefined, 60_000, 'the policy');
    bed.host.docker.crash('web-0', 1);
    await bed.clock.until(async () => (await bed.instance('web-0'))?.state !== 'ready', 60_000, 'the crash');
    const restarted = await bed.untilState('web-0', 'ready');
    assert.equal(restarted.container_id, before.container_id);
  }));
