// The API of a controller on a real etcd, and requests of many nodes to it from another thread.
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import { createApi } from '#controller/api/server.ts';
import { startEtcd } from '#e2e/harness/etcd.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { type Authorities, saveAuthorities } from '#pki/ca/authority.ts';
import { CaDirectory } from '#pki/ca/ca-directory.ts';
import { issueLeaf } from '#pki/ca/issue.ts';
import { createCsr } from '#pki/x509/csr.ts';
import { generateKey } from '#pki/x509/keys.ts';
import type { Store } from '#platform/ports.ts';
import { systemRandom } from '#platform/random.ts';
import { silentLog } from '#platform/silent-log.ts';
import { systemClock } from '#platform/time/clock.ts';
import { auditKey, openAuditChain } from '#store/audit/chain.ts';
import { openEtcd } from '#store/etcd/client.ts';
import type { Vault } from '#store/secrets/vault.ts';
import { addMasterKey } from '#store/testing/master-key.ts';
import type { Figure } from './report.ts';

export const clusterId = 'bench';

export interface RunningApi {
  port: number;
  endpoints: string[];
  store: Store;
  vault: Vault;
}

/** Data for the thread that sends the requests. */
export interface RequesterData {
  port: number;
  ca: string;
  path: string;
  nodes: readonly { cert: string; key: string; bodies: readonly object[] }[];
}

/** The store has the record of the cluster. */
export async function withApi<T>(authorities: Authorities, use: (api: RunningApi) => Promise<T>): Promise<T> {
  const etcd = await startEtcd();
  const store = openEtcd({ endpoints: etcd.endpoints });
  const caDir = mkdtempSync(join(tmpdir(), 'photoncloud-bench-'));
  await saveAuthorities(caDir, authorities);
  await addMasterKey(store, clusterId, caDir);
  const ports = { store, clock: systemClock, random: systemRandom, log: silentLog, clusterId };
  const caDirectory = await CaDirectory.open({ ...ports, caDir });
  const audit = openAuditChain({ ...ports, name: 'bench', key: await auditKey(undefined) });
  const api = await createApi({
    ...ports,
    authorities: caDirectory,
    audit,
    listen: '127.0.0.1:0',
    endpoints: () => etcd.endpoints,
  });
  try {
    const meta = { cluster_id: clusterId, environment: 'test' as const, created_at: timestamp(Date.now()) };
    await store.transact([], [{ type: 'put', key: keyOf(clusterId, 'cluster'), value: encodeRecord(meta) }]);
    return await use({ port: api.address.port, endpoints: [...etcd.endpoints], store, vault: api.vault });
  } finally {
    await api.close();
    await audit.close();
    caDirectory.close();
    await store.close();
    await etcd.stop();
    rmSync(caDir, { recursive: true });
  }
}

/** The certificates of `node-0` and up, each with a request for its key. */
export function identities({ issuing }: Authorities, count: number): { cert: string; key: string; csr: string }[] {
  return Array.from({ length: count }, (_, at) => {
    const { privateKey, privateKeyPem } = generateKey();
    const identity = { clusterId, kind: 'node', name: `node-${at}` } as const;
    const { certPem } = issueLeaf(issuing, { identity, publicKey: privateKey, now: Date.now() });
    return { cert: certPem + issuing.certPem, key: privateKeyPem, csr: createCsr(privateKey) };
  });
}

/** Processor time of this thread in ms, which other programs on the machine do not affect. */
export function spentMs(): number {
  const { system, user } = process.threadCpuUsage();
  return (system + user) / 1000;
}

/** The longest time in ms for which the event loop was blocked during `run`. */
export async function longestBlock(run: () => Promise<void>): Promise<number> {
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

/** Spreads the nodes over `withinMs`. `rate`: answers for a second of this thread's processor time. */
export async function sendRequests(
  workerData: RequesterData,
  withinMs: number,
): Promise<{ blockMs: number; rate: number }> {
  const count = workerData.nodes.flatMap(({ bodies }) => bodies).length;
  const worker = new Worker(new URL('./node-requests.ts', import.meta.url), { workerData });
  await once(worker, 'message');
  const start = spentMs();
  const blockMs = await longestBlock(async () => {
    worker.postMessage(withinMs);
    const [answered] = (await once(worker, 'message')) as [number];
    if (answered !== count) throw new Error(`${answered} of ${count} requests were answered`);
  });
  const rate = (1000 * count) / (spentMs() - start);
  await worker.terminate();
  return { blockMs, rate };
}

export function blockFigure(what: string, blockMs: number, limitMs: number): Figure {
  return {
    name: `event loop blocked, ${what}`,
    value: blockMs,
    unit: 'ms',
    peer: 'limit',
    peerValue: limitMs,
    compared: 'value',
    target: { at_most: limitMs },
  };
}
