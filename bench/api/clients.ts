// The clients of the section `api`, and the agent whose logs they follow. Runs each step that its parent names, and
// answers with a number.
import assert from 'node:assert/strict';
import { on, once } from 'node:events';
import { type ClientHttp2Session, type ClientHttp2Stream, connect } from 'node:http2';
import { createInterface } from 'node:readline';
import { buffer } from 'node:stream/consumers';
import { setTimeout as pause } from 'node:timers/promises';
import { gunzipSync } from 'node:zlib';
import { openAgentApi } from '#agent/api/server.ts';
import { noFunctions } from '#agent/testing/no-functions.ts';
import type { LogItem, LogQuery } from '#api/agent-protocol.ts';
import { registerClient } from '#api/clients/register.ts';
import { changesPath, mediaTypes, operationPath } from '#api/people-protocol.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { fingerprintSha256 } from '#pki/x509/certificate.ts';
import { systemRandom } from '#platform/random.ts';
import { silentLog } from '#platform/silent-log.ts';
import { systemClock } from '#platform/time/clock.ts';
import { openEtcd } from '#store/etcd/client.ts';

const [port, ca, ...endpoints] = process.argv.slice(2);
const clusterId = 'bench';
const backlog = 2000;
const store = openEtcd({ endpoints });
const ports = { store, clock: systemClock, random: systemRandom, log: silentLog, clusterId };
const own = await registerClient({ ...ports, user: 'bench' });
const put = (key: string, record: object) => store.transact([], [{ type: 'put', key, value: JSON.stringify(record) }]);

const outputEnds: Promise<unknown>[] = [];

/** `tail` lines at once, then ten a second. Without `tail`, as many as the controller takes. */
async function* output({ tail = Infinity }: LogQuery, gone: AbortSignal): AsyncGenerator<LogItem[]> {
  if (!gone.aborted) outputEnds.push(once(gone, 'abort'));
  for (let at = 0; !gone.aborted; ) {
    const length = at < tail ? 100 : 1;
    if (length === 1) await pause(100);
    yield Array.from({ length }, () => ({ time: timestamp(Date.now()), text: 'a'.repeat(100), at: String(at++) }));
  }
}

async function startAgent(): Promise<void> {
  const { port: api_port } = await openAgentApi({
    ...ports,
    ...noFunctions,
    listen: '127.0.0.1:0',
    credentials: async () => ({ ...own, bundlePem: '' }),
    policy: () => ({}),
    logs: { ...noFunctions.logs, read: async ({ query }, gone) => output(query, gone) },
  });
  await put(keyOf(clusterId, 'node', 'node-0'), { node_id: 'node-0', ip: '127.0.0.1', api_port });
  await put(keyOf(clusterId, 'node-certificate', 'node-0'), {
    subject: `spiffe://photoncloud/${clusterId}/node/node-0`,
    ca_id: '0123456789abcdef',
    last_rotated_at: timestamp(0),
    expires_at: timestamp(Date.now() + 3_600_000),
    fingerprint_sha256: fingerprintSha256(own.certPem),
  });
}

/** Each stream has its own connection, as those of different browsers have. */
const open = (): ClientHttp2Session => connect(`https://127.0.0.1:${port}`, { ca, cert: own.certPem, key: own.keyPem });
const call = (
  session: ClientHttp2Session,
  name: string,
  input: object,
  accept = 'application/json',
): ClientHttp2Stream =>
  session
    .request({ ':method': 'POST', ':path': operationPath(name), 'content-type': 'application/json', accept })
    .end(JSON.stringify(input));

/** Resolves when so many lines with this text have arrived, and drops all later ones. */
async function receive(stream: ClientHttp2Stream, text: string, count = 1): Promise<void> {
  let [seen, last] = [0, ''];
  const lines = createInterface(stream);
  for await (last of lines) if (last.includes(text) && ++seen === count) break;
  assert.equal(seen, count, last);
  lines.close();
  stream.resume();
}

async function timeOf(work: () => Promise<unknown>): Promise<number> {
  const start = performance.now();
  await work();
  return performance.now() - start;
}

let lister: ClientHttp2Session | undefined;

async function list(name: string, input: object): Promise<number> {
  if (!lister || lister.closed) await once((lister = open()), 'connect');
  const start = performance.now();
  const body = await buffer(call(lister, name, input));
  const tookMs = performance.now() - start;
  assert.equal((JSON.parse(String(body)) as unknown[]).length, 1000, String(body).slice(0, 500));
  return tookMs;
}

const streams: ClientHttp2Stream[] = [];
const followers: ClientHttp2Session[] = [];

function follow(at: number, tail?: number): ClientHttp2Stream {
  const session = open();
  followers.push(session);
  return call(session, 'readLogs', { subjects: [`app-${at}`], follow: true, tail }, mediaTypes.lines).on(
    'error',
    () => undefined,
  );
}

const steps = {
  listRecords: () => list('listRecords', { kind: 'service' }),
  listServices: () => list('listServices', {}),
  openStreams: () =>
    timeOf(async () => {
      while (streams.length < 200) {
        const some = Array.from({ length: 10 }, () => open().request({ ':path': changesPath }));
        await Promise.all(some.map((stream) => receive(stream, 'event: reset')));
        streams.push(...some);
      }
    }),
  followLogs: () => {
    follow(0);
    const read = Array.from({ length: 49 }, (_, at) => follow(at + 1, backlog));
    return timeOf(() => Promise.all(read.map((stream) => receive(stream, '"type":"line"', backlog))));
  },
  endFollowers: () => {
    for (const session of followers.splice(0)) session.destroy();
    return timeOf(() => Promise.all(outputEnds.splice(0)));
  },
  change: () => {
    const name = `new-${systemRandom.hex(4)}`;
    const arrivals = streams.map((stream) => receive(stream, name));
    return timeOf(() =>
      Promise.all([
        put(keyOf(clusterId, 'service', name), { name, protocol: 'http', ports: { http: 80 } }),
        ...arrivals,
      ]),
    );
  },
  // A new one: the controller disconnects such a follower after a minute.
  readNothing: async () => {
    followers.shift()?.destroy();
    await once(follow(0), 'readable');
    return pause(10_000, 0);
  },
  firstPage: async () => {
    const session = open();
    const get = (path: string) => buffer(session.request({ ':path': path, 'accept-encoding': 'gzip' }));
    const page = await get('/');
    const paths = [...String(gunzipSync(page)).matchAll(/(?:href|src)="([^"]+)"/g)].map(([, path = '']) => path);
    return Buffer.concat([page, ...(await Promise.all(paths.map(get)))]).length / 1000;
  },
};

export type Step = keyof typeof steps;

await startAgent();
process.once('disconnect', () => process.exit());
process.send?.(0);
for await (const [step] of on(process, 'message')) process.send?.(await steps[step as Step]());
