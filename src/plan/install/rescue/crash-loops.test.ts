// e2e/machines/install/rescue.real.test.ts tests the page with systemd.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { crashLoopsIn, type Suspect, trackCrashes } from './crash-loops.ts';

const nowUs = 1e9;
const agent = (state: string, restarts: number, rest: string): string =>
  `Id=photoncloud-controller.service ActiveState=inactive ; Id=photoncloud-agent.service ActiveState=${state} NRestarts=${restarts} ${rest}`;
const crashed = (restarts: number, result = 'exit-code', status = 2): string =>
  agent('activating', restarts, `Result=${result} ExecMainStatus=${status}`);
const running = (restarts: number, seconds: number): string =>
  agent('active', restarts, `Result=success ExecMainStatus=0 ActiveEnterTimestampMonotonic=${nowUs - seconds * 1e6}`);

const track = (...observations: string[]): Suspect[] =>
  observations.reduce<Suspect[]>((suspects, states) => trackCrashes(suspects, states, nowUs), []);
const causes = (...observations: string[]): string[] => crashLoopsIn(track(...observations)).map(({ cause }) => cause);

test('one crash is no loop, even after many earlier restarts', () => {
  assert.deepEqual(causes(crashed(40), running(41, 5)), []);
  assert.deepEqual(track(crashed(40), running(41, 60)), []);
});

test('a loop keeps the cause of its last crash until the daemon has run for a minute', () => {
  const loop = [crashed(0, 'signal', 9), crashed(2)];
  assert.deepEqual(causes(...loop), ['settings']);
  assert.deepEqual(causes(...loop, running(3, 59)), ['settings']);
  assert.deepEqual(causes(...loop, running(3, 60)), []);
});

test('a daemon that hangs after each start is in a loop', () => {
  const hung = (restarts: number): string => crashed(restarts, 'watchdog', 9);
  assert.deepEqual(causes(hung(0), running(1, 40), hung(1), running(2, 40)), ['hang']);
});

test('the number of a signal is no exit code', () => {
  assert.deepEqual(causes(crashed(0), crashed(2, 'signal', 2)), ['signal']);
  assert.deepEqual(causes(crashed(0), crashed(2, 'exit-code', 4)), ['conflict']);
});

test('a stop or a restart by hand ends the loop, and further crashes begin a new one', () => {
  const loop = [crashed(7), crashed(9)];
  assert.deepEqual(track(...loop, agent('failed', 9, 'Result=exit-code')), []);
  assert.deepEqual(causes(...loop, running(0, 1)), []);
  assert.deepEqual(causes(...loop, running(0, 1), crashed(2)), ['settings']);
});
