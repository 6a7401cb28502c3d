// The lease thread: renews the leases of the latest request until its deadline, and does nothing else.
import { type MessagePort, workerData } from 'node:worker_threads';
import type { Store } from '#platform/ports.ts';
import { openEtcd } from '#store/etcd/client.ts';
import { type FixedOptions, type Renewal, type RenewalRequest, sharedNowMs } from './protocol.ts';

const checkEveryMs = 100;

const { options, port } = workerData as { options: FixedOptions; port: MessagePort };
/** By lease: when to renew it. */
const dueAtMs = new Map<string, number>();
let request: RenewalRequest;
let store: Store | undefined;

/**
 * Renews a lease, reports that to the main thread, and schedules the next renewal after a third of its TTL. After an
 * error, the lease is due again at once. A lost lease is not renewed again.
 */
async function renew(lease: string): Promise<void> {
  store ??= openEtcd({
    ...options,
    endpoints: request.endpoints,
    currentEndpoints: () => request.endpoints,
    identity: () => request.identity,
  });
  const sentAtMs = sharedNowMs();
  // Not due while this request runs.
  dueAtMs.set(lease, Infinity);
  try {
    const ttlS = await store.leaseKeepAlive(lease);
    // The main thread notices a lost lease by itself.
    if (ttlS <= 0) return;
    dueAtMs.set(lease, sentAtMs + (ttlS * 1000) / 3);
    port.postMessage({ lease, sentAtMs, ttlS } satisfies Renewal);
  } catch {
    // The main thread logs why the store fails.
    dueAtMs.delete(lease);
  }
}

function renewDue(): void {
  const nowMs = sharedNowMs();
  if (nowMs >= request.untilMs) return;
  for (const lease of request.leases) if ((dueAtMs.get(lease) ?? 0) <= nowMs) void renew(lease);
}

port.on('message', (latest: RenewalRequest) => {
  request = latest;
  renewDue();
});
port.once('message', () => setInterval(renewDue, checkEveryMs));
