import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Service } from '#model/core/generated.ts';
import { withoutDefaults } from './strip-defaults.ts';

const service: Service = {
  name: 'web',
  ports: { http: 80 },
  protocol: 'http',
  run: { image: 'web:1', env: { A: '' } },
};

test('explicit defaults are removed', () => {
  const spelled: Service = {
    ...service,
    replicas: 1,
    routes: [],
    placement: {},
    run: {
      ...service.run,
      driver: 'docker',
      args: [],
      volumes: [],
      stop_timeout_s: 10,
      sandbox: { no_new_privileges: false },
    },
  };
  assert.deepEqual(withoutDefaults('service', spelled), withoutDefaults('service', service));
  assert.deepEqual(withoutDefaults('service', service), service, 'explicit values stay, an empty string too');
});

test('drain_s and queue_ms stay with their usual values, which an update would otherwise replace', () => {
  const explicit: Service = { ...service, drain_s: 30, traffic: { queue_ms: 1000 } };
  assert.deepEqual(withoutDefaults('service', explicit), explicit);
});

test('values that differ from their default stay, at any depth', () => {
  const other: Service = {
    ...service,
    replicas: 2,
    routes: [{ host: 'a.example', path: '/' }],
    run: { ...service.run, sandbox: { pids_limit: 7 } },
  };
  const expected = { ...other, routes: [{ host: 'a.example' }] };
  assert.deepEqual(withoutDefaults('service', other), expected);
});

test('an empty backup, and an empty dump in it, are changes', () => {
  for (const backup of [{}, { dump: [] }])
    assert.deepEqual(withoutDefaults('service', { ...service, backup }), { ...service, backup });
});
