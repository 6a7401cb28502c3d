// A full server: 25 stacks of three services on one machine, and the same compose files under Docker Compose on a
// second one. Measures their deployments, the idle machines, and the start of the CLI.
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { busyboxImage } from '#e2e/machines/images.ts';
import { type Machine, onAll } from '#e2e/machines/machine.ts';
import { proportionalMB, spentMs } from '#bench/harness/processes.ts';
import { type Figure, median, printTable } from '#bench/harness/report.ts';
import { checkResponse } from './load.ts';
import { programsOf } from './programs.ts';
import { composeCommand, deployCommand, files, nginxImage, withSite, writeComposeFile } from './site.ts';

const names = Array.from({ length: 25 }, (_, at) => `app${at + 1}`);
/** The first and the last deployment are each the median of this many. */
const samples = 3;
const daemons = ['agent', 'chainfire', 'controller', 'mesh-agent'].map((name) => `photoncloud-${name}`);
const pauseMs = 2000;
// By then the garbage of the deployments has been collected.
const settleMs = 45_000;
// Docker's shim of each container collects its garbage once in this time. A shorter one could miss all, or none.
const idleS = 120;
const commandRounds = 11;

/**
 * As in many compose files, only the service with the route declares its port. All listen, because a deployment would
 * otherwise measure the fixed time for which an app without a port must run.
 */
function servicesOf(stack: string) {
  return {
    web: { image: nginxImage, expose: [80], 'x-photoncloud': { routes: [{ host: `${stack}.example` }] } },
    api: { image: busyboxImage },
    cache: { image: busyboxImage },
  };
}

export function stacks(): Promise<Figure[]> {
  return withSite('stacks', [], async ({ first: server }, peer) => {
    for (const stack of names)
      await onAll([server, peer], (machine) => writeComposeFile(machine, stack, servicesOf(stack)));

    const firstDeployment = await timeDeployments('deploying the 1st stack', names.slice(0, samples), server, peer);
    for (const stack of names.slice(samples, -samples))
      await Promise.all([server.must(deployCommand(stack)), peer.must(composeCommand(stack))]);
    const lastDeployment = await timeDeployments('deploying the 25th stack', names.slice(-samples), server, peer);

    // A route that has had no request takes less memory.
    await checkApps(server, peer);
    await sleep(settleMs);
    const idle = await measureIdle(server, peer);
    await checkApps(server, peer);
    return [...idle, firstDeployment, lastDeployment, ...(await timeCommands(server))];
  });
}

/** Times a line of bash on the machine itself, because entering the machine takes as long as a short command. */
async function secondsOf(machine: Machine, line: string): Promise<number> {
  const times = await machine.must(`begin=$EPOCHREALTIME; { ${line}; } >&2; echo $begin $EPOCHREALTIME`);
  const [begin = NaN, end = NaN] = times.split(' ').map(Number);
  return end - begin;
}

function checkRoute(server: Machine, stack: string): Promise<true> {
  const [{ bytes, path }] = files;
  return checkResponse({ url: `http://${stack}.example${path}`, address: `${server.ip}:80`, bytes });
}

/**
 * Times a deployment, and calls `check` at its end. The processor time includes the work that follows, which must not
 * delay the other machine.
 */
async function timeDeployment(machine: Machine, line: string, check?: () => Promise<unknown>) {
  const beforeMs = machine.spentMs();
  const seconds = await secondsOf(machine, line);
  await check?.();
  await sleep(pauseMs);
  return { seconds, processorS: (machine.spentMs() - beforeMs) / 1000 };
}

async function timeDeployments(name: string, some: string[], server: Machine, peer: Machine): Promise<Figure> {
  const turns = [];
  await sleep(pauseMs);
  for (const stack of some) {
    const compose = await timeDeployment(peer, composeCommand(stack));
    const ours = await timeDeployment(server, deployCommand(stack), () => checkRoute(server, stack));
    turns.push({ stack, ours, compose });
  }

  const rows = turns.map(({ compose, ours, stack }) => [
    stack,
    ...[ours.seconds, compose.seconds, ours.processorS, compose.processorS].map((time) => time.toFixed(2)),
  ]);
  printTable(name, [['stack', 'seconds', 'with Compose', 'processor seconds', 'with Compose'], ...rows]);
  const target = { at_most: 1.5 };
  return {
    name,
    value: median(turns.map(({ ours }) => ours.seconds)),
    unit: 's',
    peer: 'Compose',
    peerValue: median(turns.map(({ compose }) => compose.seconds)),
    compared: 'ratio',
    target,
  };
}

async function measureIdle(server: Machine, peer: Machine): Promise<Figure[]> {
  const programs = programsOf(server).map((program) => ({ ...program, beforeMs: spentMs(program.pid) }));
  const missing = daemons.filter((daemon) => !programs.some(({ name }) => name === daemon));
  assert.deepEqual(missing, [], 'could not find the processes of these daemons');
  const ofDaemons = programs.filter(({ name }) => name.startsWith('photoncloud-'));

  const before = { server: server.spentMs(), peer: peer.spentMs() };
  const memory: number[] = [];
  const periodS = 5;
  const begin = performance.now();
  while (memory.length < idleS / periodS) {
    await sleep(1000 * periodS);
    memory.push(ofDaemons.reduce((sum, { pid }) => sum + proportionalMB(pid), 0));
  }
  const seconds = (performance.now() - begin) / 1000;
  const ours = (server.spentMs() - before.server) / seconds;
  const compose = (peer.spentMs() - before.peer) / seconds;

  const rows = programs.map(({ beforeMs, name, pid }) => [
    name,
    ((spentMs(pid) - beforeMs) / seconds).toFixed(1),
    proportionalMB(pid).toFixed(0),
  ]);
  printTable('idle programs', [['program', 'ms a second', 'PSS in MB'], ...rows]);
  return [
    {
      name: 'processor time of an idle machine with 25 stacks',
      value: ours,
      unit: 'ms/s',
      peer: 'Compose',
      peerValue: compose,
      compared: 'ratio',
      target: { at_most: 3 },
    },
    {
      name: 'memory of the four daemons there (PSS)',
      value: median(memory),
      unit: 'MB',
      peer: 'limit',
      peerValue: 300,
      compared: 'value',
      target: { at_most: 300 },
    },
  ];
}

/** A machine that has lost its apps would meet the targets. */
async function checkApps(server: Machine, peer: Machine): Promise<void> {
  for (const stack of names) await checkRoute(server, stack);
  for (const machine of [server, peer]) {
    const running = Number(await machine.must('docker ps --quiet --filter status=running | wc -l'));
    assert.equal(running, 3 * names.length, `the number of containers on ${machine.name}`);
  }
}

async function timeCommands(server: Machine): Promise<Figure[]> {
  const commands = [
    { line: 'photoncloud-ctl --version', maxRatio: 2, times: [] as number[] },
    { line: 'photoncloud-ctl status', maxRatio: 5, times: [] as number[] },
  ];
  const empty = { line: 'node /tmp/empty.js', times: [] as number[] };
  await server.write('/tmp/empty.js', '');
  for (let round = 0; round < commandRounds; round++)
    for (const { line, times } of [empty, ...commands]) times.push(1000 * (await secondsOf(server, line)));

  return commands.map(({ line, maxRatio, times }) => ({
    name: `\`${line}\``,
    value: median(times),
    unit: 'ms',
    peer: 'an empty Node.js',
    peerValue: median(empty.times),
    compared: 'ratio',
    target: { at_most: maxRatio },
  }));
}
