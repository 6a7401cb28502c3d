import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from '#model/testing/fast-check.ts';
import { updateSettingsOf } from './defaults.ts';
import { runOf } from './run.ts';
import { canonicalJson, sha256Hex } from '#model/core/digest.ts';
import { revisionOf } from './revision.ts';
import type { Service } from '#model/core/generated.ts';

const base: Service = {
  name: 'a',
  ports: { http: 8080 },
  protocol: 'http',
  run: { image: 'x:1', env: { B: '2', A: '1' }, volumes: [{ source: 'v', target: '/v' }] },
  resources: { memory_bytes: 16_777_216 },
};

/** The same value with the keys of all its objects in random order. */
function shuffled(value: unknown, pick: (max: number) => number): unknown {
  if (Array.isArray(value)) return value.map((part) => shuffled(part, pick));
  if (value === null || typeof value !== 'object') return value;
  const keys = Object.keys(value);
  const out: Record<string, unknown> = {};
  while (keys.length > 0) {
    const [key = ''] = keys.splice(pick(keys.length), 1);
    Object.defineProperty(out, key, {
      value: shuffled((value as Record<string, unknown>)[key], pick),
      enumerable: true,
      configurable: true,
      writable: true,
    });
  }
  return out;
}

test('canonicalJson gives equal values the same text, which parses to the same value', async () => {
  await fc.assert(
    fc.property(fc.jsonValue(), fc.iterator(fc.nat()), (value, numbers) => {
      const pick = (max: number): number => (numbers.next().value as number) % max;
      assert.equal(canonicalJson(shuffled(value, pick)), canonicalJson(value));
      assert.equal(JSON.stringify(JSON.parse(canonicalJson(value))).length, JSON.stringify(value).length);
      assert.deepEqual(JSON.parse(canonicalJson(value)), JSON.parse(JSON.stringify(value)));
    }),
  );
  assert.equal(canonicalJson(JSON.parse('{"__proto__":{"b":1,"a":2}}')), '{"__proto__":{"a":2,"b":1}}');
});

test('sha256Hex returns the digest of the FIPS 180 example', () => {
  assert.equal(sha256Hex('abc'), 'ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad');
});

test('key order, explicit defaults and unknown fields do not change a revision', async () => {
  const expected = revisionOf(base);
  assert.match(expected ?? '', /^[0-9a-f]{16}$/);
  await fc.assert(
    fc.property(fc.iterator(fc.nat()), (numbers) => {
      const pick = (max: number): number => (numbers.next().value as number) % max;
      assert.equal(revisionOf(shuffled(base, pick) as Service), expected);
    }),
  );
  const spelled = runOf(base);
  assert.ok(spelled);
  assert.equal(revisionOf({ ...base, run: spelled }), expected);
  assert.equal(revisionOf({ ...base, run: { ...base.run, future: 1 } as NonNullable<Service['run']> }), expected);
  assert.equal(revisionOf({ ...base, run: { ...base.run, sandbox: {}, args: [] } }), expected);
});

test('an upgrade changes no revision, and so replaces no instance', () => {
  assert.equal(revisionOf(base), '2dd137f7693c0ede');
  assert.equal(revisionOf({ ...base, run: { driver: 'process', command: ['/a'] } }), '22c645dbdd29d559');
  const empty = {
    extra_hosts: {},
    files: [],
    group_add: [],
    init: false,
    labels: {},
    sysctls: {},
    tmpfs: [],
    ulimits: [],
  };
  assert.equal(revisionOf({ ...base, run: { ...base.run, ...empty, sandbox: { strict: false } } }), '2dd137f7693c0ede');
});

test('the order of lists and explicit defaults of container fields do not change a revision', () => {
  const a = { path: '/a', content: 'a' };
  const b = { path: '/b', content: 'b' };
  const revisions = [
    { files: [a, b], tmpfs: [a, b], group_add: ['1', '2'], ulimits: [{ name: 'nofile', soft: 9 } as const] },
    {
      files: [b, { ...a, mode: '0444' }],
      tmpfs: [b, a],
      group_add: ['2', '1', '2'],
      ulimits: [{ name: 'nofile', soft: 9, hard: 9 } as const],
    },
  ].map((run) => revisionOf({ ...base, run }));
  assert.equal(revisions[0], revisions[1]);
});

test('a revision changes with each field that it covers, and with no other field', () => {
  const { run = {} } = base;
  const changes: Service[] = [
    { ...base, ports: { http: 8081 } },
    { ...base, ports: { http: 8080, grpc: 1 } },
    { ...base, resources: {} },
    { ...base, run: { ...run, image: 'x:2' } },
    { ...base, run: { ...run, command: ['a'] } },
    { ...base, run: { ...run, args: ['a'] } },
    { ...base, run: { ...run, env: { A: '1' } } },
    { ...base, run: { ...run, env_file: '/a' } },
    { ...base, run: { ...run, user: '1' } },
    { ...base, run: { ...run, volumes: [] } },
    { ...base, run: { ...run, volumes: [{ source: 'v', target: '/v', local: false }] } },
    { ...base, run: { ...run, host_port: 80 } },
    { ...base, run: { ...run, stop_signal: 'SIGINT' } },
    { ...base, run: { ...run, stop_signal: 'SIGTERM' } },
    { ...base, run: { ...run, stop_timeout_s: 11 } },
    { ...base, run: { ...run, sandbox: { cap_add: ['NET_RAW'] } } },
    { ...base, run: { ...run, sandbox: { cap_drop: ['NET_RAW'] } } },
    { ...base, run: { ...run, sandbox: { strict: true } } },
    { ...base, run: { ...run, working_dir: '/a' } },
    { ...base, run: { ...run, files: [{ path: '/a', content: 'a' }] } },
    { ...base, run: { ...run, files: [{ path: '/a', content: 'b' }] } },
    { ...base, run: { ...run, files: [{ path: '/a', content: 'b', mode: '0400' }] } },
    { ...base, run: { ...run, tmpfs: [{ path: '/a' }] } },
    { ...base, run: { ...run, tmpfs: [{ path: '/a', size_bytes: 4096 }] } },
    { ...base, run: { ...run, shm_bytes: 4096 } },
    { ...base, run: { ...run, ulimits: [{ name: 'nofile', soft: 1 }] } },
    { ...base, run: { ...run, ulimits: [{ name: 'nofile', soft: 1, hard: 2 }] } },
    { ...base, run: { ...run, sysctls: { 'net.core.somaxconn': '1' } } },
    { ...base, run: { ...run, init: true } },
    { ...base, run: { ...run, ipv6: true } },
    { ...base, run: { ...run, extra_hosts: { a: '10.0.0.1' } } },
    { ...base, run: { ...run, group_add: ['1'] } },
    { ...base, run: { ...run, labels: { a: 'b' } } },
    { ...base, run: { ...run, devices: [{ source: '/dev/a' }] } },
    { ...base, run: { ...run, devices: [{ source: '/dev/a', target: '/dev/b' }] } },
    { ...base, run: { ...run, gpus: ['all'] } },
    { ...base, run: { ...run, hostname: 'a' } },
    { ...base, run: { ...run, dns: ['10.0.0.1'] } },
    { ...base, health: { command: ['a'] } },
    { ...base, health: { command: ['b'] } },
    { ...base, health: { command: ['a'], interval_s: 6 } },
    { ...base, health: { command: ['a'], start_interval_s: 2 } },
  ];
  const digests = new Set([base, ...changes].map((service) => revisionOf(service)));
  assert.equal(digests.size, changes.length + 1);
  const same: Service = {
    ...base,
    replicas: 9,
    drain_s: 1,
    health: { path: '/x' },
    routes: [{ host: 'h' }],
    placement: { roles: ['r'] },
  };
  assert.equal(revisionOf(same), revisionOf(base));
  assert.equal(revisionOf({ ...base, run: { ...run, ipv6: false } }), revisionOf(base));
  assert.equal(revisionOf(base), '2dd137f7693c0ede', 'another value would restart all services after an upgrade');
  const ports = [{ port: 1 }, { port: 2, protocol: 'http' as const }];
  const extended = revisionOf({ ...base, extra_ports: ports });
  assert.notEqual(extended, revisionOf(base));
  assert.equal(revisionOf({ ...base, extra_ports: [ports[1] ?? { port: 0 }, { port: 1, protocol: 'tcp' }] }), extended);
  assert.equal(revisionOf({ ...base, extra_ports: [] }), revisionOf(base));
  const { run: _run, ...unmanaged } = base;
  assert.equal(revisionOf(unmanaged), undefined);
});

test('updateSettingsOf chooses stop-first if old and new instances can not run side by side', () => {
  const orderOf = (part: Partial<Service>): string => updateSettingsOf({ ...part }).order;
  assert.equal(orderOf({}), 'start-first');
  assert.equal(orderOf({ run: { image: 'x', host_port: 80 } }), 'stop-first');
  assert.equal(orderOf({ extra_ports: [{ port: 80, host_port: 80 }] }), 'stop-first');
  assert.equal(orderOf({ run: { image: 'x', volumes: [{ source: 'v', target: '/v' }] } }), 'stop-first');
  assert.equal(
    orderOf({ run: { image: 'x', volumes: [{ source: 'v', target: '/v', read_only: true }] } }),
    'start-first',
  );
  assert.equal(
    orderOf({ run: { image: 'x', volumes: [{ source: '/nas', target: '/v', local: false }] } }),
    'stop-first',
  );
  assert.equal(orderOf({ update: { max_surge: 0 } }), 'stop-first');
  assert.equal(updateSettingsOf({ update: { max_surge: 0 } }).max_unavailable, 1);
  assert.equal(orderOf({ update: { order: 'start-first' }, run: { image: 'x', host_port: 80 } }), 'start-first');
});
