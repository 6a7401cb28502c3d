import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import fc from '#model/testing/fast-check.ts';
import { healthOf, updateSettingsOf } from '#model/apps/defaults.ts';
import { appAddrOf, portRangeOf, timingsOf } from '#model/nodes/defaults.ts';
import { extraPortsOf } from '#model/network/ports.ts';
import { resolveRun } from '#model/apps/run.ts';
import { trafficSettingsOf } from '#model/network/defaults.ts';
import { encodeRecord, maxRecordBytes, validateRecord } from './validate.ts';
import { parseEntry } from './parse-entry.ts';
import type { Run, Service } from '#model/core/generated.ts';
import { idFields, keyOf, parseKey } from '#model/core/keys.ts';
import { type Kind, kinds } from '#model/core/kinds.ts';
import { describeProblem, type Problem } from '#model/core/problem.ts';
import { resolveSchema, type Schema, schemaOf } from './schema.ts';

const allKinds = Object.keys(kinds) as Kind[];

function example(kind: Kind): Record<string, unknown> {
  return structuredClone(schemaOf(kind).examples?.[0]) as Record<string, unknown>;
}

function refused(kind: Kind, value: unknown): Problem[] {
  const result = validateRecord(kind, value, { unknownFields: 'refuse' });
  if (result.ok) assert.fail(`${kind} was accepted: ${JSON.stringify(value)?.slice(0, 200)}`);
  for (const problem of result.problems) {
    assert.match(problem.path, /^\$/);
    assert.ok(problem.message.length > 0 && problem.rule.length > 0 && problem.found.length > 0);
  }
  return result.problems;
}

function assertAt(problems: Problem[], path: string): void {
  assert.ok(
    problems.some((problem) => problem.path === path),
    `no problem at ${path}: ${problems.map(describeProblem).join('; ')}`,
  );
}

/** Values that break a schema. */
function invalidValues(schema: Schema): unknown[] {
  const found = resolveSchema(schema);
  const out: unknown[] = [null, found.type === 'array' ? {} : []];
  if (found.type !== 'string') out.push('text');
  else out.push(7);
  if (found.minimum !== undefined) out.push(found.minimum - 1);
  if (found.maximum !== undefined && found.maximum < Number.MAX_SAFE_INTEGER) out.push(found.maximum + 1);
  if (found.type === 'integer') out.push(1.5);
  if (found.maxLength !== undefined) out.push('a'.repeat(found.maxLength + 1));
  if (found.enum) out.push('no-such-value');
  if (found.pattern) out.push('\n');
  return out;
}

for (const kind of allKinds) {
  describe(kind, () => {
    const schema = schemaOf(kind);

    test('examples are valid and do not change when they are stored', () => {
      assert.ok((schema.examples ?? []).length > 0);
      for (const value of schema.examples ?? []) {
        const result = validateRecord(kind, value, { unknownFields: 'refuse' });
        assert.ok(result.ok, result.ok ? '' : result.problems.map(describeProblem).join('\n'));
        assert.deepEqual(JSON.parse(encodeRecord(result.record)), value);
      }
    });

    test('a missing field is refused', () => {
      for (const field of schema.required ?? []) {
        const value = example(kind);
        delete value[field];
        assertAt(refused(kind, value), `$.${field}`);
      }
    });

    test('a mistyped or out-of-range field is refused', () => {
      for (const [field, inner] of Object.entries(schema.properties ?? {})) {
        for (const bad of invalidValues(inner))
          assertAt(refused(kind, { ...example(kind), [field]: bad }), `$.${field}`);
      }
    });

    test('an unknown field is refused in input and kept in stored records', () => {
      const field = Object.keys(schema.properties ?? {}).sort((a, b) => b.length - a.length)[0] ?? '';
      const typo = `${field}x`;
      const value = { ...example(kind), [typo]: 1 };
      const problem = refused(kind, value).find(({ path }) => path === `$.${typo}`);
      assert.equal(problem?.nearest, field);
      const kept = validateRecord(kind, value, { unknownFields: 'keep' });
      assert.ok(kept.ok);
      assert.deepEqual(kept.unknown, [{ path: `$.${typo}`, nearest: field }]);
      assert.deepEqual(kept.record, value);
    });

    test('a record that is too large for the store is refused with the limit', () => {
      const [problem] = refused(kind, { ...example(kind), padding: 'x'.repeat(maxRecordBytes) });
      assert.equal(problem?.rule, 'too_large');
      assert.match(problem?.message ?? '', /1\.4 MiB/);
    });

    test('a value that is not an object is refused', () => {
      for (const value of [null, [], 'x', 3, true]) assertAt(refused(kind, value), '$');
    });

    test('a record is valid under its own key and invalid under another key', () => {
      const value = example(kind);
      const { ids, other } = idsFor(kind, value);
      const kv = (key: string) => ({
        key,
        value: JSON.stringify(value),
        createRevision: 3,
        modRevision: 4,
        lease: '7',
      });
      const good = parseEntry('demo', kv(keyOf('demo', kind, ...ids)));
      assert.ok(good?.ok, JSON.stringify(good));
      assert.deepEqual(
        [good.kind, good.entry.modRevision, good.entry.createRevision, good.entry.record],
        [kind, 4, 3, value],
      );
      assert.equal(parseEntry('other', kv(keyOf('demo', kind, ...ids))), undefined);
      if (!other) return;
      const bad = parseEntry('demo', kv(keyOf('demo', kind, ...other)));
      assert.ok(bad && !bad.ok, 'an id that disagrees with the key was accepted');
      assert.equal(bad.invalid.kind, kind);
      assert.ok(bad.invalid.problems.every(({ rule }) => rule === 'key'));
    });
  });
}

/**
 * Ids of the key that an example belongs to, and of a key that it disagrees with (undefined if the record contains no
 * id).
 */
function idsFor(kind: Kind, value: Record<string, unknown>): { ids: string[]; other: string[] | undefined } {
  const subject = typeof value['subject'] === 'string' ? value['subject'] : '';
  const last = subject.slice(subject.lastIndexOf('/') + 1) || 'x';
  const ids = idFields(kind).map((field) =>
    ['string', 'number'].includes(typeof value[field])
      ? String(value[field])
      : kind === 'issued-certificate' || kind.endsWith('certificate')
        ? last
        : 'x',
  );
  if (kind === 'node-certificate') value['subject'] = `spiffe://photoncloud/demo/node/${ids[0]}`;
  const hasIds = 'subject' in value || idFields(kind).some((field) => typeof value[field] === 'string');
  return { ids, other: hasIds && ids.length > 0 ? ids.map((id) => `${id}-other`) : undefined };
}

test('cluster_id must agree with the cluster of the key', () => {
  const value = JSON.stringify({ ...example('cluster'), cluster_id: 'another' });
  const bad = parseEntry('demo', {
    key: keyOf('demo', 'cluster'),
    value,
    createRevision: 1,
    modRevision: 1,
    lease: '0',
  });
  assert.ok(bad && !bad.ok);
  assert.equal(bad.invalid.problems[0]?.path, '$.cluster_id');
});

test('liveness without a lease is invalid', () => {
  const value = JSON.stringify(example('liveness'));
  const bad = parseEntry('demo', {
    key: keyOf('demo', 'liveness', 'x'),
    value,
    createRevision: 1,
    modRevision: 1,
    lease: '0',
  });
  assert.ok(bad && !bad.ok);
  assert.deepEqual(
    bad.invalid.problems.map(({ rule }) => rule),
    ['lease'],
  );
});

test('parseEntry never throws, whatever the store contains', async () => {
  const texts = fc.oneof(
    fc.string(),
    fc.json(),
    fc.constant(`${'['.repeat(50_000)}${']'.repeat(50_000)}`),
    fc.constant('{"__proto__":1}'),
    fc.constant(''),
  );
  await fc.assert(
    fc.property(fc.constantFrom(...allKinds), texts, (kind, value) => {
      const key = keyOf('demo', kind, ...idFields(kind).map(() => 'x'));
      const parsed = parseEntry('demo', { key, value, createRevision: 1, modRevision: 1, lease: '0' });
      assert.ok(parsed);
      if (!parsed.ok) assert.ok(parsed.invalid.problems.length > 0 && parsed.invalid.problems.length <= 50);
    }),
    { numRuns: 500 },
  );
});

test('a record with extremely deep nesting is refused without a crash', () => {
  let value: unknown = 1;
  for (let depth = 0; depth < 20_000; depth++) value = [value];
  for (const kind of allKinds) refused(kind, { ...example(kind), deep: value });
  const text = `{"node_id":"x","ip":"10.0.0.1","deep":${'['.repeat(20_000)}${']'.repeat(20_000)}}`;
  const parsed = parseEntry('demo', {
    key: keyOf('demo', 'node', 'x'),
    value: text,
    createRevision: 1,
    modRevision: 1,
    lease: '0',
  });
  assert.ok(parsed && !parsed.ok && parsed.invalid.problems[0]?.rule === 'too_deep');
});

test('parseKey reverses keyOf for all kinds', async () => {
  const label = fc.stringMatching(/^[a-z0-9]([a-z0-9-]{0,20}[a-z0-9])?$/);
  await fc.assert(
    fc.property(
      fc.constantFrom(...allKinds),
      label,
      fc.array(label, { minLength: 3, maxLength: 3 }),
      (kind, cluster, pool) => {
        const ids = idFields(kind).map((_, at) => pool[at] ?? 'x');
        const parsed = parseKey(cluster, keyOf(cluster, kind, ...ids));
        assert.equal(parsed?.kind, kind);
        assert.deepEqual(Object.values(parsed?.ids ?? {}), ids);
      },
    ),
  );
});

const service: Service = { name: 'a', ports: { http: 80 }, protocol: 'http', run: { image: 'x' } };

describe('a service that breaks a rule across its fields is refused', () => {
  const cases: [string, Partial<Service>, string][] = [
    ['the port of another protocol', { ports: { grpc: 1 } }, '$.ports'],
    ['the reserved name', { name: 'ingress' }, '$.name'],
    ['a placeholder of Caddy in a route', { routes: [{ host: 'a.example', path: '/{env.HOME}' }] }, '$.routes[0].path'],
    ['a wildcard in a route', { routes: [{ host: 'a.example', path: '/*/admin' }] }, '$.routes[0].path'],
    ['a parent segment in a route', { routes: [{ host: 'a.example', path: '/a/../b' }] }, '$.routes[0].path'],
    ['the name of users in policies', { name: 'port-forward' }, '$.name'],
    ['docker without an image', { run: {} }, '$.run.image'],
    ['a process without a command', { run: { driver: 'process' } }, '$.run.command'],
    ['a process with an empty command', { run: { driver: 'process', command: [''] } }, '$.run.command'],
    ['a process with an image', { run: { driver: 'process', command: ['/a'], image: 'x' } }, '$.run.image'],
    ['a process with a sandbox', { run: { driver: 'process', command: ['/a'], sandbox: {} } }, '$.run.sandbox'],
    ...['data', '/elsewhere'].map((source): [string, object, string] => [
      `a process with the volume ${source} at another path`,
      { run: { driver: 'process', command: ['/a'], volumes: [{ source, target: '/data' }] } },
      '$.run.volumes[0].source',
    ]),
    ['a process with files', { run: { driver: 'process', command: ['/a'], files: [] } }, '$.run.files'],
    [
      'a named volume at /dev',
      { run: { image: 'x', volumes: [{ source: 'ab', target: '/a/../dev/' }] } },
      '$.run.volumes[0].target',
    ],
    [
      'a relative volume',
      { run: { image: 'x', volumes: [{ source: '../a', target: '/a' }] } },
      '$.run.volumes[0].source',
    ],
    [
      'one target twice',
      { run: { image: 'x', volumes: [{ source: 'a', target: '/a' }], files: [{ path: '/a', content: '' }] } },
      '$.run.files[0].path',
    ],
    [
      'a process with a signal that would end its waiter',
      { run: { driver: 'process', command: ['/a'], stop_signal: 'SIGALRM' } },
      '$.run.stop_signal',
    ],
    ['a port without a network', { mesh_mode: 'none', run: { image: 'x', network: 'none' } }, '$.run.network'],
    [
      'a process with a field of containers',
      { run: { driver: 'process', command: ['/a'], shm_bytes: 4096 } },
      '$.run.shm_bytes',
    ],
    [
      'a tmpfs in the place of /etc/hosts',
      { run: { image: 'x', tmpfs: [{ path: '/etc/./hosts' }] } },
      '$.run.tmpfs[0].path',
    ],
    [
      'one target in two spellings',
      { run: { image: 'x', volumes: [{ source: 'a', target: '/a//b' }], tmpfs: [{ path: '/a/b' }] } },
      '$.run.tmpfs[0].path',
    ],
    [
      'a file in the place of a tmpfs',
      { run: { image: 'x', files: [{ path: '/a', content: '' }], tmpfs: [{ path: '/a' }] } },
      '$.run.tmpfs[0].path',
    ],
    [
      'a kernel setting of the whole machine',
      { run: { image: 'x', sysctls: { 'vm.max_map_count': '262144' } } },
      '$.run.sysctls["vm.max_map_count"]',
    ],
    [
      'a label of the agent',
      { run: { image: 'x', labels: { 'photoncloud.node': 'x' } } },
      '$.run.labels["photoncloud.node"]',
    ],
    [
      'one limit twice',
      {
        run: {
          image: 'x',
          ulimits: [
            { name: 'nofile', soft: 1 },
            { name: 'nofile', soft: 2 },
          ],
        },
      },
      '$.run.ulimits[1]',
    ],
    ...(
      [
        ['a variable with a mode', { env: 'A', mode: '0400' }, 'mode'],
        ['a variable and a signal', { env: 'A', on_change: 'signal' }, 'on_change'],
        ['a signal that is never sent', { signal: 'SIGUSR1' }, 'signal'],
        ['a variable of the agent', { env: 'PHOTONCLOUD_NODE' }, 'env'],
        ['a variable of run.env', { env: 'PLAIN' }, 'env'],
        ['a path that leaves its directory', { target: 'a/../../b' }, 'target'],
        ['the path of a volume', { target: '/data' }, 'target'],
        ['the path of another one', { target: '/run/secrets/first' }, 'target'],
        [
          "a variable of the agent's",
          { variables: { PHOTONCLOUD_NODE: '0'.repeat(16) } },
          'variables.PHOTONCLOUD_NODE',
        ],
        ['variables that change in place', { variables: {}, on_change: 'none' }, 'on_change'],
        ['a path below another one', { target: 'first/b' }, 'target'],
        ['a path of the runtime', { target: '/proc/self/attr' }, 'target'],
      ] as const
    ).map(([what, use, field]): [string, object, string] => [
      `a secret with ${what}`,
      {
        run: {
          image: 'x',
          env: { PLAIN: '' },
          volumes: [{ source: 'a', target: '/data' }],
          secrets: [{ name: 'first' }, { name: 'a', ...use }],
        },
      },
      `$.run.secrets[1].${field}`,
    ]),
    [
      'a secret of a process at an absolute path',
      { run: { driver: 'process', command: ['/a'], secrets: [{ name: 'a', target: '/etc/passwd' }] } },
      '$.run.secrets[0].target',
    ],
    ['a variable of the agent', { run: { image: 'x', env: { PHOTONCLOUD_NODE: 'x' } } }, '$.run.env.PHOTONCLOUD_NODE'],
    [
      'a PORT of a process that differs from its port',
      { run: { driver: 'process', command: ['/a'], host_port: 5, env: { PORT: '81' } } },
      '$.run.env.PORT',
    ],
    ['the main port as an extra port', { extra_ports: [{ port: 9 }, { port: 80 }] }, '$.extra_ports[1].port'],
    ['one extra port twice', { extra_ports: [{ port: 9 }, { port: 9, protocol: 'http' }] }, '$.extra_ports[1].port'],
    [
      'one port of the node for two ports',
      { run: { image: 'x', host_port: 5 }, extra_ports: [{ port: 9, host_port: 5 }] },
      '$.extra_ports[0].host_port',
    ],
    ['extra ports without a main port', { ports: {}, protocol: 'tcp', extra_ports: [{ port: 9 }] }, '$.extra_ports'],
    [
      'a variable for an extra port that differs from it',
      { run: { driver: 'process', command: ['/a'], env: { PORT_9: '9' } }, extra_ports: [{ port: 9 }] },
      '$.run.env.PORT_9',
    ],
    ['a hook of an app without HTTP', { protocol: 'grpc', ports: { grpc: 1 }, pre_stop: { path: '/x' } }, '$.pre_stop'],
    ['a restart without a probe', { health: { type: 'none', restart_after_s: 5 } }, '$.health.restart_after_s'],
    ['a service after itself', { after: ['b', 'a'] }, '$.after[1]'],
    ['a rollout that can not replace any instance', { update: { max_surge: 0, max_unavailable: 0 } }, '$.update'],
    ['start-first without surge', { update: { order: 'start-first', max_surge: 0 } }, '$.update.max_surge'],
    [
      'stop-first with none unavailable',
      { update: { order: 'stop-first', max_unavailable: 0 } },
      '$.update.max_unavailable',
    ],
    [
      'a fixed port with none unavailable',
      { run: { image: 'x', host_port: 1 }, update: { max_unavailable: 0 } },
      '$.update.max_unavailable',
    ],
    ['a deadline that is not after min_ready_s', { update: { min_ready_s: 600 } }, '$.update.min_ready_s'],
    ['an invalid constraint', { placement: { constraints: ['zone==a', 'zone=b'] } }, '$.placement.constraints[1]'],
    ['a relative probe path', { health: { path: 'healthz' } }, '$.health.path'],
    ['a check by command without a command', { health: { type: 'command' } }, '$.health.command'],
    ['a command for a probe', { health: { type: 'tcp', command: ['/a'] } }, '$.health.command'],
    [
      'a check by command that passes twice',
      { health: { command: ['/a'], healthy_after: 2 } },
      '$.health.healthy_after',
    ],
    [
      'a check in a process',
      { run: { driver: 'process', command: ['/a'] }, health: { type: 'image' } },
      '$.health.type',
    ],
    ['tls secret without its secret', { routes: [{ host: 'a.org', tls: 'secret' }] }, '$.routes[0].tls'],
    ['a wildcard with tls acme', { routes: [{ host: '*.a.org', tls: 'acme' }] }, '$.routes[0].tls'],
    ['an address with a certificate', { routes: [{ host: '10.0.0.1', tls: 'acme' }] }, '$.routes[0].tls'],
    [
      'a host with two values of tls',
      { routes: [{ host: 'a.org' }, { host: 'a.org', path: '/b', tls: 'off' }] },
      '$.routes[1].tls',
    ],
    ['a public route to tcp', { protocol: 'tcp', ports: { tcp: 1 }, routes: [{ host: 'a' }] }, '$.routes'],
    [
      'a public route to an extra port with tcp',
      { extra_ports: [{ port: 9 }], routes: [{ host: 'a', port: 9 }] },
      '$.routes[0].port',
    ],
    ['a public route to a missing port', { routes: [{ host: 'a', port: 9 }] }, '$.routes[0].port'],
    ['one route twice', { routes: [{ host: 'a' }, { host: 'a', path: '/' }] }, '$.routes[1]'],
    ['one upstream twice', { upstreams: [{ service: 'b' }, { service: 'b' }] }, '$.upstreams[1]'],
    [
      'one port of an upstream twice',
      {
        upstreams: [
          { service: 'b', port: 1 },
          { service: 'b', port: 1 },
        ],
      },
      '$.upstreams[1]',
    ],
    [
      'one bind twice',
      {
        upstreams: [
          { service: 'b', bind: 1 },
          { service: 'c', bind: 1 },
        ],
      },
      '$.upstreams[1]',
    ],
    ['a service whose name does not start with its stack', { stack: 'shop' }, '$.name'],
    ['aliases without a stack', { aliases: ['db.internal'] }, '$.aliases'],
    ['upstreams without a sidecar', { mesh_mode: 'none', upstreams: [{ service: 'b' }] }, '$.upstreams'],
    ['a version that is too long for instances', { metadata: { version: 'v'.repeat(129) } }, '$.metadata.version'],
  ];
  for (const [what, part, path] of cases) {
    test(`refused: ${what}`, () => {
      const problems = refused('service', { ...service, ...part });
      assert.ok(
        problems.some((problem) => problem.path === path),
        problems.map(describeProblem).join('; '),
      );
    });
  }
  for (const part of [
    { update: { max_surge: 0 } },
    { run: { driver: 'process', command: ['/a'], env_file: '/e', host_port: 5, env: { PORT: '5' } } },
    { run: { image: 'x', env: { PORT: '81' } } },
    {
      protocol: 'tcp',
      ports: { tcp: 1 },
      extra_ports: [{ port: 9, protocol: 'http' }],
      routes: [{ host: 'a', port: 9 }],
    },
    { extra_ports: [{ port: 9 }], upstreams: [{ service: 'b' }, { service: 'b', port: 9 }] },
    {
      run: {
        image: 'x',
        extra_hosts: { 'host.docker.internal': 'host-gateway', six: '::1' },
        sysctls: { 'net.core.somaxconn': '1024' },
      },
    },
    {
      run: {
        image: 'x',
        ulimits: [
          { name: 'memlock', soft: -1 },
          { name: 'nofile', soft: 1024, hard: -1 },
        ],
      },
    },
    { update: { order: 'start-first', max_unavailable: 0 }, run: { image: 'x', host_port: 5 } },
  ]) {
    test(`accepted: ${JSON.stringify(part)}`, () => {
      assert.ok(validateRecord('service', { ...service, ...part }, { unknownFields: 'refuse' }).ok);
    });
  }
});

test('a value that prevents every start is refused in input, with the field and the limit, and kept in stored records', () => {
  const variables = (count: number, length: number): Record<string, string> =>
    Object.fromEntries(Array.from({ length: count }, (_, at) => [`V${at}`, 'v'.repeat(length)]));
  const data = { source: 'data', target: '/data' };
  const container = (run: Partial<Run>): Partial<Service> => ({ run: { image: 'x', ...run } });
  const cases: [Partial<Service>, string, RegExp][] = [
    [container({ env: { A: 'a\0b' } }), '$.run.env.A', /null byte/],
    [container({ args: ['a', '\0'] }), '$.run.args[1]', /null byte/],
    [{ run: { driver: 'process', command: ['/bin/a\0'] } }, '$.run.command[0]', /null byte/],
    [
      container({ env: { A: '\u{1f600}'.repeat(32_768) } }),
      '$.run.env.A',
      /has 131074 bytes with its name; .* at most 131071$/,
    ],
    [container({ args: ['\u{1f600}'.repeat(32_768)] }), '$.run.args[0]', /has 131072 bytes; .* at most 131071$/],
    [container({ env: variables(40, 30_000) }), '$.run', /most of them in \$\.run\.env; at most 1048576/],
    [container({ env: variables(100, 30_000) }), '$', /at most 1468006 bytes .*; most of it is \$\.run\.env$/],
    [container({ image: 'Example:1' }), '$.run.image', /such as/],
    [container({ image: 'app:${TAG}' }), '$.run.image', /such as/],
    [container({ volumes: [{ source: 'd', target: '/d' }] }), '$.run.volumes[0].source', /at least two characters/],
    [container({ volumes: [{ source: '/d', target: '/' }] }), '$.run.volumes[0].target', /below the root/],
    [container({ sandbox: { cap_add: ['CAP_CHOWN'] } }), '$.run.sandbox.cap_add[0]', /Linux capability/],
    [container({ privileged: true, sandbox: { strict: true } }), '$.run.privileged', /sandbox.strict drops/],
    [container({ network: 'host', ipv6: true }), '$.run.ipv6', /leave it out/],
    [
      container({ network: 'host', sysctls: { 'net.core.somaxconn': '9' } }),
      '$.run.sysctls["net.core.somaxconn"]',
      /whole machine/,
    ],
    [container({ network: 'host', host_port: 9 }), '$.run.host_port', /or absent/],
    [
      { ...container({ network: 'host' }), extra_ports: [{ port: 9, host_port: 10 }] },
      '$.extra_ports[0].host_port',
      /must be 9/,
    ],
    [container({ extra_hosts: { db: '10.0.0.256' } }), '$.run.extra_hosts.db', /IP address or host-gateway/],
    [
      container({ ulimits: [{ name: 'nofile', soft: 2, hard: 1 }] }),
      '$.run.ulimits[0].soft',
      /not be above hard \(1\)/,
    ],
    [
      { resources: { memory_bytes: 5_000_000 } },
      '$.resources.memory_bytes',
      /at least 6 MiB for a container; found 4.8 MiB/,
    ],
    [{ health: { path: '/a b' } }, '$.health.path', /as in a URL/],
    [{ health: { command: ['CMD-SHELL', 'a'] } }, '$.health.command[0]', /without CMD-SHELL; .*-c, SCRIPT/],
    [{ health: { command: ['/a', '\0'] } }, '$.health.command[1]', /null byte/],
    [{ pre_stop: { path: '/bye\n' } }, '$.pre_stop.path', /as in a URL/],
    [
      { ...container({ volumes: [data] }), update: { order: 'start-first' } },
      '$.update.order',
      /with the writable volume data: .*; leave it out$/,
    ],
  ];
  for (const [part, path, message] of cases) {
    const [problem, ...more] = refused('service', { ...service, ...part });
    assert.deepEqual([problem?.path, more], [path, []], JSON.stringify(part).slice(0, 200));
    assert.match(problem?.message ?? '', message);
    if (path !== '$') assert.ok(validateRecord('service', { ...service, ...part }, { unknownFields: 'keep' }).ok, path);
  }
  const digest = `sha256:${'a'.repeat(64)}`;
  for (const image of [
    'x',
    'example/app',
    'registry:5000/a/b_c:V1.2-x',
    `a.example/b@${digest}`,
    `app:1@${digest}`,
    digest,
    '[::1]:80/a',
  ])
    assert.ok(validateRecord('service', { ...service, run: { image } }, { unknownFields: 'refuse' }).ok, image);
  const shared = { ...container({ volumes: [{ ...data, read_only: true }] }), update: { order: 'start-first' } };
  assert.ok(validateRecord('service', { ...service, ...shared }, { unknownFields: 'refuse' }).ok);
});

test('a value in the notation of another tool is refused with a suggestion that is valid', () => {
  const cases: [path: string, found: unknown, message: RegExp, suggested: unknown][] = [
    [
      'ports',
      ['80:8080'],
      /write {http: 8080}, the port that the app listens on; only for a fixed port .* run\.host_port: 80$/,
      { http: 8080 },
    ],
    ['ports.http', '8080', /write 8080, the port that the app listens on$/, 8080],
    ['resources.memory_bytes', '512m', /write 536870912$/, 536_870_912],
    ['resources.memory_bytes', '1.5GiB', /write 1610612736$/, 1_610_612_736],
    ['resources.memory_bytes', '256Mi', /write 268435456$/, 268_435_456],
    ['resources.memory_bytes', '1.5GiB', /write 1610612736$/, 1_610_612_736],
    ['resources.cpu_millicores', '0.5', /write 500$/, 500],
    ['resources.cpu_millicores', '250m', /write 250$/, 250],
    ['health.interval_s', '30s', /write 30$/, 30],
    ['health.command', 'a | b', /write \["\/bin\/sh","-c","a \| b"\]$/, ['/bin/sh', '-c', 'a | b']],
    ['drain_s', '2m', /write 120$/, 120],
    ['run.command', 'sleep 600', /write \["sleep","600"\]$/, ['sleep', '600']],
    ['run.volumes[0]', 'data:/data:ro', /"read_only":true}$/, { source: 'data', target: '/data', read_only: true }],
    ['run.env', ['A=b'], /such as {A: "b"}$/, { A: 'b' }],
    ['run.env.A', 5, /write "5"$/, '5'],
    ['drain_s', 'soon', /found the string "soon"$/, 5],
  ];
  const withValue = (path: string, value: unknown): Record<string, unknown> => {
    const record = structuredClone(service) as unknown as Record<string, unknown>;
    const names = path.replace('[0]', '').split('.');
    const last = names.pop() ?? '';
    let at = record;
    for (const name of names) at = (at[name] ??= {}) as Record<string, unknown>;
    at[last] = path.endsWith('[0]') ? [value] : value;
    return record;
  };
  for (const [path, found, message, suggested] of cases) {
    const [problem] = refused('service', withValue(path, found));
    assert.equal(problem?.path, `$.${path}`);
    assert.match(problem.message, message);
    assert.ok(validateRecord('service', withValue(path, suggested), { unknownFields: 'refuse' }).ok, path);
  }
  assert.equal(refused('service', { ...service, resources: { memory: '1g' } })[0]?.nearest, 'resources.memory_bytes');
});

test('fields that need an app run by the agent are refused for an unmanaged service', () => {
  const { run: _run, ...unmanaged } = service;
  const cases: [Partial<Service>, string][] = [
    [{ after: ['b'] }, '$.after'],
    [{ disconnect: { replace_after_s: 60 } }, '$.disconnect'],
    [{ pre_stop: { path: '/x' } }, '$.pre_stop'],
    [{ health: { restart_after_s: 5 } }, '$.health.restart_after_s'],
  ];
  assert.ok(validateRecord('service', unmanaged, { unknownFields: 'refuse' }).ok);
  for (const [change, path] of cases) {
    assert.ok(validateRecord('service', { ...service, ...change }, { unknownFields: 'refuse' }).ok, path);
    const result = validateRecord('service', { ...unmanaged, ...change }, { unknownFields: 'refuse' });
    assert.ok(!result.ok);
    assert.deepEqual(
      result.problems.map((problem) => problem.path),
      [path],
    );
  }
});

test('a service without ports has no field that needs a port; with a protocol or without run it needs one', () => {
  const worker: Service = {
    name: 'sender',
    ports: {},
    protocol: 'tcp',
    run: { image: 'sender:1', env: { PORT: '5432' } },
  };
  const pathsOf = (change: object): string[] => {
    const result = validateRecord('service', { ...worker, ...change }, { unknownFields: 'refuse' });
    return result.ok ? [] : result.problems.map(({ path }) => path);
  };
  assert.deepEqual(pathsOf({ health: { type: 'none', interval_s: 2 }, upstreams: [{ service: 'db' }] }), []);
  const cases: [object, string][] = [
    [{ protocol: 'http' }, '$.ports'],
    [{ ports: { http: 80 } }, '$.ports'],
    [{ run: undefined }, '$.ports'],
    [{ routes: [{ host: 'a.example' }] }, '$.routes'],
    [{ traffic: { retries: 0 } }, '$.traffic'],
    [{ pre_stop: { path: '/stop' } }, '$.pre_stop'],
    [{ drain_s: 5 }, '$.drain_s'],
    [{ health: { type: 'http' } }, '$.health.type'],
    [{ health: { path: '/healthz' } }, '$.health.path'],
    [{ health: { restart_after_s: 5 } }, '$.health.restart_after_s'],
    [{ run: { image: 'sender:1', host_port: 80 } }, '$.run.host_port'],
  ];
  for (const [change, path] of cases) assert.deepEqual(pathsOf(change), [path]);
});

test('records of other kinds that break a rule across their fields are refused', () => {
  assertAt(refused('node', { ...example('node'), port_range: { from: 2, to: 1 } }), '$.port_range');
  assertAt(refused('node', { ...example('node'), ip: '0.0.0.0' }), '$.ip');
  assertAt(refused('node', { ...example('node'), ip: '10.0.0.256' }), '$.ip');
  assertAt(refused('node', { ...example('node'), ip: ':::' }), '$.ip');
  assertAt(refused('node', { ...example('node'), last_heartbeat: '2026-02-31T00:00:00Z' }), '$.last_heartbeat');
  const { run: _run, ...bare } = example('assignment');
  assertAt(refused('assignment', bare), '$.run');
  const table = example('ingress');
  const [route] = table['routes'] as object[];
  assertAt(refused('ingress', { ...table, routes: [route, route] }), '$.routes[1].id');
});

test('valid labels are stored unchanged, invalid ones are refused', () => {
  const labels = { 'a.b/c': 'x y', 'ключ &^': '日本', '': undefined };
  const { '': _empty, ...good } = labels;
  const kept = validateRecord('node', { ...example('node'), labels: good }, { unknownFields: 'refuse' });
  assert.ok(kept.ok);
  assert.deepEqual(JSON.parse(encodeRecord(kept.record)).labels, good);
  assertAt(refused('node', { ...example('node'), labels: { '': 'x' } }), '$.labels[""]');
  assertAt(refused('node', { ...example('node'), labels: { 'a\nb': 'x' } }), '$.labels["a\\nb"]');
  assertAt(refused('node', { ...example('node'), labels: { a: 'x\u0000' } }), '$.labels.a');
});

test('an unknown field that exists elsewhere in the record is refused with the right path', () => {
  const problem = refused('service', { ...service, image: 'y' }).find(({ path }) => path === '$.image');
  assert.equal(problem?.nearest, 'run.image');
});

test('defaults in code equal the defaults of the schemas', () => {
  const defaultsIn = (schema: Schema | undefined): Record<string, unknown> => {
    const properties = Object.entries((schema && resolveSchema(schema).properties) ?? {});
    return Object.fromEntries(
      properties.flatMap(([name, inner]) => (inner.default === undefined ? [] : [[name, inner.default]])),
    );
  };
  const properties = schemaOf('service').properties ?? {};
  const subset = (actual: object, expected: Record<string, unknown>): void => {
    const picked = Object.fromEntries(
      Object.keys(expected).map((name) => [name, (actual as Record<string, unknown>)[name]]),
    );
    assert.ok(Object.keys(expected).length > 0);
    assert.deepEqual(picked, expected);
  };
  subset(timingsOf(undefined), defaultsIn(schemaOf('cluster').properties?.['timings']));
  subset(healthOf({ protocol: 'http' }), defaultsIn(properties['health']));
  subset(updateSettingsOf({}), defaultsIn(properties['update']));
  subset(trafficSettingsOf({}), defaultsIn(properties['traffic']));
  subset(extraPortsOf({ extra_ports: [{ port: 1 }] })[0] ?? {}, defaultsIn(properties['extra_ports']?.items));
  subset(resolveRun({}), defaultsIn(properties['run']));
  subset(resolveRun({}).sandbox, defaultsIn(resolveSchema(properties['run'] ?? {}).properties?.['sandbox']));
  assert.deepEqual([portRangeOf({}), appAddrOf({})], [{ from: 20_000, to: 29_999 }, '127.0.0.1']);
});

test('a port that is published on a multicast address is refused, also in a stored record', () => {
  const isValid = (address: string): boolean => {
    const run = { image: 'example/web:1', publish: [{ address, port: 7000, protocol: 'udp' }] };
    return validateRecord('service', { ...service, run }, { unknownFields: 'keep' }).ok;
  };
  assert.deepEqual(['10.0.0.1', '224.0.0.99', '::ffff:224.0.0.99', 'ff02::1'].filter(isValid), ['10.0.0.1']);
});

test('more than one retry is refused', () => {
  const result = validateRecord('service', { ...service, traffic: { retries: 2 } }, { unknownFields: 'keep' });
  assert.deepEqual(result.ok ? [] : result.problems.map(({ path, rule }) => [path, rule]), [
    ['$.traffic.retries', 'maximum'],
  ]);
});
