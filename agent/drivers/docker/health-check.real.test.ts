// Health checks that Docker runs in containers, as the agent sees them.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { chmod, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, afterEach, before, describe, it } from 'node:test';
import type Docker from 'dockerode';
import { dockerClient } from './client.ts';
import { unitSpec } from '#agent/testing/unit-spec.ts';
import { type DockerEngineHandle, startPrivateDocker } from '#testing/dockerd.ts';
import { benchImage, ensureBenchImage } from '#testing/images.ts';
import { patienceMs, waitFor } from '#testing/scratch.ts';
import type { UnitCheck, UnitHealth, UnitSpec } from '#plan/core/unit.ts';
import type { ContainerEngine } from '#platform/ports.ts';
import { DockerEngine } from './engine.ts';

const clusterId = `hc-${randomBytes(3).toString('hex')}`;
const checkedImage = 'localhost/checked-app:1';
const times = { intervalMs: 1000, timeoutMs: patienceMs, startPeriodMs: 1500, startIntervalMs: 1000, retries: 2 };
/** Passes if the file exists, and prints its content or the reason. */
const readsFile = ['/busybox', 'cat', '/state/ok'];

describe('health checks in containers', () => {
  let handle: DockerEngineHandle;
  let docker: Docker;
  let engine: ContainerEngine;
  let dir: string;

  before(async () => {
    handle = await startPrivateDocker();
    docker = dockerClient({ socketPath: handle.socketPath });
    await ensureBenchImage(handle);
    const source = await docker.createContainer({ Image: benchImage });
    const changes = `HEALTHCHECK --retries=1 CMD ${JSON.stringify(readsFile)}`;
    await source.commit({ repo: 'localhost/checked-app', tag: '1', changes });
    await source.remove();
    const options = {
      clusterId,
      nodeId: 'n',
      appAddr: '127.0.0.1',
      networkPool: '10.215.0.0/16',
      networkPrefix: 28,
      filesDirectory: '/nowhere',
    };
    engine = new DockerEngine({ socketPath: handle.agentSocketPath, ...options });
    dir = await mkdtemp(join(tmpdir(), 'photoncloud-health-'));
    await chmod(dir, 0o755);
  });
  afterEach(async () => {
    for (const unit of await engine.list()) await engine.remove(unit.id);
    await rm(join(dir, 'ok'), { force: true });
  });
  after(async () => {
    await handle?.stop();
    await rm(dir, { recursive: true });
  });

  const labels = { cluster: clusterId, node: 'n', service: 'web', instance: 'web-0', revision: 'r1' };
  const specOf = (image: string): UnitSpec =>
    unitSpec({ labels, image, volumes: [{ source: dir, target: '/state', readOnly: true }] });

  async function start(image: string, check: UnitCheck | undefined): Promise<string> {
    const id = await engine.create({ ...specOf(image), ...(check && { check }) });
    await engine.start(id);
    return id;
  }

  const health = async (): Promise<UnitHealth | undefined> => (await engine.list())[0]?.health;
  const reaches = (state: UnitHealth['state']): Promise<unknown> =>
    waitFor(`the container to be ${state}`, async () => (await health())?.state === state);

  /**
   * Waits for a pass long before the first interval has ended: by the engine, or else as the agent gets it, beside the
   * app.
   */
  async function passesEarly(id: string): Promise<void> {
    const { late } = (await health()) ?? {};
    const { Config } = await docker.getContainer(id).inspect();
    if (Config.Healthcheck?.StartInterval) return void (await reaches('healthy'));
    assert.deepEqual(late?.command, readsFile);
    const container = { join: { service: 'web', network: true, pid: true }, attached: true };
    const beside = {
      labels: { ...labels, instance: 'beside' },
      order: 'beside',
      joined: id,
      command: late.command,
      container,
    };
    assert.equal(
      (await engine.runBeside?.({ ...specOf(Config.Image), ...beside }, AbortSignal.timeout(patienceMs)))?.exitCode,
      0,
    );
  }

  it('a command fails, passes and fails again; each change is an event, and the last output is kept', async () => {
    const events: (string | undefined)[] = [];
    const subscription = engine.subscribe((instance) => events.push(instance));
    try {
      // No check ends before the test has seen the start, however busy the machine is.
      const command = [
        '/busybox',
        'sh',
        '-c',
        `until [ -e /state/seen ]; do /busybox sleep 0.1; done; ${readsFile.join(' ')}`,
      ];
      const id = await start(benchImage, { command, ...times });
      assert.deepEqual(await health(), { state: 'starting', failures: 0 });
      const changesTo = async (state: UnitHealth['state'], change: () => Promise<void>): Promise<void> => {
        events.length = 0;
        await change();
        await reaches(state);
        await waitFor('the event', () => events.includes('web-0'));
      };
      await changesTo('unhealthy', () => writeFile(join(dir, 'seen'), ''));
      const missing = await health();
      assert.equal(missing?.failure?.exitCode, 1);
      assert.match(missing.failure.output, /No such file/);
      await changesTo('healthy', () => writeFile(join(dir, 'ok'), 'fine'));
      assert.deepEqual(await health(), { state: 'healthy', failures: 0 });
      await changesTo('unhealthy', () => rm(join(dir, 'ok')));
      await engine.stop(id, 'SIGKILL', 0);
      assert.equal(await health(), undefined);
      await rm(join(dir, 'seen'));
      await engine.start(id);
      assert.deepEqual(
        await health(),
        { state: 'starting', failures: 0 },
        'results of the previous start do not count',
      );
    } finally {
      subscription.cancel();
    }
  });

  it('a command that hangs or does not exist fails with its reason', async () => {
    const id = await start(benchImage, { command: ['/busybox', 'sleep', '60'], ...times, timeoutMs: 200 });
    await reaches('unhealthy');
    const slow = await health();
    assert.deepEqual([slow?.failure?.exitCode, slow?.failure?.timeoutMs], [undefined, 200]);
    await engine.remove(id);
    await start(benchImage, { command: ['/missing'], ...times });
    await reaches('unhealthy');
    assert.match((await health())?.failure?.output ?? '', /\/missing/);
  });

  it('the check of an image counts, with its own retries, and does not wait for the interval of half a minute', async () => {
    await writeFile(join(dir, 'ok'), '');
    const id = await start(checkedImage, { ...times, startPeriodMs: patienceMs });
    await passesEarly(id);
    const { Config } = await docker.getContainer(id).inspect();
    assert.deepEqual(Config.Healthcheck?.Test, ['CMD', ...readsFile]);
    assert.equal(Config.Healthcheck.Retries, 1);
    assert.equal(Config.Healthcheck.Interval, undefined);
    await engine.remove(id);
    await start(benchImage, times);
    assert.equal(await health(), undefined, 'an image without a check has no health');
  });

  it('with a check every hour, a started app passes without that wait, and the engine keeps that interval', async () => {
    await writeFile(join(dir, 'ok'), '');
    const id = await start(benchImage, {
      command: readsFile,
      ...times,
      intervalMs: 3_600_000,
      startPeriodMs: patienceMs,
    });
    await passesEarly(id);
    const { Interval, Retries } = (await docker.getContainer(id).inspect()).Config.Healthcheck ?? {};
    assert.deepEqual([Interval, Retries], [3600e9, times.retries]);
  });

  it('the health survives a restart of dockerd beside running containers', async () => {
    await writeFile(join(dir, 'ok'), '');
    await start(benchImage, { command: readsFile, ...times });
    await reaches('healthy');
    await handle.kill();
    await handle.restart();
    assert.equal((await waitFor('dockerd', () => health())).state, 'healthy');
  });
});
