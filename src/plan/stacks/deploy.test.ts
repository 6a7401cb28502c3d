import assert from 'node:assert/strict';
import { test } from 'node:test';
import { revisionOf } from '#model/apps/revision.ts';
import type { JobRun, MTLSPolicy, Service } from '#model/core/generated.ts';
import { currentRun, droppedLater, leftoversOf, type Stack } from './deploy.ts';

const service = (name: string): Service => ({ name, stack: 'shop', protocol: 'tcp', ports: { tcp: 1 } });

const policy = (source: string, target: string): MTLSPolicy => ({
  policy_id: `${source}-to-${target}`,
  environment: 'test',
  source_service: source,
  target_service: target,
  access: 'allow',
});

test('what the compose files no longer have is left over; policies stay for services that do', () => {
  const present: Stack = {
    services: ['web', 'db', 'old', 'debug'].map(service),
    policies: [policy('web', 'db'), policy('web', 'debug'), policy('old', 'db'), policy('debug', 'db')],
  };
  const desired = { services: ['web', 'db'].map(service), policies: [policy('web', 'db')], inactive: ['debug'] };
  const left = (prune: boolean): string[] => {
    const { policies, services } = leftoversOf(present, desired, { prune });
    return [...services.map(({ name }) => name), ...policies.map(({ policy_id: id }) => id)];
  };
  assert.deepEqual(left(false), ['old', 'web-to-debug']);
  assert.deepEqual(left(true), ['old', 'web-to-debug', 'old-to-db']);
});

test('a job needs a run until its current revision has succeeded', () => {
  const job: Service = { name: 'setup', kind: 'job', protocol: 'tcp', ports: {}, run: { image: 'setup:1' } };
  const revision = revisionOf(job) ?? assert.fail('a job has a revision');
  const run = (id: string, rest: Partial<JobRun>): JobRun => {
    return { service: 'setup', run_id: id, trigger: 'operator', created_at: `2026-01-01T00:00:0${id}Z`, ...rest };
  };
  const current = (...runs: Partial<JobRun>[]): string | undefined =>
    currentRun(
      job,
      runs.map((fields, at) => run(String(at), fields)),
    )?.run_id;
  assert.equal(current(), undefined);
  assert.equal(current({}), '0', 'a controller has not seen it yet');
  assert.equal(current({ revision, state: 'running' }), '0');
  assert.equal(current({ revision: '0'.repeat(16), state: 'succeeded' }), undefined);
  assert.equal(current({ revision, state: 'failed' }, { revision, state: 'succeeded' }), '1');
  assert.equal(current({ revision, state: 'succeeded' }, { revision, state: 'failed' }), undefined);
});

test('a dropped service runs on, unless another one takes over its port or its data', () => {
  const data = { run: { image: 'x', volumes: [{ source: 'shop_data', target: '/data' }] } };
  const later = (fields: Partial<Service>, present: string[] = ['old']): string[] => {
    const named = (name: string): Service => ({ ...service(name), ...fields });
    return droppedLater(present.map(named), { services: [named('new')], policies: [], inactive: [] }).map(
      ({ name }) => name,
    );
  };
  assert.deepEqual([later({ routes: [{ host: 'shop.example' }] }), later(data, ['old', 'new'])], [['old'], ['old']]);
  assert.deepEqual(
    [later(data), later({ routes: [{ listen: 5432 }] }), later({ run: { image: 'x', host_port: 80 } })],
    [[], [], []],
  );
});
