// stack-builds.real.test.ts has the builds themselves.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { EventEmitter, once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { Kills } from '#loop/kills.ts';
import { killDuring, memoryDisk } from '#loop/testing/kills.ts';
import { PhotonError } from '#model/core/errors.ts';
import { silentLog } from '#platform/silent-log.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { runWithin } from '#platform/time/time-limit.ts';
import { BuildQueue } from './build-queue.ts';
import { type StackBuildOptions, StackBuilds } from './stack-builds.ts';

const kills = new Kills({ clock: new SimulatedClock(), log: silentLog });

test('a build continues while it has a caller, and is cancelled five minutes after the last one has left', async (t) => {
  const clock = new SimulatedClock();
  const directory = mkdtempSync(join(tmpdir(), 'builds-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const options = { clock, log: silentLog, kills, directory, limits: {}, builder: {}, queue: new BuildQueue(clock) };
  const builds = new StackBuilds(options as unknown as StackBuildOptions);
  const started = new EventEmitter();
  const state = { isHeld: true };
  // Without its bridge, the build waits.
  builds.useOrders({
    buildNetwork: () => void started.emit('asked'),
    holdBuildNetwork: () => () => void (state.isHeld = false),
  });
  const request = { remote: { url: 'https://git.example/a' }, commit: '1'.repeat(40), variables: {} };
  const call = (left: AbortSignal) =>
    builds.build('shop', { ...request, builds: [{ image: 'app', args: ['/repository'] }] }, left);
  const cancelled = assert.rejects(call(AbortSignal.abort()), { message: 'the build was cancelled' });
  await once(started, 'asked');
  await clock.advance(299_000);
  const second = new AbortController();
  void call(second.signal);
  void call(AbortSignal.abort());
  await clock.advance(301_000);
  second.abort();
  await clock.advance(299_000);
  assert.equal(state.isHeld, true);
  await clock.advance(2000);
  assert.equal(state.isHeld, false);
  await cancelled;
});

test('a failed commit is built again without the cache, and a builder that is unable keeps no log of it', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'builds-'));
  t.after(() => rmSync(directory, { recursive: true }));
  let code: PhotonError['code'] = 'process_failed';
  const queue = { run: () => Promise.reject(new PhotonError(code, 'failed')) };
  const builds = new StackBuilds({
    log: silentLog,
    kills,
    directory,
    limits: {},
    builder: {},
    queue,
  } as unknown as StackBuildOptions);
  builds.useOrders({ buildNetwork: () => undefined, holdBuildNetwork: () => () => undefined });
  const request = {
    remote: { url: 'https://git.example/a' },
    builds: [{ image: 'app', args: ['/repository'] }],
    variables: {},
  };
  const fail = (commit: string) => assert.rejects(builds.build('shop', { ...request, commit }), { code });
  const logOf = (commit: string, running = false) => builds.lines('shop', { commit, running }, t.signal).next();
  const cache = join(directory, 'shop/cache');
  await fail('1');
  mkdirSync(cache);
  await fail('2');
  assert.equal(existsSync(cache), true);
  await fail('2');
  assert.equal(existsSync(cache), false);
  assert.match(String((await logOf('2')).value), /could not build app/);
  await assert.rejects(logOf('2', true), { code: 'not_found' });
  code = 'unsupported';
  await fail('3');
  await assert.rejects(logOf('3'), { code: 'not_found' });
});

test('the log of a failed build stays, without its secrets, after the commit and 20 others have been built', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'builds-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const run = t.mock.fn(() => Promise.resolve({ id: 'sha256:1' }));
  run.mock.mockImplementationOnce(() => Promise.reject(new PhotonError('process_failed', 'wrong-token is refused')));
  const options = { log: silentLog, kills, directory, limits: {}, builder: {}, queue: { run } };
  const builds = new StackBuilds(options as unknown as StackBuildOptions);
  builds.useOrders({ buildNetwork: () => undefined, holdBuildNetwork: () => () => undefined });
  const request = { remote: { url: 'https://git.example/a' }, builds: [{ image: 'app', args: ['/repository'] }] };
  const build = (commit: string, token: string) => builds.build('shop', { ...request, commit, variables: { token } });
  const lastLine = async (failed: boolean) =>
    (await Array.fromAsync(builds.lines('shop', { commit: 'a', failed }, t.signal))).flat().at(-1);

  await assert.rejects(build('a', 'wrong-token'));
  await build('a', 'right-token');
  assert.equal(await lastLine(false), 'built app as sha256:1');
  for (let commit = 0; commit < 20; commit++) await build(String(commit), 'right-token');
  assert.equal(await lastLine(true), 'could not build app: *** is refused');

  await builds.forget('shop');
  await assert.rejects(lastLine(true), { code: 'not_found' });
});

/** Builds a commit with a step that gets the function that prints to its log, and then fails. */
async function failedBuild(
  t: TestContext,
  more: { kills?: Kills; variables?: Record<string, string> },
  step: (print: (line: string) => void) => void,
): Promise<string[]> {
  const directory = mkdtempSync(join(tmpdir(), 'builds-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const run = async ({ show }: { show: (line: string) => void }): Promise<never> => {
    step(show);
    throw new PhotonError('process_failed', 'failed');
  };
  const options = { log: silentLog, kills: more.kills ?? kills, directory, limits: {}, builder: {}, queue: { run } };
  const builds = new StackBuilds(options as unknown as StackBuildOptions);
  builds.useOrders({ buildNetwork: () => undefined, holdBuildNetwork: () => () => undefined });
  const request = { remote: { url: 'https://git.example/a' }, commit: '1', variables: more.variables ?? {} };
  await assert.rejects(builds.build('shop', { ...request, builds: [{ image: 'app', args: ['/repository'] }] }));
  return (await builds.lines('shop', { commit: '1' }, t.signal).next()).value as string[];
}

test('a secret of 40,000 lines is hidden in a log of 100,000 lines, in linear time', async (t) => {
  const variables = { KEY: Array.from({ length: 40_000 }, (_, at) => `secret-${at}-line`).join('\n') };
  const log = await failedBuild(t, { variables }, (print) => {
    const printAll = (): void => {
      for (let line = 0; line < 100_000; line++) print(`#5 0.123 ${line}`);
      print('the key has secret-39999-line');
    };
    runWithin(20_000, printAll, () => undefined);
  });
  assert.equal(log.at(-2), 'the key has ***');
});

test('many requests at once, each with a secret of a megabyte, do not block the agent', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'builds-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const builds = new StackBuilds({ log: silentLog, kills, directory, limits: {} } as unknown as StackBuildOptions);
  const variables = { KEY: randomBytes(490_000).toString('hex') };
  const request = { remote: { url: 'https://git.example/a' }, builds: [], variables };
  const results: Promise<unknown>[] = [];
  const sendAll = (): string => {
    for (let commit = 0; commit < 20; commit++)
      results.push(builds.build('shop', { ...request, commit: String(commit) }).catch(() => undefined));
    return 'sent';
  };
  const outcome = runWithin(3000, sendAll, () => 'timed out');
  await Promise.all(results);
  assert.equal(outcome, 'sent');
});

test('a commit whose build was in progress at two kills is not built again', async (t) => {
  const start = memoryDisk(new SimulatedClock());
  for (let kill = 0; kill < 2; kill++) await killDuring(await start(), 'build shop 1');
  const log = await failedBuild(t, { kills: await start() }, (print) => print('it runs'));
  assert.match(log.join('\n'), /^the build was in progress at 2 kills/);
});
