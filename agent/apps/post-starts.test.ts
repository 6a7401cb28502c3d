import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Engines } from '#agent/core/engines.ts';
import { localInstancesOf } from '#plan/apps/instances/local-instances.ts';
import { instanceVerdictOf } from '#plan/apps/instances/report.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';
import type { BesideResult, Unit, UnitSpec } from '#plan/core/unit.ts';
import { assignment, running, unit } from '#plan/loops/node/testing/fixtures.ts';
import { silentLog } from '#platform/silent-log.ts';
import type { StateFiles } from '#platform/system/state-files.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { PostStarts } from './post-starts.ts';

const hooks = [{ command: ['first'], user: 'root', env: { A: 'b' } }, { command: ['second'] }];
const app = assignment('a', {
  mesh: { mode: 'none' },
  health: { type: 'none' },
  run: { image: 'app:1', user: '70', post_start: hooks },
});
const record = { instance_id: 'a', service: 'web', node_id: 'n', ip: '10.0.0.1', port: 1, state: 'starting' } as const;

function setUp() {
  const clock = new SimulatedClock();
  const calls: { spec: UnitSpec; signal: AbortSignal; result: PromiseWithResolvers<BesideResult> }[] = [];
  const runBeside = (spec: UnitSpec, signal: AbortSignal): Promise<BesideResult> => {
    const result = Promise.withResolvers<BesideResult>();
    signal.addEventListener('abort', () => result.reject(new Error('interrupted')));
    calls.push({ spec, signal, result });
    return result.promise;
  };
  let saved = '{}';
  const files = {
    readAs: () => Promise.resolve(JSON.parse(saved)),
    write: (_: string, text: string) => Promise.resolve(void (saved = text)),
  };
  const options = { clock, log: silentLog, path: '', onChange: () => undefined };
  const agent = async (): Promise<PostStarts> => {
    const part = new PostStarts({
      ...options,
      engines: { docker: { runBeside } } as Engines,
      files: files as unknown as StateFiles,
    });
    await part.start();
    return part;
  };
  /** Runs a pass, and returns the state and the reason that the agent reports. */
  const pass = (part: PostStarts, change: Partial<Unit> = {}): string => {
    const engines = { docker: { known: true, value: [{ ...unit('a'), startedAt: 1, ...change }] } } as const;
    const snapshot: NodeSnapshot = { ...running(app), engines, postStarts: part.results() };
    const [work = assert.fail()] = localInstancesOf(snapshot);
    part.follow({ snapshot, work: [work] });
    const { reason = '', state } = instanceVerdictOf(snapshot, { actions: [], blocked: [] }, work, record);
    return `${state} ${reason}`.trim();
  };
  const end = async (result: Partial<BesideResult> | Error = {}): Promise<void> => {
    if (result instanceof Error) calls.at(-1)?.result.reject(result);
    else calls.at(-1)?.result.resolve({ exitCode: 0, output: '', changed: [], ...result });
    await clock.advance(1);
  };
  return { agent, calls, clock, end, pass };
}

test('an app is ready after all commands have succeeded; they run in order, and again only for a new container', async () => {
  const { agent, calls, end, pass } = setUp();
  const part = await agent();
  for (const count of [1, 2]) {
    assert.match(pass(part), /^starting .*post_start/);
    assert.equal(calls.length, count);
    await end();
  }
  assert.deepEqual(
    calls.map(({ spec }) => [spec.command, spec.user, spec.hookEnv]),
    [
      [['first'], 'root', { A: 'b' }],
      [['second'], '70', undefined],
    ],
  );
  assert.deepEqual([pass(part), pass(part, { startedAt: 2 }), pass(await agent())], ['ready', 'ready', 'ready']);
  assert.equal(calls.length, 2);
  assert.match(pass(part, { id: 'new' }), /^starting/);
  assert.equal(calls.length, 3);
});

test('a failed command makes the app unhealthy, and the commands run again only at its next start', async () => {
  const { agent, calls, clock, end, pass } = setUp();
  const part = await agent();
  pass(part);
  await end({ exitCode: 3, output: 'no such user\n' });
  await clock.advance(60_000);
  assert.match(pass(part), /^unhealthy .*post_start\[0\] exited with code 3; last output: no such user/);
  assert.equal(calls.length, 1);
  assert.match(pass(part, { startedAt: 2 }), /^starting/);
  assert.equal(calls.length, 2);
});

test('a command fails if it has changed a file that the app does not see, except temporary ones', async () => {
  const { agent, end, pass } = setUp();
  const part = await agent();
  pass(part);
  await end({ changed: ['/tmp', '/tmp/a', '/root', '/root/.mc', '/root/.mc/config.json', '/app', '/app/__pycache__'] });
  await end({ changed: ['/usr', '/usr/bin', '/usr/bin/curl'] });
  assert.match(pass(part), /^unhealthy .*post_start\[1\] has changed \/usr\/bin\/curl .*mount a volume/);
});

test('a command that the engine could not run is reported and retried, and ends with its app', async () => {
  const { agent, calls, clock, end, pass } = setUp();
  const part = await agent();
  pass(part);
  await end();
  await end(new Error('connection reset'));
  assert.match(pass(part), /^unhealthy .*could not run post_start\[1\]: .*connection reset/);
  await clock.advance(10_000);
  assert.deepEqual(calls.at(2)?.spec.command, ['second']);
  pass(part, { state: 'exited' });
  await clock.advance(60_000);
  assert.deepEqual([calls.length, calls.at(2)?.signal.aborted], [3, true]);
});
