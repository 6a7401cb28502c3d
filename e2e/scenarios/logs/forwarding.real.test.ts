// The forwarding of the output of containers to a real VictoriaLogs.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import type { Cluster } from '#testing/cluster.ts';
import { type DockerEngineHandle, ensureDocker } from '#testing/dockerd.ts';
import { ensureBenchImage } from '#testing/images.ts';
import { freePort, type Program, startProgram, waitFor } from '#testing/scratch.ts';
import { counterOf } from '#e2e/scenarios/counter.ts';
import { checkNumbers, numbersIn } from '#e2e/scenarios/followers.ts';
import { eventually, rollOut, startScene } from '#e2e/scenarios/support.ts';

let engine: DockerEngineHandle;
let cluster: Cluster;
let command: string;
let address: string;

before(async () => {
  command = execFileSync(join(import.meta.dirname, '../../victoria-logs.sh'), { encoding: 'utf8' }).trim();
  address = `127.0.0.1:${await freePort()}`;
  engine = await ensureDocker();
  await ensureBenchImage(engine);
  ({ cluster } = await startScene(engine, { name: 'log-forwarding', nodes: 1, firstHost: 35, caddy: false }));
});

after(async () => {
  await cluster?.stop();
  await engine?.stop();
});

async function query(text: string): Promise<Record<string, string>[]> {
  const headers = { authorization: `Basic ${btoa('cluster:swordfish')}` };
  const response = await fetch(`http://${address}/select/logsql/query`, {
    method: 'POST',
    headers,
    body: new URLSearchParams({ query: text }),
  });
  assert.equal(response.status, 200);
  return (await response.text()).split('\n').flatMap((line) => (line === '' ? [] : [JSON.parse(line)]));
}

async function startReceiver(): Promise<Program> {
  const login = ['-httpAuth.username=cluster', '-httpAuth.password=swordfish'];
  const args = [`-httpListenAddr=${address}`, `-storageDataPath=${cluster.dir}/victoria`, ...login];
  const program = startProgram(cluster.scratch, {
    name: 'victoria-logs',
    command,
    args,
    logFile: join(cluster.dir, 'victoria.log'),
  });
  await waitFor('VictoriaLogs', () => query('*'));
  return program;
}

async function received() {
  const lines = await query('{service="counter",node="node-1"} | sort by (_time)');
  return lines.length === 0
    ? []
    : [...numbersIn(lines.map((line) => `${line['instance']} | ${line['_msg']}`).join('\n')).values()];
}

test('VictoriaLogs gets each line in order, although it was down while the agent restarted and the app was replaced', async () => {
  const receiver = await startReceiver();
  const enable = (path: string, password: string) =>
    cluster.ctl(['cluster', 'log-forwarding', 'enable', `http://${address}${path}`, '--login', 'cluster'], password);
  assert.match((await enable('/insert/loki/api/v1/push', 'wrong')).stderr, /responded with 401; nothing was written/);
  assert.equal((await enable('/loki/api/v1/push', 'swordfish')).code, 2);
  assert.equal((await enable('/insert/loki/api/v1/push', 'swordfish')).code, 0);
  await rollOut(cluster, counterOf(1));
  await waitFor('lines of the app', async () => (await received()).length === 1);

  await receiver.stop();
  await eventually(cluster, 'the problem', async () =>
    /could not forward logs/.test((await cluster.ctl(['problems'])).stdout),
  );
  assert.equal((await cluster.ctl(['cluster', 'log-forwarding', 'status'])).code, 1);
  await cluster.agents[0]?.program.stop();
  cluster.agents[0]?.start();
  await rollOut(cluster, counterOf(2));
  await eventually(cluster, 'the removal', async () =>
    (await cluster.ctl(['logs', 'counter', '--previous'])).stdout.endsWith(' end\n'),
  );

  await startReceiver();
  const found = await waitFor('all lines of the old instance, and some of the new one', async () => {
    const all = await received();
    return all.length === 2 && all.some(({ hasEnded }) => hasEnded) ? all : undefined;
  });
  // A receiver that exits may have stored a batch without a response, and gets it again.
  for (const { numbers, hasEnded } of found) checkNumbers({ numbers: [...new Set(numbers)], hasEnded });
  assert.notDeepEqual(await query('{program="agent"} "could not forward logs"'), []);
  const { code, stdout } = await cluster.ctl(['cluster', 'log-forwarding', 'status']);
  assert.equal(code, 0, stdout);
  assert.match((await cluster.ctl(['logs', 'counter', '--grep', ' end'])).stdout, /^counter-\S+ +\| 1 \d+ end\n$/);
});
