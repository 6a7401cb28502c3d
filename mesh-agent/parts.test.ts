// Small parts: configuration files, service names, protocol detection, header fields, trust in the store.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { afterEach, beforeEach, describe, it } from 'node:test';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import type { PhotonError } from '#model/core/errors.ts';
import { parseServiceConfig } from './config/config.ts';
import { ConfigSource } from './config/config-watch.ts';
import { classify, detect } from './io/protocol-detect.ts';
import { connectTarget, destinationOf } from './outbound/destination.ts';
import { type HostScope, serviceOfHost } from '#mesh-agent/names/host-names.ts';

const base = `[cluster]
cluster_id = "demo"
environment = "dev"
chainfire_endpoint = "http://127.0.0.1:2379"
[mtls]
ca_cert_path = "/b"
cert_path = "/c"
key_path = "/k"
`;

describe('configuration', () => {
  it('accepts the single form, several instances, one endpoint or a list', () => {
    const single = parseServiceConfig(
      `[service]\nname = "iam"\napp_addr = "127.0.0.1:1"\nmesh_bind_addr = "[::1]:2"\n${base}`,
      'iam.toml',
    );
    assert.deepEqual(single.instances, [
      {
        id: 'iam',
        protocol: 'tcp',
        app: { host: '127.0.0.1', port: 1 },
        bind: { host: '::1', port: 2 },
        draining: false,
      },
    ]);
    assert.deepEqual(
      [single.mode, single.protocol, single.cluster.chainfire_endpoint],
      ['auto', 'tcp', ['http://127.0.0.1:2379']],
    );
    assert.match(single.digest, /^[0-9a-f]{64}$/);
  });

  it("reads the end of an instance's drain, if the agent set it", () => {
    const instances = (more: string) =>
      parseServiceConfig(
        `[service]\nname = "db"\n[[instance]]\nid = "db-0"\napp_addr = "127.0.0.1:1"\nmesh_bind_addr = "127.0.0.1:2"\ndraining = true\n${more}${base}`,
        'db.toml',
      ).instances.map(({ draining, drainUntil }) => [draining, drainUntil]);
    assert.deepEqual(instances(''), [[true, undefined]]);
    assert.deepEqual(instances('drain_until = "2026-01-01T00:00:30.500Z"\n'), [
      [true, Date.UTC(2026, 0, 1, 0, 0, 30, 500)],
    ]);
    assert.throws(() => instances('drain_until = "soon"\n'), /\$\.instance\[0\]\.drain_until: found "soon"/);
  });

  const bad: [string, string, RegExp][] = [
    [
      'an unknown key',
      `[service]\nname = "iam"\ncontrl_addr = "127.0.0.1:1"\n${base}`,
      /\$\.service\.contrl_addr: unknown key; did you mean control_addr/,
    ],
    [
      'an address without a port',
      `[service]\nname = "iam"\ncontrol_addr = "127.0.0.1"\n${base}`,
      /\$\.service\.control_addr/,
    ],
    [
      'a host name instead of an address',
      `[service]\nname = "iam"\ncontrol_addr = "localhost:1"\n${base}`,
      /\$\.service\.control_addr: found "localhost:1"; expected an IP address/,
    ],
    ['port 0', `[service]\nname = "iam"\ncontrol_addr = "127.0.0.1:0"\n${base}`, /\$\.service\.control_addr/],
    [
      'an invalid subnet',
      `[service]\nname = "iam"\ncontrol_allow = ["10.0.0.0/33"]\n${base}`,
      /\$\.service\.control_allow\[0\]/,
    ],
    [
      'a duplicate address',
      `[service]\nname = "iam"\ncontrol_addr = "127.0.0.1:1"\n[[upstream]]\nservice = "a"\nbind = "127.0.0.1:1"\n${base}`,
      /\$\.upstream\[0\]\.bind: 127\.0\.0\.1:1 is already used by \$\.service\.control_addr/,
    ],
    [
      'half of the single form',
      `[service]\nname = "iam"\napp_addr = "127.0.0.1:1"\n${base}`,
      /app_addr and mesh_bind_addr need each other/,
    ],
    [
      'no identity',
      `[service]\nname = "iam"\n${base.split('ca_cert_path')[0]}`,
      /\$\.mtls: mode auto needs an identity/,
    ],
    ['invalid TOML', '[service', /iam\.toml:1/],
  ];
  for (const [what, text, message] of bad) {
    it(`refuses ${what}, with file and path`, () => {
      assert.throws(
        () => parseServiceConfig(text, 'iam.toml'),
        (error: PhotonError) =>
          error.code === 'invalid_config' && error.exitCode === 2 && message.test(error.explain()),
      );
    });
  }
});

describe('names', () => {
  const scope = (clusterId: string, own: Record<string, string> = {}): HostScope => ({
    clusterId,
    own: new Map(Object.entries(own)),
  });

  it('prefers those of the own stack', () => {
    const shop = scope('demo', { db: 'shop-db', 'realtime-dev.shop': 'shop-realtime' });
    for (const name of ['db', 'DB.mesh', 'db.demo.mesh', 'db.'])
      assert.equal(serviceOfHost(name, shop), 'shop-db', name);
    for (const name of ['realtime_dev.shop', 'realtime-dev.shop.mesh'])
      assert.equal(serviceOfHost(name, shop), 'shop-realtime', name);
    assert.equal(serviceOfHost('shop-db', shop), 'shop-db');
    assert.equal(serviceOfHost('cache', shop), 'cache');
    assert.deepEqual(connectTarget('db:5432', shop), { service: 'shop-db', port: 5432 });
  });

  it('accepts only names of this cluster', () => {
    for (const name of ['iam', 'IAM', 'iam.', 'iam.mesh', 'iam.demo.mesh'])
      assert.equal(serviceOfHost(name, scope('demo')), 'iam', name);
    for (const name of ['', 'iam.other.mesh', 'iam.local', '127.0.0.1', '-iam', 'a b', '.mesh', 'iam..mesh'])
      assert.equal(serviceOfHost(name, scope('demo')), undefined, name);
    // A cluster and a service may both have the name mesh.
    assert.equal(serviceOfHost('mesh', scope('mesh')), 'mesh');
    for (const name of ['my_db', 'My_DB.mesh']) assert.equal(serviceOfHost(name, scope('demo')), 'my-db', name);
    assert.equal(serviceOfHost('iam.mesh.mesh', scope('mesh')), 'iam');
  });

  it('a URL has port 80 if it names none; a host alone leads to the main port', () => {
    const portOf = (target: string, host: string): number | undefined =>
      destinationOf({ target, fields: new Map([['host', host]]) }, scope('demo')).port;
    assert.equal(portOf('http://iam/a', 'iam'), 80);
    assert.equal(portOf('http://iam:81/a', 'iam:81'), 81);
    assert.equal(portOf('/a', 'iam'), undefined);
  });

  it('CONNECT needs name:port', () => {
    assert.deepEqual(connectTarget('iam.mesh:443', scope('demo')), { service: 'iam', port: 443 });
    assert.throws(() => connectTarget('iam', scope('demo')), /name:port/);
    assert.throws(() => connectTarget('example.com:443', scope('demo')), /is not a service name/);
  });
});

describe('detection', () => {
  describe('detects a protocol from as few bytes as possible', () => {
    const cases: [string, ReturnType<typeof classify>][] = [
      ['\x16', 'tls'],
      ['P', undefined],
      ['PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n', 'h2c'],
      ['PRI * HTTP/2.0\r\n\r\nSM\r\n\r', undefined],
      ['PO', undefined],
      ['POST ', 'http1'],
      ['M-SEARCH ', 'http1'],
      ['\x00', 'opaque'],
      ['220 hi', 'opaque'],
      ['A'.repeat(32), 'opaque'],
    ];
    for (const [text, expected] of cases) {
      it(JSON.stringify(text), () => {
        assert.equal(classify(Buffer.from(text, 'latin1')), expected, JSON.stringify(text));
      });
    }
  });

  it('leaves every byte in the stream, however they are split', async () => {
    const text = 'GET / HTTP/1.1\r\n\r\n';
    for (const size of [1, 2, 7, text.length]) {
      const stream = new PassThrough();
      const spoken = detect(new SimulatedClock(), stream, 1000);
      for (let at = 0; at < text.length; at += size) {
        stream.write(text.slice(at, at + size));
        await new Promise((resolve) => setImmediate(resolve));
      }
      assert.equal(await spoken, 'http1');
      stream.end();
      assert.equal((await stream.toArray()).join(''), text);
    }
  });

  it('reports at once a stream that ended before the call', async () => {
    const ended = new PassThrough();
    const destroyed = new PassThrough();
    await once(ended.resume().end(), 'end');
    await once(destroyed.destroy(), 'close');
    // The clock never advances, so the time limit cannot end the wait.
    for (const stream of [ended, destroyed])
      assert.equal(await detect(new SimulatedClock(), stream, 300_000), 'closed');
  });
});

describe('configuration files', () => {
  let dir: string;
  beforeEach(async () => {
    dir = await mkdtemp(join(tmpdir(), 'photoncloud-files-'));
  });
  afterEach(() => rm(dir, { recursive: true, force: true }));
  const write = (name: string, text: string): Promise<void> => writeFile(join(dir, `${name}.toml`), text);

  it('are parsed once; a problem is reported as long as it exists', async () => {
    const good = `[service]\nname = "iam"\n${base}`;
    await Promise.all([write('iam', good), write('bad', '[service')]);
    const source = new ConfigSource([dir]);
    const first = await source.read();
    const second = await source.read();
    assert.equal(second.services.get('iam'), first.services.get('iam'), 'the unchanged file was parsed again');
    assert.deepEqual([[...first.problems.keys()], second.problems], [['bad'], first.problems]);

    await Promise.all([write('iam', '[service'), write('bad', `[service]\nname = "bad"\n${base}`)]);
    const swapped = await source.read();
    assert.deepEqual([[...swapped.problems.keys()], [...swapped.services.keys()].sort()], [['iam'], ['bad', 'iam']]);

    await Promise.all([write('iam', good), rm(join(dir, 'bad.toml'))]);
    const healed = await source.read();
    assert.deepEqual([healed.problems.size, [...healed.services.keys()]], [0, ['iam']]);
  });
});
