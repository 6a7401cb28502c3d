// The demo on this machine alone, for any user and without installed programs, with photoncloud-ctl cluster dev.
// Guarantees: exits 0 only if all checks pass, and leaves nothing running. On a terminal, the cluster keeps running
// until Ctrl-C.
import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { run } from '#testing/cluster.ts';
import { commandOf } from '#testing/programs.ts';
import { ownDirectory } from '#testing/owned.ts';
import { digestsAt, secretApp, type SecretDigests } from '#testing/secret-app.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { patienceMs, processesNaming, removeScratch, waitFor } from '#testing/scratch.ts';
import {
  allowCalls,
  type Answer,
  check,
  deploy,
  heading,
  must,
  say,
  scaleAndUpdate,
  showCall,
  type Stage,
  untilInterrupted,
} from './steps.ts';
import { instances, readyInstances } from '#e2e/scenarios/support.ts';

const project = join(import.meta.dirname, '../..');
const host = '127.0.0.1';
const [node, ctl] = commandOf('ctl') as [string, string];

interface Running {
  stage: Stage;
  /** Stops the cluster as Ctrl-C does. */
  stop(): Promise<void>;
}

/** Starts `photoncloud-ctl cluster dev` and waits until it reports that it is ready. */
async function startDev(dir: string): Promise<Running> {
  const child = spawn(node, [ctl, 'dev', '--dir', dir], { stdio: ['ignore', 'pipe', 'pipe'] });
  let output = '';
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => (output += text));
  const ended = new Promise<void>((resolve) => child.once('close', () => resolve()));
  const stop = async (): Promise<void> => {
    child.kill('SIGINT');
    await ended;
  };
  try {
    await waitFor('photoncloud-ctl cluster dev to be ready', () => {
      if (child.exitCode !== null) throw new Error(output);
      return output.includes('until Ctrl-C');
    });
  } catch (thrown) {
    await stop();
    throw thrown;
  }
  for (const line of output.trimEnd().split('\n')) say(`   ${line}`);
  return { stage: stageOf(dir, /^store +(\S+)/m.exec(output)?.[1] ?? ''), stop };
}

function stageOf(dir: string, endpoint: string): Stage {
  const env = { PHOTONCLOUD_CONFIG: join(dir, 'config.toml'), PHOTONCLOUD_TIMEOUT: '300s' };
  const cluster: Stage['cluster'] = {
    clusterId: /^cluster_id = "(.+)"$/m.exec(readFileSync(env.PHOTONCLOUD_CONFIG, 'utf8'))?.[1] ?? '',
    endpoints: [endpoint],
    ctl: (args, input = '') => run(node, [ctl, ...args], { env, input }),
    ctlJson: async <T>(args: string[]) => {
      const out = await cluster.ctl([...args, '-o', 'json']);
      if (out.code !== 0) throw new Error(out.stderr);
      return JSON.parse(out.stdout) as T;
    },
  };
  const call = async (path: string): Promise<Answer> => {
    const [instance] = await instances(cluster, 'apigateway');
    const answer = await fetch(`http://${host}:${instance?.port}${path}`, { signal: AbortSignal.timeout(patienceMs) });
    if (!answer.ok) throw new Error(`${answer.status}: ${await answer.text()}`);
    return (await answer.json()) as Answer;
  };
  return { cluster, driver: 'process', call, addressOf: () => host };
}

async function killApp(dir: string, { cluster, call }: Stage): Promise<void> {
  heading('An app dies: the agent restarts it');
  const [victim] = await readyInstances(cluster, 'iam', 1);
  const [pid] = processesNaming(`${dir}/node/processes/app-${victim?.instance_id}`);
  if (pid === undefined) throw new Error('iam is not running');
  process.kill(pid, 'SIGKILL');
  say(`   process ${pid} of iam was killed`);
  const answer = await waitFor('an answer from a new process', async () => {
    const found = await call('/call');
    return processesNaming(`${dir}/node/processes/app-${victim?.instance_id}`).includes(pid) ? undefined : found;
  });
  check(answer.upstream?.upstream?.service === 'iam', 'calls reach iam again');
}

async function showSecret({ cluster }: Stage): Promise<void> {
  heading('Give an app a secret, and change it while the app runs');
  const secrets = [{ name: 'token', on_change: 'signal' }];
  const service = {
    kind: 'Service',
    name: 'keeper',
    protocol: 'http',
    ports: { http: 80 },
    run: { ...secretApp, secrets },
  };
  const waitForToken = async (): Promise<SecretDigests> => {
    const token = (await cluster.ctl(['secret', 'show', 'token'])).stdout;
    const [instance] = await instances(cluster, 'keeper');
    return waitFor('the app to read its secret', async () => {
      const seen = await digestsAt(host, instance?.port);
      return seen.file === sha256Hex(token) && seen;
    });
  };
  say(await must(cluster, ['secret', 'create', 'token', '--generate']));
  say(await must(cluster, ['apply', '-f', '-', '--wait'], JSON.stringify(service)));
  const { pid } = await waitForToken();
  check(true, 'the app has read the value from a file in memory');
  say(await must(cluster, ['secret', 'set', 'token', '--generate', '--wait']));
  check((await waitForToken()).pid === pid, 'the same process has read the new value, after a signal');
  say(await must(cluster, ['secret', 'history', 'token']));
  check((await cluster.ctl(['secret', 'delete', 'token'])).stderr.includes('in use'), 'a secret in use is not deleted');
}

async function show(dir: string, stage: Stage): Promise<void> {
  const { cluster } = stage;
  heading('Refuse all calls that no policy allows, as init does for a cluster with a secured store');
  const closed = { kind: 'ClusterMeta', cluster_id: cluster.clusterId, environment: 'dev', mesh_access: 'deny' };
  await must(cluster, ['apply', '-f', '-'], JSON.stringify(closed));
  await deploy(stage);
  await allowCalls(stage);
  await showCall(stage);
  await killApp(dir, stage);
  await scaleAndUpdate(stage);
  await showSecret(stage);
  if (process.stdout.isTTY) {
    heading('The cluster keeps running until Ctrl-C');
    say(`   To use photoncloud-ctl in another shell, with the Node.js version that it needs:`);
    say(`   cd '${project}'`);
    say(`   export PATH="$PWD/node_modules/.bin:$PATH" PHOTONCLOUD_CONFIG=${dir}/config.toml`);
    say(`   dist/photoncloud-ctl status`);
    say(`   The dashboard: ${(await cluster.ctlJson<{ url: string }>(['dashboard'])).url}`);
    say(
      '   The browser warns about its certificate. The link logs in once; `photoncloud-ctl cluster dashboard` prints another.',
    );
    await untilInterrupted();
    return;
  }
  heading('Delete a service');
  await must(cluster, ['delete', 'service', 'apigateway', '--wait']);
  check((await instances(cluster, 'apigateway')).length === 0, 'no instance is left');
}

async function main(): Promise<number> {
  const dir = await ownDirectory('run', 'dev');
  let running: Running | undefined;
  let failed: Error | undefined;
  try {
    heading('photoncloud-ctl cluster dev: a store, a controller and an agent, as processes of this user');
    running = await startDev(dir);
    await show(dir, running.stage);
  } catch (error) {
    failed = error instanceof Error ? error : new Error(String(error));
    for (const name of ['controller', 'agent']) {
      process.stderr.write(
        `--- ${name}\n${readFileSync(join(dir, `${name}.log`), 'utf8')
          .split('\n')
          .slice(-25)
          .join('\n')}\n`,
      );
    }
  }
  heading('Tear down');
  await running?.stop();
  const left = processesNaming(dir);
  await removeScratch(dir);
  if (failed || left.length > 0) {
    process.stderr.write(`demo failed: ${failed?.message ?? `left running: ${left.join(', ')}`}\n`);
    return 1;
  }
  say('   ✓ nothing is left running\n\nThe demo passed.');
  return 0;
}

process.exitCode = await main();
