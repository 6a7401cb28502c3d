// A leader over a real etcd with TLS, whose main thread is blocked for longer than its lease.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { after, before, test, type TestContext } from 'node:test';
import { type RunningEtcd, startEtcd } from '#testing/etcd.ts';
import { waitFor } from '#testing/scratch.ts';
import { StoreCertificates } from '#testing/store-certificates.ts';
import { systemRandom } from '#platform/random.ts';
import { systemClock } from '#platform/time/clock.ts';
import { Election } from '#store/election.ts';
import { openEtcd, type StoreOptions } from '#store/etcd/client.ts';
import { TestLog } from '#store/testing/helpers.ts';
import { LeaseThread } from './lease-thread.ts';

const certificates = new StoreCertificates('demo');
let etcd: RunningEtcd;
before(async () => (etcd = await startEtcd({ tls: certificates.tls() })));
after(async () => {
  await etcd.stop();
  certificates.close();
});

/** As the daemons, it has its certificate in memory. */
function storeOptions(): StoreOptions {
  const { caFile, certFile, keyFile } = certificates.write('leader', { kind: 'controller' });
  const read = (file: string): string => readFileSync(file, 'utf8');
  const identity = { ca: read(caFile), cert: read(certFile), key: read(keyFile) };
  return { endpoints: etcd.endpoints, identity: () => identity };
}

const block = (ms: number): unknown => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

async function startLeader(t: TestContext, ttlS: number, deadlineMs?: number) {
  const options = storeOptions();
  const log = new TestLog();
  const store = openEtcd(options);
  const leaseThread = new LeaseThread(options, log, deadlineMs);
  const deposals: string[] = [];
  const election = new Election(store, {
    key: t.name,
    value: 'one',
    ttlS,
    clock: systemClock,
    random: systemRandom,
    log,
    leaseThread,
    onElected: () => undefined,
    onDeposed: (reason) => deposals.push(reason),
  });
  t.after(async () => {
    leaseThread.close();
    await election.close();
    await store.close();
  });
  const { fence } = await waitFor('the lead', async () => election.leadership());

  /** Gets no processor time, as on a busy machine. */
  const runLongWork = (ms: number, maxMs = 60_000): void => {
    const work = (): void => void block(ms);
    leaseThread.runWithin(maxMs, work, () => assert.fail('timed out'));
  };
  const isFenceValid = async (): Promise<boolean> => (await store.transact([fence], [])).succeeded;
  return { deposals, election, isFenceValid, runLongWork };
}

test('long work costs neither the lease nor the lead', async (t) => {
  const { deposals, election, isFenceValid, runLongWork } = await startLeader(t, 15);
  runLongWork(18_000);
  assert.ok(election.leadership());
  assert.ok(await isFenceValid());
  assert.deepEqual(deposals, []);
});

test('work with a short time limit that gets no processor time does not cost the lease', async (t) => {
  const { isFenceValid, runLongWork } = await startLeader(t, 15);
  // It is repeated with twice the time until it ends, so it takes 20 seconds.
  runLongWork(7000, 400);
  assert.ok(await isFenceValid());
});

test('work that exceeds its deadline loses the lease', async (t) => {
  const { election, isFenceValid, runLongWork } = await startLeader(t, 2, 3000);
  runLongWork(8000);
  assert.equal(election.leadership(), undefined);
  assert.equal(await isFenceValid(), false);
});

test('a hang after long work loses the lease', async (t) => {
  const { election, isFenceValid, runLongWork } = await startLeader(t, 2);
  runLongWork(1000);
  block(7000);
  assert.equal(election.leadership(), undefined);
  assert.equal(await isFenceValid(), false);
});
