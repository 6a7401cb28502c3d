// Measures certificates: how many one core signs, and how long the event loop of a controller is blocked while 500 nodes request
// certificates for five services each, within a minute and all at once, with a real etcd. The requests come from another thread. Signing is
// compared with its cryptography alone: one verified and one new signature by node:crypto.
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { sign, verify } from 'node:crypto';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setFlagsFromString } from 'node:v8';
import { Worker } from 'node:worker_threads';
import { createApi } from '#controller/api/server.ts';
import { startEtcd } from '#e2e/harness/servers/etcd.ts';
import { systemClock } from '#platform/time/clock.ts';
import { silentLog } from '#platform/silent-log.ts';
import type { Store } from '#platform/ports.ts';
import { systemRandom } from '#platform/random.ts';
import { encodeRecord } from '#model/entry.ts';
import { keyOf } from '#model/keys.ts';
import { timestamp } from '#model/time.ts';
import { openCaDirectory } from '#pki/ca/ca-directory.ts';
import { type Authorities, createAuthorities, saveAuthorities } from '#pki/ca/authority.ts';
import { createCsr, readCsr } from '#pki/x509/csr.ts';
import { issueLeaf } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { auditKey, openAuditChain } from '#store/audit/chain.ts';
import { commit } from '#store/commit.ts';
import { openEtcd } from '#store/etcd/client.ts';
import { type Figure, median } from '#bench/report.ts';

const clusterId = 'bench';
const nodes = 500;
/** Real renewals are spread over days, or over an hour after a CA rotation, so that this is at least sixty times the real rate. */
const spreadMs = 60_000;
const longestBlockMs = 20;
/** Limit if all requests come at once, which jitter prevents: still too short for a lease or a caller to notice. */
const longestBurstBlockMs = 100;
const services = ['s0', 's1', 's2', 's3', 's4'];

/** Data for the thread that sends the requests. */
export interface RequesterData {
  port: number;
  ca: string;
  services: readonly string[];
  nodes: readonly { cert: string; key: string; csr: string }[];
}

/** Processor time of this thread in ms, which other programs on the machine do not affect. */
function spentMs(): number {
  const { system, user } = process.threadCpuUsage();
  return (system + user) / 1000;
}

/** How often `run` completes per second on one core. */
function rateOf(run: () => void): number {
  const start = spentMs();
  let done = 0;
  while (spentMs() - start < 500) {
    for (let at = 0; at < 20; at++) run();
    done += 20;
  }
  return (1000 * done) / (spentMs() - start);
}

function signing({ issuing }: Authorities): Figure {
  const { privateKey } = generateKey();
  const csr = createCsr(privateKey);
  const now = Date.now();
  const issue = (): void =>
    void issueLeaf(issuing, { identity: { clusterId, kind: 'service', name: 's0' }, publicKey: readCsr(csr).publicKey, now });
  const body = issuing.certificate.raw;
  const signature = sign('sha256', body, privateKey);
  const { publicKey } = readCsr(csr);
  const bare = (): void => {
    if (!verify('sha256', body, publicKey, signature)) throw new Error('the signature is wrong');
    sign('sha256', body, issuing.key);
  };
  const rates = Array.from({ length: 6 }, () => [rateOf(issue), rateOf(bare)] as const).slice(1);
  return {
    name: 'certificates signed on one core',
    value: median(rates.map(([ours]) => ours)),
    unit: '1/s',
    peer: 'bare ECDSA',
    peerValue: median(rates.map(([, peer]) => peer)),
    compared: 'value',
    target: { at_least: 500 },
  };
}

async function declare(store: Store): Promise<void> {
  const groups = Array.from({ length: nodes }, (_, at) => {
    const id = `node-${at}`;
    const node = { key: keyOf(clusterId, 'node', id), expect: 0, value: encodeRecord({ node_id: id, ip: '127.0.0.1' }) };
    const assigned = services.map((service) => ({
      key: keyOf(clusterId, 'assignment', id, service, `${service}-${at}`),
      expect: 0,
      value: '{}',
    }));
    return { writes: [node, ...assigned] };
  });
  const meta = { cluster_id: clusterId, environment: 'test' as const, created_at: timestamp(Date.now()) };
  const outcomes = await commit(store, [
    { writes: [{ key: keyOf(clusterId, 'cluster'), expect: 0, value: encodeRecord(meta) }] },
    ...groups,
  ]);
  if (outcomes.some(({ status }) => status !== 'done')) throw new Error('could not write the nodes');
}

/** The longest time in ms for which the event loop was blocked during `run`. */
async function longestBlock(run: () => Promise<void>): Promise<number> {
  let last = spentMs();
  let longest = 0;
  const timer = setInterval(() => {
    const now = spentMs();
    longest = Math.max(longest, now - last);
    last = now;
  }, 1);
  await run();
  clearInterval(timer);
  return longest;
}

async function measureRequests(authorities: Authorities, withinMs: number): Promise<{ blockMs: number; rate: number }> {
  const etcd = await startEtcd();
  const store = openEtcd({ endpoints: etcd.endpoints });
  const caDir = mkdtempSync(join(tmpdir(), 'photoncloud-bench-'));
  await saveAuthorities(caDir, authorities);
  const ports = { store, clock: systemClock, random: systemRandom, log: silentLog, clusterId };
  const caDirectory = await openCaDirectory({ ...ports, caDir });
  const audit = openAuditChain({ ...ports, name: 'bench', key: await auditKey(undefined) });
  const api = await createApi({ ...ports, authorities: caDirectory, audit, listen: '127.0.0.1:0', endpoints: () => etcd.endpoints });
  try {
    await declare(store);
    const workerData: RequesterData = { port: api.address.port, ca: authorities.root.certPem, services, nodes: identities(authorities) };
    const worker = new Worker(new URL('./identity-requests.ts', import.meta.url), { workerData });
    await once(worker, 'message');
    const start = spentMs();
    const blockMs = await longestBlock(async () => {
      worker.postMessage(withinMs);
      const [answered] = (await once(worker, 'message')) as [number];
      if (answered !== nodes * services.length) throw new Error(`${answered} of ${nodes * services.length} requests were answered`);
    });
    const rate = (1000 * nodes * services.length) / (spentMs() - start);
    await worker.terminate();
    return { blockMs, rate };
  } finally {
    await api.close();
    await audit.close();
    caDirectory.close();
    await store.close();
    await etcd.stop();
    rmSync(caDir, { recursive: true });
  }
}

function identities({ issuing }: Authorities): RequesterData['nodes'] {
  return Array.from({ length: nodes }, (_, at) => {
    const { privateKey, privateKeyPem } = generateKey();
    const identity = { clusterId, kind: 'node', name: `node-${at}` } as const;
    const { certPem } = issueLeaf(issuing, { identity, publicKey: privateKey, now: Date.now() });
    return { cert: certPem + issuing.certPem, key: privateKeyPem, csr: createCsr(privateKey) };
  });
}

function blockFigure(what: string, bursts: readonly { blockMs: number }[], limitMs: number): Figure {
  return {
    name: `event loop blocked, ${what}`,
    // Other programs on this machine can only increase the value.
    value: Math.min(...bursts.map(({ blockMs }) => blockMs)),
    unit: 'ms',
    peer: 'limit',
    peerValue: limitMs,
    compared: 'value',
    target: { at_most: limitMs },
  };
}

export async function identity(): Promise<Figure[]> {
  // The same V8 flag that build.ts sets for the controller. It does not shrink an existing heap, so that this section must run first.
  setFlagsFromString('--semi-space-growth-factor=1');
  const authorities = createAuthorities({ clusterId, now: Date.now() });
  const signed = signing(authorities);
  const spread = [await measureRequests(authorities, spreadMs), await measureRequests(authorities, spreadMs)];
  const bursts = [await measureRequests(authorities, 0), await measureRequests(authorities, 0), await measureRequests(authorities, 0)];
  const requests = `${nodes} nodes request ${nodes * services.length} certificates`;
  const atOnce = `${requests} at once`;
  return [
    signed,
    blockFigure(`${requests} in ${spreadMs / 1000} s`, spread, longestBlockMs),
    blockFigure(atOnce, bursts, longestBurstBlockMs),
    {
      name: `certificates issued by the controller, ${atOnce}`,
      value: Math.max(...bursts.map(({ rate }) => rate)),
      unit: '1/s',
      peer: 'signing alone',
      peerValue: signed.value,
      compared: 'value',
      target: { at_least: 100 },
    },
  ];
}
