// Measures the API for people, with a real etcd. This thread is the controller; its clients and an agent run in another
// process.
import assert from 'node:assert/strict';
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { setFlagsFromString } from 'node:v8';
import { blockFigure, clusterId, longestBlock, type RunningApi, withApi } from '#bench/harness/controller-api.ts';
import { residentMiB } from '#bench/harness/processes.ts';
import { type Figure, median } from '#bench/harness/report.ts';
import { keyOf } from '#model/core/keys.ts';
import { createAuthorities } from '#pki/ca/authority.ts';
import { collectAll } from '#platform/program/idle-gc.ts';
import type { Step } from './clients.ts';
import { type Nomad, nomadName, runJob, withNomad } from '#bench/harness/nomad.ts';

const services = 1000;
const rounds = 9;
const limitMs = 50;

type Ask = (step: Step) => Promise<number>;

function limited(name: string, value: number, unit: string, limit: number): Figure {
  return { name, value, unit, peer: 'limit', peerValue: limit, compared: 'value', target: { at_most: limit } };
}

/** Each with an instance. */
async function putServices({ store }: RunningApi): Promise<void> {
  const put = (key: string, record: object) => ({ type: 'put', key, value: JSON.stringify(record) }) as const;
  const writes = Array.from({ length: services }, (_, at) => `app-${at}`).flatMap((name) => {
    const instance = {
      instance_id: `${name}-0`,
      service: name,
      node_id: 'node-0',
      ip: '127.0.0.1',
      port: 1,
      state: 'ready',
    };
    return [
      put(keyOf(clusterId, 'service', name), {
        name,
        protocol: 'http',
        ports: { http: 8080 },
        run: { image: 'example/app:1' },
      }),
      put(keyOf(clusterId, 'instance', name, instance.instance_id), instance),
    ];
  });
  while (writes.length > 0) await store.transact([], writes.splice(0, 100));
}

/** Both take turns, so that other work on the machine delays them alike. */
function lists(ask: Ask): Promise<Figure[]> {
  return withNomad(undefined, async (server) => {
    if (server) for (let at = 0; at < services; at++) await runJob(server, `app-${at}`, 1, { image: 'example/app:1' });
    const figures: Figure[] = [];
    for (const step of ['listRecords', 'listServices'] as const) {
      const [own, nomad, blocks]: [number[], number[], number[]] = [[], [], []];
      while (own.length < rounds) {
        blocks.push(await longestBlock(async () => void own.push(await ask(step))));
        nomad.push(server ? await listJobs(server) : NaN);
      }
      const name = `${step}, ${services} services`;
      const peer = nomadName(server);
      figures.push({ name, value: median(own), unit: 'ms', peer, peerValue: median(nomad), compared: 'ratio' });
      figures.push(blockFigure(name, median(blocks), limitMs));
    }
    return figures;
  });
}

/** Returns its time in ms. */
async function listJobs(server: Nomad): Promise<number> {
  const start = performance.now();
  const text = await server.ask('GET', 'jobs');
  const tookMs = performance.now() - start;
  assert.equal((JSON.parse(text) as unknown[]).length, services);
  return tookMs;
}

/** Without garbage, which would hide a growth: V8 lets it reach several times the size of the rest. */
function usedMiB(): number {
  collectAll();
  const { external, heapUsed } = process.memoryUsage();
  return (external + heapUsed) / 2 ** 20;
}

async function streams(ask: Ask): Promise<Figure[]> {
  const blockOf = (step: Step): Promise<number> => longestBlock(async () => void (await ask(step)));
  const [usedBefore, residentBefore] = [usedMiB(), residentMiB(process.pid, 'RssAnon')];
  await ask('openStreams');
  const [starts, ends]: [number[], number[]] = [[await blockOf('followLogs')], []];
  while (ends.length < 3) {
    ends.push(await blockOf('endFollowers'));
    starts.push(await blockOf('followLogs'));
  }
  const [delays, blocks]: [number[], number[]] = [[], []];
  while (delays.length < rounds) blocks.push(await longestBlock(async () => void delays.push(await ask('change'))));
  const [resident, used] = [residentMiB(process.pid, 'RssAnon'), usedMiB()];
  const steady = await blockOf('readNothing');
  return [
    blockFigure('200 streams and 50 followers, for 10 s', steady, limitMs),
    blockFigure('a change for 200 streams', median(blocks), limitMs),
    blockFigure('50 followers start at once', median(starts), limitMs),
    blockFigure('50 followers end at once', median(ends), limitMs),
    limited('until a change has reached 200 streams', median(delays), 'ms', 1000),
    limited('memory in use for 200 streams and 50 followers', used - usedBefore, 'MiB', 100),
    limited('its growth in 10 s, while one follower reads nothing', usedMiB() - used, 'MiB', 2),
    {
      name: 'resident memory, with garbage',
      value: resident,
      unit: 'MiB',
      peer: 'before',
      peerValue: residentBefore,
      compared: 'ratio',
    },
  ];
}

export function api(): Promise<Figure[]> {
  // As for the section `identity`.
  setFlagsFromString('--semi-space-growth-factor=1');
  const authorities = createAuthorities({ clusterId, now: Date.now() });
  return withApi(authorities, async (running) => {
    await putServices(running);
    const clients = fork(join(import.meta.dirname, 'clients.ts'), [
      String(running.port),
      authorities.root.certPem,
      ...running.endpoints,
    ]);
    const ended = new AbortController();
    clients.once('exit', () => ended.abort(new Error('the clients have failed')));
    const answer = async (): Promise<number> => Number((await once(clients, 'message', { signal: ended.signal }))[0]);
    const ask: Ask = (step) => {
      clients.send(step);
      return answer();
    };
    try {
      await answer();
      const figures = [...(await lists(ask)), ...(await streams(ask))];
      return [...figures, limited("the dashboard's first page, gzipped", await ask('firstPage'), 'KB', 200)];
    } finally {
      clients.kill();
    }
  });
}
