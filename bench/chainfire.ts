// Compares chainfire with etcd on the same disk: the same requests from the same clients (h2load and our own watcher),
// alternating between the stores. Each figure is the median of several rounds.
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type RunningEtcd, startStore } from '#e2e/harness/etcd.ts';
import { Client } from '#chainfire/testing/client.ts';
import { type Draft, encoded, type Message } from '#chainfire/wire/protobuf.ts';
import * as wire from '#chainfire/wire/etcd.ts';
import { residentMiB } from '#bench/harness/processes.ts';
import { type Figure, median } from '#bench/harness/report.ts';

const rounds = 3;
const keys = 100_000;
const settleMs = 5000;
type Name = 'chainfire' | 'etcd';
type Readings = Record<Name, number>;

async function startNamed(name: Name): Promise<RunningEtcd> {
  process.env['STORE'] = name;
  return startStore({ args: name === 'etcd' ? ['--quota-backend-bytes=8589934592'] : [] });
}

const urlOf = (store: RunningEtcd): string => store.endpoints[0] ?? '';

class Comparison {
  readonly #dir = mkdtempSync(join(tmpdir(), 'photoncloud-bench-'));
  readonly stores: Record<Name, RunningEtcd>;

  constructor(stores: Record<Name, RunningEtcd>) {
    this.stores = stores;
  }

  close(): void {
    rmSync(this.#dir, { recursive: true });
  }

  /** Requests per second, and the 99th percentile of the response time in ms. */
  load<T>(
    name: Name,
    method: string,
    type: Message<T>,
    request: Draft<T>,
    { clients, requests }: { clients: number; requests: number },
  ): { rate: number; p99: number } {
    const [body, log] = [join(this.#dir, 'body'), join(this.#dir, 'log')];
    const message = encoded(type, request);
    const prefix = Buffer.alloc(5);
    prefix.writeUInt32BE(message.length, 1);
    writeFileSync(body, Buffer.concat([prefix, message]));
    rmSync(log, { force: true });
    const fields = ['-H', 'content-type: application/grpc', '-H', 'te: trailers'];
    const url = `${urlOf(this.stores[name])}/etcdserverpb.${method}`;
    const { stdout } = spawnSync(
      'h2load',
      ['-d', body, ...fields, '-n', String(requests), '-c', String(clients), `--log-file=${log}`, url],
      { encoding: 'utf8' },
    );
    const rate = Number(/([\d.]+) req\/s/.exec(stdout)?.[1]);
    if (!(rate > 0) || !stdout.includes(`${requests} succeeded`)) throw new Error(`h2load: ${stdout}`);
    const times = readFileSync(log, 'utf8')
      .trim()
      .split('\n')
      .map((line) => Number(line.split('\t')[2]) / 1000);
    return { rate, p99: times.sort((a, b) => a - b)[Math.floor(times.length * 0.99)] ?? 0 };
  }

  /** Measures both stores, alternating between them. */
  async both(measure: (name: Name) => Promise<number> | number): Promise<Readings> {
    const found: Record<Name, number[]> = { chainfire: [], etcd: [] };
    for (let round = 0; round < rounds; round++)
      for (const name of ['etcd', 'chainfire'] as const) found[name].push(await measure(name));
    return { chainfire: median(found.chainfire), etcd: median(found.etcd) };
  }
}

const figure = (
  name: string,
  unit: string,
  { chainfire, etcd }: Readings,
  target: NonNullable<Figure['target']>,
): Figure => ({
  name,
  value: chainfire,
  unit,
  peer: 'etcd',
  peerValue: etcd,
  compared: 'ratio',
  target,
});
const atLeast = { at_least: 1 } as const;
const atMost = { at_most: 1 } as const;

async function puts(stage: Comparison): Promise<Figure[]> {
  const request = { key: Buffer.from('bench/key'), value: Buffer.alloc(200, 'x') };
  const figures: Figure[] = [];
  for (const [clients, requests] of [
    [1, 2000],
    [32, 30_000],
    [256, 30_000],
  ] as const) {
    const slow: Record<Name, number[]> = { chainfire: [], etcd: [] };
    const rates = await stage.both((name) => {
      const { rate, p99 } = stage.load(name, 'KV/Put', wire.PutRequest, request, { clients, requests });
      slow[name].push(p99);
      return rate;
    });
    const clientCount = `${clients} client${clients === 1 ? '' : 's'}`;
    figures.push(figure(`puts, ${clientCount}`, '1/s', rates, clients === 1 ? { at_least: 0.5 } : atLeast));
    figures.push(
      figure(
        `p99 of a put, ${clientCount}`,
        'ms',
        { chainfire: median(slow.chainfire), etcd: median(slow.etcd) },
        clients === 1 ? { at_most: 2 } : atMost,
      ),
    );
  }
  return figures;
}

async function transactions(stage: Comparison): Promise<Figure> {
  const success = Array.from({ length: 100 }, (_, at) => ({
    request_put: { key: Buffer.from(`bench/txn/${at}`), value: Buffer.alloc(200, 'x') },
  }));
  const rates = await stage.both(
    (name) => stage.load(name, 'KV/Txn', wire.TxnRequest, { success }, { clients: 16, requests: 1500 }).rate,
  );
  return figure('transactions of 100 puts, 16 clients', '1/s', rates, atLeast);
}

async function fill(stage: Comparison): Promise<void> {
  for (const store of Object.values(stage.stores)) {
    const client = new Client(urlOf(store));
    for (let from = 0; from < keys; from += 100) {
      const success = Array.from({ length: 100 }, (_, at) => {
        const key = Buffer.from(`many/${String(from + at).padStart(6, '0')}`);
        return { request_put: { key, value: Buffer.alloc(200, 'x') } };
      });
      await client.call('KV/Txn', wire.TxnRequest, wire.TxnResponse, { success });
    }
    client.close();
  }
}

async function ranges(stage: Comparison): Promise<Figure[]> {
  const one = { key: Buffer.from('many/050000') };
  const many = { key: Buffer.from('many/05'), range_end: Buffer.from('many/06') };
  return [
    figure(
      'reads of a key, 32 clients',
      '1/s',
      await stage.both(
        (name) => stage.load(name, 'KV/Range', wire.RangeRequest, one, { clients: 32, requests: 30_000 }).rate,
      ),
      atLeast,
    ),
    figure(
      'reads of 10,000 keys, 4 clients',
      '1/s',
      await stage.both(
        (name) => stage.load(name, 'KV/Range', wire.RangeRequest, many, { clients: 4, requests: 100 }).rate,
      ),
      atLeast,
    ),
  ];
}

/** Milliseconds from the start of a put until all watchers have received it. */
async function watches(stage: Comparison, count: number): Promise<Figure> {
  const readings = await stage.both(async (name) => {
    const client = new Client(urlOf(stage.stores[name]));
    const watching = Array.from({ length: count }, () =>
      client.open('Watch/Watch', wire.WatchRequest, wire.WatchResponse),
    );
    const key = Buffer.from('bench/watched');
    for (const watch of watching) watch.send({ create_request: { key } });
    for (const watch of watching) await watch.next();
    const times: number[] = [];
    for (let at = 0; at < (count === 1 ? 500 : 30); at++) {
      const since = performance.now();
      const received = Promise.all(watching.map((watch) => watch.next()));
      await client.call('KV/Put', wire.PutRequest, wire.PutResponse, { key });
      await received;
      times.push(performance.now() - since);
    }
    client.close();
    return median(times);
  });
  return figure(
    `put until ${count === 1 ? 'a watcher receives it' : `${count} watchers receive it`}, p50`,
    'ms',
    readings,
    atMost,
  );
}

async function starting(stage: Comparison): Promise<Figure> {
  const readings = await stage.both(async (name) => {
    const since = performance.now();
    await stage.stores[name].restart();
    return performance.now() - since;
  });
  return { ...figure(`start with ${keys} keys`, 'ms', readings, { at_most: 1000 }), compared: 'value' };
}

export async function chainfire(): Promise<Figure[]> {
  const stage = new Comparison({ etcd: await startNamed('etcd'), chainfire: await startNamed('chainfire') });
  try {
    // First, because later writes would stay in the history and add to the memory.
    await fill(stage);
    await new Promise((resolve) => setTimeout(resolve, settleMs));
    const resident = await stage.both((name) => residentMiB(stage.stores[name].pid));
    const memory: Figure = {
      ...figure(`memory with ${keys} keys`, 'MiB', resident, { at_most: 200 }),
      compared: 'value',
    };
    const start = await starting(stage);
    const writes = [...(await puts(stage)), await transactions(stage)];
    return [...writes, ...(await ranges(stage)), await watches(stage, 1), await watches(stage, 1000), memory, start];
  } finally {
    for (const store of Object.values(stage.stores)) await store.stop();
    stage.close();
  }
}
