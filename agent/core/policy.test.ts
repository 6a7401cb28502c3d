// The policy in the agent's configuration: its defaults, what it refuses, and how the cluster learns of it.
import assert from 'node:assert/strict';
import { generateKeyPairSync, sign } from 'node:crypto';
import { mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { PhotonError } from '#model/core/errors.ts';
import type { ClusterLogin } from '#platform/ports.ts';
import type { Run } from '#model/core/generated.ts';
import { type AgentConfig, parseAgentConfig } from '#agent/config/config.ts';
import { openPolicy } from './policy.ts';
import { withBed } from '#agent/testing/testbed.ts';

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

const refuses =
  (rule: string, value: string, found?: string) =>
  ({ code, facts }: PhotonError): boolean => {
    assert.deepEqual([code, facts], ['policy_refused', { rule, value, ...(found !== undefined && { found }) }]);
    return true;
  };

test('an unknown rule is refused with exit code 2 and the nearest name', () => {
  assert.throws(
    () => configured('host_acess = []'),
    (error: PhotonError) => {
      assert.match(error.explain(), /\$\.policy\.host_acess: unknown key; did you mean host_access\?/);
      return error.exitCode === 2;
    },
  );
});

test('a ceiling has the spelling of grants, or only a kind', () => {
  const ceiling = ['write:/srv', 'device:/dev/dri', 'gpu', 'loopback:5432', 'capability:NET_ADMIN', 'network'];
  assert.deepEqual(configured(`host_access = ${JSON.stringify(ceiling)}`).policy.host_access, ceiling);
  assert.equal(configured('').policy.host_access, undefined);
  for (const wrong of ['/srv', 'write:srv', 'write:', 'capability:CAP_CHOWN', 'network:host'])
    assert.throws(() => configured(`host_access = ["${wrong}"]`), { code: 'invalid_config' }, wrong);
});

test('with signed_by, an image needs a signature of one of these keys', async () => {
  const { privateKey, publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const file = join(directory, 'cosign.pub');
  writeFileSync(file, publicKey.export({ type: 'spki', format: 'pem' }));
  const [signed, unsigned] = ['1', '2'].map((digit) => `sha256:${digit.repeat(64)}`) as [string, string];
  const critical = { image: { 'docker-manifest-digest': signed }, type: 'cosign container image signature' };
  const payload = JSON.stringify({ critical });
  const signature = sign('sha256', Buffer.from(payload), privateKey).toString('base64');
  const logins: unknown[] = [];
  const registry = {
    async *signaturesOf(_image: string, ofCluster?: ClusterLogin) {
      logins.push(ofCluster?.login?.username);
      yield await Promise.resolve({ form: 'payload', payload, signature } as const);
    },
  };
  const { admitImage } = await openPolicy(configured(`signed_by = ["${file}"]`), registry);
  await admitImage(`registry.example/app@${signed}`, (host) =>
    Promise.resolve({ login: { username: host, password: 'x' } }),
  );
  assert.deepEqual(logins, ['registry.example']);
  await assert.rejects(
    admitImage(`registry.example/app@${unsigned}`),
    refuses('signed_by', `registry.example/app@${unsigned}`, 'other_image'),
  );
  await assert.rejects(
    admitImage(signed),
    refuses('signed_by', signed, 'no_registry'),
    'an image that no registry has',
  );
  await assert.rejects(
    (await openPolicy(configured('signed_by = []'), registry)).admitImage(`app@${signed}`),
    refuses('signed_by', `app@${signed}`, 'other_key'),
  );
  await (await openPolicy(configured(''), registry)).admitImage(unsigned);

  for (const content of [
    'nonsense',
    generateKeyPairSync('ed25519').publicKey.export({ type: 'spki', format: 'pem' }),
  ]) {
    writeFileSync(file, content);
    await assert.rejects(openPolicy(configured(`signed_by = ["${file}"]`)), { code: 'invalid_config' });
  }
});

test('an unsigned image starts no container, and the instance has the reason, until the image is signed', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    let isSigned = false;
    const value = `example/app@sha256:${'1'.repeat(64)}`;
    const refusal = new PhotonError('policy_refused', `the policy of this node refuses ${value}`, {
      facts: { rule: 'signed_by', value },
    });
    bed.admitImage = () => (isSigned ? Promise.resolve() : Promise.reject(refusal));
    bed.run('node-1');
    await bed.assign('web-0', { run: { image: 'example/app:1' } });
    await bed.clock.until(
      async () => (await bed.instance('web-0'))?.reason_code === 'policy_refused',
      60_000,
      'the reason',
    );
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
    const policy = { host_access: [] };
    bed.run('node-1', { policy });
    const run: Run = { image: 'example/app:1', sandbox: { cap_add: ['SYS_ADMIN'] } };
    await bed.assign('web-0', { run });
    await bed.clock.until(async () => (await bed.instance('web-0'))?.reason_code !== undefined, 60_000, 'the reason');
    const { reason_code: code, reason_details: details, reason, state } = (await bed.instance('web-0')) ?? {};
    assert.deepEqual(
      [state, code, details],
      ['starting', 'policy_refused', { rule: 'host_access', value: 'capability:SYS_ADMIN' }],
    );
    assert.equal(reason, 'policy_refused: the policy of its node refuses capability:SYS_ADMIN (policy.host_access)');
    assert.deepEqual((await bed.node()).policy, policy);
    assert.deepEqual(bed.units(), []);
  }));

test('an app that is registered at loopback is not ready beyond the ceiling', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    const first = bed.run('node-1', { policy: { host_access: ['loopback'] } });
    await bed.assign('web-0', { managed: false, health: { type: 'none' } });
    await bed.untilState('web-0', 'ready');
    first.life.end();
    bed.run('node-1', { policy: { host_access: [] } });
    const { reason } = await bed.untilState('web-0', 'unhealthy');
    assert.match(reason ?? '', /refuses loopback:\d+ \(policy.host_access\)/);
  }));

test('a stricter policy stops nothing that runs, but refuses its restart', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    const first = bed.run('node-1');
    await bed.assign('web-0', { run: { image: 'example/app:1', sandbox: { cap_add: ['SYS_ADMIN'] } } });
    const before = await bed.untilState('web-0', 'ready');
    first.life.end();
    bed.run('node-1', { policy: { host_access: [] } });
    await bed.clock.until(async () => (await bed.node()).policy?.host_access !== undefined, 60_000, 'the policy');
    assert.deepEqual(await bed.instance('web-0'), before);
    bed.host.docker.crash('web-0', 1);
    await bed.clock.until(
      async () => (await bed.instance('web-0'))?.reason_code === 'policy_refused',
      60_000,
      'the refusal',
    );
    await bed.clock.advance(600_000);
    assert.deepEqual(bed.units(), ['web-0 exited']);
  }));
