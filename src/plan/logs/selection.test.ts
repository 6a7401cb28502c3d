import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ServiceInstance } from '#model/core/generated.ts';
import { type LogSource, nextSource } from './order.ts';
import { type LogSubject, subjectKey, subjectKeysOf } from './select-instances.ts';

const instance = (service: string, id: string, run?: string): ServiceInstance => ({
  service,
  instance_id: id,
  node_id: 'node-1',
  ip: '10.0.0.1',
  port: 1,
  state: 'ready',
  ...(run !== undefined && { job: { run_id: run, index: 0, attempt: 1 } }),
});

test('a subject selects the instances of a service, one instance, or the tasks of a run', () => {
  const all = [
    instance('web', 'web-0-a'),
    instance('web', 'web-1-b'),
    instance('web-0-a', 'web-0-a-0-c'),
    instance('backup', 'backup-0-d', 'nightly'),
  ];
  const selected = (subject: LogSubject): string[] =>
    all.filter((instance) => subjectKeysOf(instance).includes(subjectKey(subject))).map(({ instance_id: id }) => id);
  assert.deepEqual(selected({ kind: 'any', name: 'web' }), ['web-0-a', 'web-1-b']);
  assert.deepEqual(selected({ kind: 'service', name: 'web-0-a' }), ['web-0-a-0-c']);
  assert.deepEqual(selected({ kind: 'instance', name: 'web-0-a' }), ['web-0-a']);
  assert.deepEqual(selected({ kind: 'any', name: 'nightly' }), ['backup-0-d']);
  assert.deepEqual(selected({ kind: 'job-run', service: 'backup', run: 'nightly' }), ['backup-0-d']);
  assert.deepEqual(selected({ kind: 'job-run', service: 'web', run: 'nightly' }), []);
  assert.deepEqual(selected({ kind: 'node', name: 'web' }), []);
});

test('the earliest line comes first, and waits for sources whose earlier lines may still arrive', () => {
  const source = (nextMs: number | undefined, isLive = false): LogSource => ({ nextMs, isLive });
  const one = source(20);
  const two = source(10);
  assert.equal(nextSource([one, two]), two);
  assert.equal(nextSource([one, two, source(undefined)]), undefined);
  assert.equal(nextSource([one, two, source(undefined, true)]), two);
  assert.equal(nextSource([]), undefined);
  const same = [source(10), source(10)];
  assert.equal(nextSource(same), same[0]);
});
