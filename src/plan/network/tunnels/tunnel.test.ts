import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Run } from '#model/core/generated.ts';
import { assignment, unit } from '#plan/loops/node/testing/fixtures.ts';
import type { Unit } from '#plan/core/unit.ts';
import { type Candidate, chooseInstance, isReady, tunnelTarget } from './target.ts';

describe('the instance for a new connection', () => {
  const ready = (id: string): Candidate => ({ instance_id: id, state: 'ready' });
  const all = ['a', 'b', 'c'].map(ready);
  const choose = (worked: string, failed: string[], ...tried: string[]): string | undefined =>
    chooseInstance(all, { worked, failed: new Set(failed) }, new Set(tried))?.instance_id;

  it('is the one that worked last, until it fails', () => {
    assert.equal(chooseInstance(all, { failed: new Set() }, new Set())?.instance_id, 'a');
    assert.equal(choose('b', []), 'b');
    assert.equal(choose('b', ['b']), 'a');
    assert.equal(choose('gone', []), 'a');
  });

  it('is one that failed before only if no other is left', () => {
    assert.equal(choose('', ['a', 'b']), 'c');
    assert.equal(choose('', ['a', 'b'], 'c'), 'a');
    assert.equal(choose('', ['a', 'b'], 'a', 'b', 'c'), undefined);
  });

  it('is none that drains', () => {
    assert.ok(isReady(ready('a')));
    assert.ok(!isReady({ ...ready('a'), desired: 'draining' }));
    assert.ok(!isReady({ ...ready('a'), state: 'starting' }));
  });
});

describe('the address of a tunnel', () => {
  const listeners = [
    { address: '0.0.0.0', port: 9000 },
    { address: '127.0.0.1', port: 9001 },
  ];
  const app = { addr: '127.0.0.11', port: 20_001, container_port: 8080 };
  const targetOf = (run: Run, value: Partial<Unit>, port?: number): string | undefined => {
    const extra_ports = [{ port: 9443, protocol: 'tcp', app_port: 20_443 }] as const;
    const work = {
      assignment: assignment('a', { run, app, extra_ports: [...extra_ports] }),
      unit: { known: true, value: unit('a', value) },
      memory: {},
    } as const;
    const target = tunnelTarget(work, port, () => listeners);
    return target && `${target.host}:${target.port}`;
  };

  it('of a process without ports is only one at which it listens', () => {
    const { protocol: _protocol, ...portless } = assignment('a', { run: { driver: 'process', command: ['app'] }, app });
    const work = { assignment: portless, unit: { known: true, value: unit('a') }, memory: {} } as const;
    const ports = [undefined, app.port, app.container_port, 9000].map(
      (port) => tunnelTarget(work, port, () => listeners)?.port,
    );
    assert.deepEqual(ports, [undefined, undefined, undefined, 9000]);
  });

  it('of a container is its own, at any port', () => {
    const own = { address: '10.210.0.7' };
    assert.equal(targetOf({ image: 'app:1' }, own), '10.210.0.7:8080');
    assert.equal(targetOf({ image: 'app:1' }, own, 9000), '10.210.0.7:9000');
  });

  it('of a container that is reached through a port of the machine is only that port', () => {
    assert.equal(targetOf({ image: 'app:1' }, {}), '127.0.0.11:20001');
    assert.equal(targetOf({ image: 'app:1' }, {}, 8080), '127.0.0.11:20001');
    assert.equal(targetOf({ image: 'app:1' }, {}, 9000), undefined);
    assert.equal(targetOf({ image: 'app:1' }, {}, 9443), '127.0.0.11:20443');
  });

  it('of a process is only a port where the process listens', () => {
    const run: Run = { driver: 'process', command: ['app'] };
    assert.equal(targetOf(run, {}), '127.0.0.11:20001');
    assert.equal(targetOf(run, {}, 9000), '127.0.0.11:9000');
    assert.equal(targetOf(run, {}, 9443), '127.0.0.11:20443', 'an extra port');
    assert.equal(targetOf(run, {}, 9001), '127.0.0.1:9001');
    assert.equal(targetOf(run, {}, 22), undefined);
  });
});
