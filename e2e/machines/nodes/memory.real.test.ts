// Apps without a limit use up the memory of a machine with 1 GiB, on which no process can have a negative score.
import assert from 'node:assert/strict';
import { after, afterEach, before, test, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { waitFor } from '#testing/scratch.ts';
import { installCluster, type InstalledCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import { hasControllers } from '#e2e/machines/systems.ts';
import { call, readyInstances, serviceOf } from '#e2e/scenarios/support.ts';
import { initialOomScore } from '#model/apps/oom-score.ts';

let cluster: InstalledCluster;
let machine: Machine;

/** Holds 25 MB in each worker. They are smaller than each daemon, and than the neighbour. */
const workers = 'for n in $(seq 36); do dd if=/dev/zero bs=25M count=1 | sleep inf & done; exec sleep inf';
const neighbour = 'httpd -p 8080 -h /www; mkfifo /tmp/full; exec dd if=/dev/zero bs=80M count=1 1<>/tmp/full';

const idOf = (service: string): string => `$(docker ps -q --filter label=photoncloud.service=${service})`;
const pidOf = (service: string): string => `$(docker inspect -f {{.State.Pid}} ${idOf(service)})`;
const scoreOf = async (service: string): Promise<number> =>
  Number(await machine.must(`cat /proc/${pidOf(service)}/oom_score_adj`));
const problems = async (): Promise<string> => (await cluster.admin.ctl(['problems', '-o', 'json'])).stdout;

/** Lists the processes of the daemons, Caddy, the sidecar, Docker and the neighbour. */
function survivors(): Promise<string> {
  return machine.must(`systemctl show -p MainPID docker containerd photoncloud-{agent,controller,chainfire}.service
    pgrep -x caddy; pgrep -f '[p]hotoncloud-mesh-agent'; echo ${pidOf('web')}`);
}

async function visit(): Promise<string> {
  return call({ host: machine.ip, port: 80 }, 'web.example', '/healthz').then(({ body }) => body, String);
}

/** Calls the neighbour until `work` has ended, and a hundred times afterwards. Returns the different responses. */
async function visitDuring(t: TestContext, work: Promise<unknown>): Promise<string[]> {
  let left = Infinity;
  const ended = work.finally(() => (left = 100));
  ended.catch(() => undefined);
  const answers: string[] = [];
  let slowestMs = 0;
  while (left-- > 0) {
    const sinceMs = performance.now();
    answers.push(await visit());
    slowestMs = Math.max(slowestMs, performance.now() - sinceMs);
    await sleep(100);
  }
  const failed = answers.filter((answer) => answer !== 'ok\n');
  t.diagnostic(`${failed.length} of ${answers.length} requests failed; the slowest took ${Math.round(slowestMs)} ms`);
  await ended;
  return [...new Set(answers)];
}

/** Lets an app use up the memory until `problems` blames it, and removes that app. */
async function checkShortage(t: TestContext, culprit: string, exhaust: () => Promise<unknown>): Promise<void> {
  const before = await survivors();
  const blame = new RegExp(`ran out of memory, and killed (${culprit};|processes; last measured: ${culprit} )`);
  try {
    const blamed = exhaust().then(() => waitFor('the problem', async () => blame.test(await problems())));
    assert.deepEqual(await visitDuring(t, blamed), ['ok\n']);
    assert.equal(await survivors(), before);
  } finally {
    await cluster.admin.ctl(['delete', 'service', culprit, '--wait']);
  }
  await waitFor('the problem to end', async () => !(await problems()).includes('memory_exhausted'));
}

if (hasControllers) {
  before(async () => {
    cluster = await installCluster({
      name: 'memory',
      // Before the installation, so that the cache of the programs' files counts too.
      prepare: (first) => Promise.resolve(first.limitMemory(2 ** 30)),
      machines: [{ roles: 'ingress', agent: { process: { enabled: true } } }],
    });
    machine = cluster.first;
    const waits = `until test -e /tmp/go; do sleep 0.1; done; ${workers}`;
    await cluster.admin.apply([
      serviceOf(
        'web',
        { routes: [{ host: 'web.example' }] },
        { image: busyboxImage, command: ['sh', '-c', neighbour] },
      ),
      {
        name: 'sleeper',
        run: { driver: 'docker', image: busyboxImage, command: ['sh', '-c', waits], stop_timeout_s: 0 },
      },
    ]);
    await Promise.all(['web', 'sleeper'].map((service) => readyInstances(cluster, service, 1)));
    await waitFor('the route', async () => (await visit()) === 'ok\n');
    for (const service of ['web', 'sleeper'])
      await waitFor(`${service} to count as harmless`, async () => (await scoreOf(service)) < initialOomScore);
  });
  afterEach((t) => cluster?.explainFailure(t));
  after(() => cluster?.stop());

  test('a new process with many small workers is killed first, and problems names it until it is deleted', (t) =>
    checkShortage(t, 'greedy', () =>
      cluster.admin.apply([{ name: 'greedy', run: { driver: 'process', command: ['sh', '-c', workers] } }]),
    ));

  test('a container of an earlier release gets a score without a restart', async () => {
    const pid = await machine.must(`echo ${pidOf('sleeper')}`);
    await machine.must(`systemctl stop photoncloud-agent
      echo 0 >/proc/${pidOf('sleeper')}/oom_score_adj; systemctl start photoncloud-agent`);
    await waitFor('its score', async () => (await scoreOf('sleeper')) > 0);
    assert.equal(await machine.must(`echo ${pidOf('sleeper')}`), pid);
  });

  test('a container that starts many small workers after a quiet time is killed before its larger neighbour', async (t) => {
    await waitFor('the app to count as harmless', async () => (await scoreOf('sleeper')) < initialOomScore);
    await checkShortage(t, 'sleeper', () => machine.must(`docker exec ${idOf('sleeper')} touch /tmp/go`));
  });
}
