import assert from 'node:assert/strict';
import { test } from 'node:test';
import { healthOf } from '#model/apps/defaults.ts';
import { misplacedListener, misplacedProcess, probeTargetOf } from './probing.ts';
import { assignment, unit } from '#plan/loops/node/testing/fixtures.ts';

const health = healthOf({ protocol: 'tcp' });
const app = { addr: '127.0.0.11', port: 20_000, container_port: 80 };

test('a container is probed at its own address, or at its published port if this machine does not reach it', () => {
  const at = (run: Parameters<typeof unit>[1], change: Parameters<typeof assignment>[1] = {}) => {
    const work = {
      assignment: assignment('web-0', { app, ...change }),
      unit: { known: true, value: unit('web-0', run) },
      memory: {},
    } as const;
    return probeTargetOf(work, health);
  };
  const rest = { type: 'tcp', path: health.path, timeoutMs: health.timeout_s * 1000 };
  assert.deepEqual(at({ address: '10.210.0.2', pid: 7 }), {
    ...rest,
    addr: '10.210.0.2',
    port: 80,
    container: 'own',
    pid: 7,
  });
  assert.deepEqual(at({ pid: 7 }), { ...rest, addr: '127.0.0.11', port: 20_000, container: 'published', pid: 7 });
  const process: Parameters<typeof assignment>[1] = { run: { driver: 'process', command: ['/app'] } };
  assert.deepEqual(at({ pid: 7 }, process), { ...rest, addr: '127.0.0.11', port: 20_000, pid: 7 });
  assert.deepEqual(at({ pid: 7 }, { managed: false }), { ...rest, addr: '127.0.0.11', port: 20_000 });
});

test('a container with an unreachable listener gets advice; a container without a listener gets none', () => {
  const at = (address: string, port: number) => ({ address, port });
  const docker = at('127.0.0.11', 41_234);
  for (const [listeners, said] of [
    [[], undefined],
    [[docker], undefined],
    [[docker, at('0.0.0.0', 80)], undefined],
    [[at('127.0.0.1', 80), at('10.210.0.2', 80)], undefined],
    [[at('::', 80)], undefined],
    [[docker, at('127.0.0.1', 80)], /listens on 127\.0\.0\.1:80 in its container.*listen on 0\.0\.0\.0$/],
    [[at('::1', 80)], /listens on \[::1\]:80 /],
    [[docker, at('0.0.0.0', 3000), at('::', 3000), at('127.0.0.1', 9000)], /listens on port 3000, 9000, not on 80;/],
  ] as const) {
    const found = misplacedListener(80, listeners);
    if (said) assert.match(found ?? '', said);
    else assert.equal(found, undefined, JSON.stringify(listeners));
  }
});

test('a process that listens at the wrong address or port gets advice; a process without a listener gets none', () => {
  const at = (address: string, port: number) => ({ address, port });
  const addr = '10.0.0.5';
  for (const [listeners, said] of [
    [[], undefined],
    [[at(addr, 20_061)], undefined],
    [[at('::', 20_061), at('127.0.0.1', 9229)], undefined],
    [
      [at('0.0.0.0', 9123), at('::', 9123)],
      'it listens on 9123, not on $PORT (20061); have it listen on $PORT, or set run.host_port: 9123',
    ],
    [[at('::', 9124), at('::', 9123)], 'it listens on 9123, 9124, not on $PORT (20061); have it listen on $PORT'],
    // The app would not be reachable at a fixed port either.
    [[at('127.0.0.1', 9123)], 'it listens on 9123, not on $PORT (20061); have it listen on $PORT'],
    [
      [at('127.0.0.1', 20_061), at('::', 9123)],
      'it listens on 127.0.0.1:20061, not on $HOST (10.0.0.5); have it listen on $HOST',
    ],
  ] as const) {
    assert.equal(misplacedProcess({ addr, port: 20_061 }, listeners), said, JSON.stringify(listeners));
  }
});

test('the advice for an existing unit names no variable of the agent', () => {
  assert.equal(
    misplacedProcess({ addr: '127.0.0.1', port: 3000, isUnit: true }, [{ address: '0.0.0.0', port: 3001 }]),
    'it listens on 0.0.0.0:3001, not on 127.0.0.1:3000; correct run.host_port, or the settings of the unit',
  );
});
