import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { ensureDocker } from './dockerd.ts';
import { startEtcd } from './etcd.ts';
import { hermeticPath, isHermetic } from './real-parts.ts';
import { createScratch } from './scratch.ts';

const rule = /tests on real parts are named \*\.real\.test\.ts/;

test('the suffix .real.test.ts marks tests that need external programs such as etcd or Docker', () => {
  assert.ok(isHermetic('/pc/agent/loops/agent.test.ts'));
  assert.ok(!isHermetic('/pc/agent/docker.real.test.ts'));
  assert.ok(!isHermetic('/pc/e2e/demo/cluster.ts'));
});

test('a test without .real in its file name cannot start etcd or Docker', async () => {
  await assert.rejects(startEtcd(), rule);
  await assert.rejects(ensureDocker(), rule);
});

test('a test without .real in its file name cannot run commands such as docker or etcdctl', async () => {
  const scratch = await createScratch('hermetic');
  const env = { PATH: hermeticPath(join(scratch.dir, 'bin')) };
  for (const command of ['openssl', 'docker', 'etcdctl', 'curl']) {
    const { status, stderr } = spawnSync(command, ['--version'], { env, encoding: 'utf8' });
    assert.equal(status, 127, command);
    assert.match(stderr, new RegExp(`^a test runs ${command}: ${rule.source}`));
  }
  await scratch.close();
});
