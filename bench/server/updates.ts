// The update of an app with a volume, whose old container stops first, while a client keeps sending requests. The peer
// is Docker Compose with a published port.
import { setTimeout as sleep } from 'node:timers/promises';
import { waitFor } from '#testing/scratch.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import { type Figure, median, printTable } from '#bench/harness/report.ts';
import { checkResponse } from './load.ts';
import { composeCommand, deployCommand, files, nginxImage, withSite, writeComposeFile } from './site.ts';

const rounds = 5;
const pauseMs = 20;
const stack = 'shop';

interface Side {
  machine: Machine;
  port: number;
  command: string;
  /** The keys of the service that let clients reach it. */
  entrance: object;
}

interface Update {
  /** The longest time without a successful response. */
  waitS: number;
  failures: number;
}

export function updates(): Promise<Figure[]> {
  return withSite('updates', [], async ({ first: server }, peer) => {
    const route = { expose: [80], 'x-photoncloud': { routes: [{ host: 'web.example' }] } };
    const ours = { machine: server, port: 80, command: deployCommand(stack), entrance: route };
    const compose = { machine: peer, port: 8080, command: composeCommand(stack), entrance: { ports: ['8080:80'] } };
    for (const side of [ours, compose]) await deploy(side, 0);

    const turns: { ours: Update; compose: Update }[] = [];
    for (let version = 1; version <= rounds; version++)
      turns.push({ ours: await update(ours, version), compose: await update(compose, version) });
    const rows = turns.map((turn) =>
      [turn.ours, turn.compose].flatMap(({ failures, waitS }) => [waitS.toFixed(2), String(failures)]),
    );
    printTable('updates', [['longest wait', 'failed requests', 'downtime with Compose', 'failed requests'], ...rows]);

    return [
      {
        name: 'longest wait in the update of an app with a volume',
        value: median(turns.map((turn) => turn.ours.waitS)),
        unit: 's',
        peer: "Compose's downtime",
        peerValue: median(turns.map((turn) => turn.compose.waitS)),
        compared: 'ratio',
      },
      {
        name: `failed requests in ${rounds} such updates`,
        value: turns.reduce((sum, turn) => sum + turn.ours.failures, 0),
        unit: 'requests',
        peer: 'Compose',
        peerValue: turns.reduce((sum, turn) => sum + turn.compose.failures, 0),
        compared: 'value',
        target: { at_most: 0 },
      },
    ];
  });
}

function isServed({ machine, port }: Side): Promise<boolean> {
  const [{ bytes, path }] = files;
  const request = { url: `http://web.example${path}`, address: `${machine.ip}:${port}`, bytes };
  return checkResponse(request).catch(() => false);
}

async function deploy(side: Side, version: number): Promise<void> {
  const web = { image: nginxImage, environment: { VERSION: `${version}` }, volumes: ['data:/data'], ...side.entrance };
  await writeComposeFile(side.machine, stack, { web }, { data: null });
  await side.machine.must(side.command);
  await waitFor(`a response of ${side.machine.name}`, () => isServed(side));
}

async function update(side: Side, version: number): Promise<Update> {
  const result = { waitS: 0, failures: 0 };
  const ended = new AbortController();
  const visit = async (): Promise<void> => {
    let servedAt = performance.now();
    while (!ended.signal.aborted) {
      const hasSucceeded = await isServed(side);
      result.waitS = Math.max(result.waitS, (performance.now() - servedAt) / 1000);
      if (hasSucceeded) servedAt = performance.now();
      else result.failures++;
      await sleep(pauseMs);
    }
  };

  await Promise.all([visit(), deploy(side, version).finally(() => ended.abort())]);
  return result;
}
