// Retries and reports of a connection, in simulated time. The calls never use the network.
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import type { PhotonError } from '#model/core/errors.ts';
import { EtcdConnection } from './connection.ts';
import { EtcdWatch } from './watch.ts';

const options = { what: 'get', where: '', attemptMs: 5000 };
const refuse = (): Promise<never> =>
  Promise.reject(Object.assign(new Error('14 UNAVAILABLE: connect ECONNREFUSED'), { code: 14 }));

function open(context: TestContext) {
  context.mock.timers.enable({ apis: ['setTimeout', 'setInterval', 'Date'] });
  context.mock.method(performance, 'now', () => Date.now());
  const reports: string[] = [];
  const contact = {
    silentMs: 2000,
    onSilence: (failure: PhotonError | undefined) => void reports.push(failure?.explain() ?? 'no response yet'),
    onAnswer: () => void reports.push('again'),
  };
  const connection = new EtcdConnection({ endpoints: ['http://127.0.0.1:1'], contact });
  context.after(() => connection.close());
  const advance = async (ms: number): Promise<void> => {
    for (let passed = 0; passed < ms; passed += 10) {
      context.mock.timers.tick(10);
      await turn();
    }
  };
  return { connection, reports, advance };
}

test('a call to an unreachable store is retried, and fails by its deadline', async (context) => {
  const { connection, advance } = open(context);
  let failure: PhotonError | undefined;
  connection.call({ ...options, totalMs: 10_000 }, refuse).catch((error: PhotonError) => (failure = error));
  await advance(8000);
  assert.equal(failure?.code, undefined);
  await advance(2010);
  assert.equal(failure?.code, 'store_unreachable');
});

test('an unanswered call is reported once, with the cause, and so is the recovery', async (context) => {
  const { connection, reports, advance } = open(context);
  await assert.rejects(connection.call(options, refuse));
  await advance(1990);
  assert.equal(reports.length, 0);
  await advance(10);
  await assert.rejects(connection.call(options, refuse));
  await advance(3000);
  assert.equal(reports.length, 1);
  assert.match(reports[0] ?? '', /^http:\S+: get: could not reach the store \(.*\)\. Check that the store runs there/);
  await connection.call(options, () => Promise.resolve());
  const answer = Promise.withResolvers<void>();
  const hanging = connection.call(options, () => answer.promise);
  await advance(2000);
  answer.resolve();
  await hanging;
  assert.deepEqual(reports.slice(1), ['again', 'no response yet', 'again']);
});

test('a list begins with a short read at each new member, even if another member has responded late', async (context) => {
  const connection = new EtcdConnection({ endpoints: ['http://127.0.0.1:1', 'http://127.0.0.1:2'] });
  context.after(() => connection.close());
  const mockReads = () => context.mock.method(connection.stream().client.kv, 'range', () => Promise.resolve({})).mock;
  const beginList = (): Promise<void> => connection.findServingMember(Buffer.from('k'), options);

  const firstReads = mockReads();
  await beginList();
  await beginList();
  assert.equal(firstReads.callCount(), 1);

  const lateResponse = Promise.withResolvers<void>();
  const slowCall = connection.call(options, () => lateResponse.promise);
  await assert.rejects(connection.call(options, refuse));
  lateResponse.resolve();
  await slowCall;

  const secondReads = mockReads();
  await beginList();
  assert.equal(secondReads.callCount(), 1);
});

test('if the store stays silent, a client with only a watch reports it', async (context) => {
  const { connection, reports, advance } = open(context);
  context.mock.method(connection.stream().client.watchClient, 'watch', () => new Promise(() => undefined));
  const watch = new EtcdWatch(
    connection,
    'a/',
    1,
    { onEvents: () => undefined, onEnd: () => undefined },
    () => undefined,
  );
  context.after(() => watch.cancel());
  await advance(7010);
  assert.deepEqual(reports, ['http://127.0.0.1:1: watch: timed out']);
});
