import assert from 'node:assert/strict';
import { test } from 'node:test';
import type Docker from 'dockerode';
import { unitOf } from '#agent/drivers/docker/observed-unit.ts';
import { asDockerDescribes } from './described.ts';

const timeAt = (seconds: number): string => new Date(1e12 + 1000 * seconds).toISOString();
const Healthcheck = { Test: ['CMD', 'check'], Interval: 5e9, Timeout: 5e9, Retries: 3, StartPeriod: 300e9 };

function unitAt(seconds: number, State: object) {
  const found = {
    Id: 'a',
    Config: { Labels: {}, Healthcheck },
    HostConfig: {},
    NetworkSettings: {},
    State: { StartedAt: timeAt(0), ...State },
  };
  return unitOf(asDockerDescribes(found as Docker.ContainerInspectInfo, Date.parse(timeAt(seconds))), []);
}

/** After checks with these exit codes, one a second. */
function healthAt(seconds: number, Status: string, codes: number[]) {
  const Log = codes.map((ExitCode, at) => ({ Start: timeAt(at), End: timeAt(at), ExitCode, Output: '' }));
  return unitAt(seconds, { Status: 'running', Running: true, Health: { Status, FailingStreak: 0, Log } }).health;
}

test('a container that ran at a power cut has exited, and one that never ran is new', () => {
  const never = '0001-01-01T00:00:00Z';
  const lost = unitAt(9, { Status: 'created', ExitCode: 0, FinishedAt: never });
  assert.deepEqual([lost.state, lost.exitCode], ['exited', 255]);
  assert.equal(unitAt(9, { Status: 'created', StartedAt: never, FinishedAt: never }).state, 'created');
});

test('failures in the start period count only after a pass', () => {
  assert.equal(healthAt(4, 'starting', [1, 1, 1, 1])?.state, 'starting');
  assert.equal(healthAt(4, 'healthy', [0, 0, 1, 1])?.state, 'healthy');
  assert.equal(healthAt(4, 'healthy', [0, 1, 1, 1])?.state, 'unhealthy');
});

test('a check that hangs fails once for each interval and timeout', () => {
  assert.equal(healthAt(39, 'healthy', [0])?.state, 'healthy');
  const { failure, state } = healthAt(40, 'healthy', [0]) ?? {};
  assert.deepEqual([state, failure?.timeoutMs], ['unhealthy', 5000]);
  assert.deepEqual(
    [healthAt(300, 'starting', [])?.state, healthAt(340, 'starting', [])?.state],
    ['starting', 'unhealthy'],
  );
});
