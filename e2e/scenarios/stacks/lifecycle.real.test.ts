// When the services of a compose file start and end, on real Docker.
import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { benchImage, ensureBenchImage } from '#testing/images.ts';
import { startPrivateDocker } from '#testing/dockerd.ts';
import { startRegistry } from '#testing/servers/registry.ts';
import { apply, eventually, instances, readRecord, readStore, type Scene, startScene } from '#e2e/scenarios/support.ts';
import type { JobSummary } from '#ops/jobs/list.ts';

let scene: Scene;

before(async () => {
  const engine = await startPrivateDocker();
  await ensureBenchImage(engine);
  scene = await startScene(engine, { name: 'lifecycle', firstHost: 236, nodes: 2, caddy: false });
});

after(async () => {
  await scene?.cluster.stop();
  await scene?.engine.stop();
});

async function deploy(
  stack: string,
  services: object,
  rest: object = {},
  ...flags: string[]
): ReturnType<Scene['cluster']['ctl']> {
  const file = join(scene.cluster.dir, `${stack}.yaml`);
  await writeFile(file, JSON.stringify({ services, ...rest }));
  return scene.cluster.ctl(['stack', 'deploy', stack, '-f', file, '--wait=300s', ...flags]);
}

const exits = (code: number): object => ({ image: benchImage, entrypoint: ['/busybox', 'sh', '-c', `exit ${code}`] });
const server = { image: benchImage, expose: [8080] };

test('a stack is ready if a check calls the service that depends on it, and a service that exits with 0 stays completed', async () => {
  const calls = { test: ['CMD', '/busybox', 'wget', '-qO-', 'http://second:8080/healthz'], interval: '1h' };
  const deployed = await deploy('shop', {
    setup: exits(0),
    first: { ...server, healthcheck: calls },
    second: { ...server, depends_on: ['first', 'setup'] },
  });
  assert.equal(deployed.code, 0, deployed.stdout + deployed.stderr);
  const { cluster } = scene;
  assert.match(deployed.stdout + deployed.stderr, /0\/1 ready, 1 completed/);
  assert.match((await cluster.ctl(['stack', 'status', 'shop'])).stdout, /^shop-setup +completed /m);
  assert.match((await cluster.ctl(['status'])).stdout, /^shop-setup .* 1 completed/m);
  assert.match((await cluster.ctl(['why', 'shop-setup'])).stdout, /completed: the app exited with code 0/);
  const [setup] = await instances(cluster, 'shop-setup');
  assert.deepEqual([setup?.state, setup?.restarts], ['completed', undefined]);
});

test('a global service runs on each node, and leaves a drained one', async () => {
  const { cluster } = scene;
  const deployed = await deploy('all', { agent: { ...server, stop_grace_period: '0s', deploy: { mode: 'global' } } });
  assert.equal(deployed.code, 0, deployed.stdout + deployed.stderr);
  const nodes = async (): Promise<string[]> =>
    (await instances(cluster, 'all-agent')).map(({ node_id: id }) => id).sort();
  const [first = '', second] = cluster.agents.map(({ nodeId }) => nodeId);
  assert.deepEqual(await nodes(), [first, second]);
  const drained = await cluster.ctl(['node', 'drain', first, '--wait=300s']);
  assert.equal(drained.code, 0, drained.stdout + drained.stderr);
  assert.deepEqual(await nodes(), [second]);
});

// After the drain, which the data and the failed instances of these stacks would delay.
const sh = (script: string): { command: string[] } => ({ command: ['/busybox', 'sh', '-ec', script] });

test('pre_start runs while the service is stopped, and post_start before its dependents start', async () => {
  const serves =
    'echo start >>/data/log; trap "echo stop >>/data/log; exit" TERM; /busybox httpd -f -p 8080 -h /data & wait';
  const web = { ...server, ...sh(serves), volumes: ['/data'], pre_start: [sh('echo pre $$VERSION >>/data/log')] };
  const waits = 'until /busybox wget -qO- http://127.0.0.1:8080/log; do /busybox sleep 0.1; done';
  for (const VERSION of [1, 2]) {
    const deployed = await deploy('hooks', {
      web: {
        ...web,
        environment: { VERSION },
        post_start: [sh(`${waits}; /busybox sleep 2; echo post $$VERSION >>/data/log`)],
      },
      reader: {
        image: benchImage,
        ...sh('/busybox grep "post 1" /data/log'),
        volumes_from: ['web'],
        depends_on: ['web'],
        restart: 'no',
      },
    });
    assert.equal(deployed.code, 0, deployed.stdout + deployed.stderr);
  }
  const read = await scene.cluster.ctl(['job', 'exec', 'hooks-reader', '--', '/busybox', 'cat', '/data/log']);
  assert.equal(read.stdout, 'pre 1\nstart\npost 1\nstop\npre 2\nstart\npost 2\n', read.stderr);
});

test('if a deployment changes a database and its migration, the job sees the new database', async () => {
  for (const version of [1, 2]) {
    // The previous instance serves while the new one starts, so a job that does not wait reads the previous version.
    const serves = `echo ${version} >/dev/shm/version; /busybox sleep 5; trap exit TERM; /busybox httpd -f -p 8080 -h /dev/shm & wait`;
    const reads = (host: string): string => `/busybox wget -qO- http://${host}:8080/version`;
    const healthcheck = { test: ['CMD', ...reads('127.0.0.1').split(' ')], interval: '1s', start_period: '60s' };
    const deployed = await deploy('schema', {
      db: { ...server, ...sh(serves), healthcheck },
      migrate: {
        image: benchImage,
        ...sh(`echo migration ${version} on database $$(${reads('db')})`),
        depends_on: { db: { condition: 'service_healthy' } },
      },
      web: { ...server, depends_on: { migrate: { condition: 'service_completed_successfully' } } },
    });
    assert.equal(deployed.code, 0, deployed.stdout + deployed.stderr);
    const { stderr, stdout } = await scene.cluster.ctl(['logs', '--run', 'schema-migrate']);
    assert.match(stdout, new RegExp(`migration ${version} on database ${version}$`, 'm'), stdout + stderr);
  }
});

test('a failed hook ends the wait with its output', async () => {
  for (const key of ['pre_start', 'post_start']) {
    const deployed = await deploy(key.replace('_', '-'), {
      web: { ...server, [key]: [sh('echo no such table; exit 3')] },
    });
    assert.equal(deployed.code, 1, deployed.stdout + deployed.stderr);
    assert.match(deployed.stdout + deployed.stderr, /exited with code 3.*no such table/s);
  }
});

test('a service with restart "no" that fails ends the wait with its exit code', async () => {
  const deployed = await deploy('broken', { once: { ...exits(7), restart: 'no' } });
  assert.equal(deployed.code, 1);
  assert.match(deployed.stdout + deployed.stderr, /not_restarted: the app exited with code 7/);
});

const onSchedule = (cron: string): object => ({ 'x-photoncloud': { schedule: { cron } } });
const statusOf = async (stack: string): Promise<string> => (await scene.cluster.ctl(['stack', 'status', stack])).stdout;

test('a cron job runs on its schedule, stack stop pauses it, and stack start resumes it', async () => {
  const { cluster } = scene;
  const deployed = await deploy('cron', {
    tick: { image: benchImage, ...sh('echo tick'), ...onSchedule('* * * * *') },
  });
  assert.equal(deployed.code, 0, deployed.stdout + deployed.stderr);
  await eventually(cluster, 'a run to succeed', async () => /^cron-tick +succeeded /m.test(await statusOf('cron')));
  const jobAfter = async (verb: string): Promise<JobSummary> => {
    const { code, stderr, stdout } = await cluster.ctl(['stack', verb, 'cron', '--wait=300s']);
    assert.equal(code, 0, stdout + stderr);
    return (
      (await cluster.ctlJson<JobSummary[]>(['job', 'list'])).find(({ job }) => job === 'cron-tick') ??
      assert.fail('no job')
    );
  };
  const stopped = await jobAfter('stop');
  assert.deepEqual([stopped.last_run?.trigger, stopped.next_run_at], ['schedule', undefined]);
  await eventually(cluster, 'the job to be stopped', async () => /^cron-tick +stopped /m.test(await statusOf('cron')));
  assert.notEqual((await jobAfter('start')).next_run_at, undefined);
  await jobAfter('stop');
});

test('a cron job whose registry lacks its image ends the wait, and shows as failed', async () => {
  const image = `${await startRegistry(scene.cluster.scratch, 'registry')}/team/absent:1`;
  // A registry on loopback needs a grant.
  const deployed = await deploy('typo', { report: { image, ...onSchedule('@yearly') } }, {}, '--allow-host-access');
  assert.equal(deployed.code, 1, deployed.stdout + deployed.stderr);
  assert.match(deployed.stdout + deployed.stderr, /image_not_found: could not find \S+\/team\/absent:1/);
  assert.match(await statusOf('typo'), /^typo-report +failed .*image_not_found/m);
});

test('in a cluster that denies calls, the first call of a service succeeds on a common network, and fails on another one', async () => {
  const { cluster } = scene;
  await apply(cluster, { kind: 'ClusterMeta', ...(await readRecord(cluster, 'meta')), mesh_access: 'deny' });
  const healthcheck = { test: ['CMD', '/busybox', 'wget', '-qO-', 'http://127.0.0.1:8080/healthz'] };
  const callFrom = (network: string): ReturnType<typeof deploy> => {
    const entrypoint = [
      '/busybox',
      'sh',
      '-c',
      '/busybox timeout 20 /busybox wget -qO- http://net-db:8080/healthz || exit 9',
    ];
    const caller = {
      image: benchImage,
      entrypoint,
      restart: 'no',
      depends_on: { db: { condition: 'service_healthy' } },
    };
    const services = {
      db: { ...server, healthcheck, networks: ['back'] },
      [network]: { ...caller, networks: [network] },
    };
    return deploy('net', services, { networks: { back: {}, front: {} } });
  };
  const allowed = await callFrom('back');
  assert.equal(allowed.code, 0, allowed.stdout + allowed.stderr);
  await callFrom('front');
  const endOf = (service: string) =>
    eventually(cluster, `the end of ${service}`, async () => {
      const { stdout } = await cluster.ctl(['why', service]);
      return /the app exited with code (\d+)/.exec(stdout)?.[1];
    });
  assert.deepEqual([await endOf('net-back'), await endOf('net-front')], ['0', '9']);
  assert.deepEqual([...(await readStore(cluster, 'mtls/policies/')).records], []);
});
