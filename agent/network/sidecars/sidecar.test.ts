// Tests the agent's client of the sidecar's admin socket, and incomplete files on disk.
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { PhotonError } from '#model/core/errors.ts';
import { createCsr } from '#pki/x509/csr.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { silentLog } from '#platform/silent-log.ts';
import { StateFiles } from '#platform/system/state-files.ts';
import { sidecarConfig } from '#plan/loops/node/testing/fixtures.ts';
import { adminSocket, createSidecarAdmin, MeshStore, sidecarProcess } from './sidecar.ts';
import { pathsOf } from '#agent/config/config.ts';
import { Bed, cluster, configOf } from '#agent/testing/testbed.ts';
import { TrustBundle } from '#agent/certificates/trust-bundle.ts';

async function withSocket(
  answer: (method: string, url: string) => [number, string],
  use: (path: string, asked: string[]) => Promise<void>,
): Promise<void> {
  const directory = await mkdtemp(join(tmpdir(), 'photoncloud-admin-'));
  const asked: string[] = [];
  const server = createServer((request, response) => {
    asked.push(`${request.method} ${request.url}`);
    const [status, body] = answer(request.method ?? '', request.url ?? '');
    response.writeHead(status).end(body);
  });
  const path = join(directory, 'admin.sock');
  await new Promise<void>((resolve) => server.listen(path, resolve));
  try {
    await use(path, asked);
  } finally {
    server.closeAllConnections();
    await new Promise((resolve) => server.close(resolve));
    await rm(directory, { recursive: true });
  }
}

test('answers of the admin socket', () =>
  withSocket(
    (_method, url) => {
      if (url === '/services') {
        return [
          200,
          JSON.stringify([
            {
              service: 'web',
              config_digest: 'd',
              instances: ['web-0'],
              fingerprint_sha256: '',
              trusts: [],
              problems: ['p', { message: 'q' }],
              taken: ['127.0.0.1:1'],
            },
          ]),
        ];
      }
      if (url === '/refusals') return [200, '[{"service":"web","reason":"expired","count":2}]'];
      if (url === '/calls') return [200, '[{"source":"a","target":"web","last_seen":1}]'];
      return url.startsWith('/connections') ? [200, '{"inbound":3}'] : [204, ''];
    },
    async (path, asked) => {
      const admin = createSidecarAdmin(path);
      assert.deepEqual(await admin.services(), [
        {
          service: 'web',
          configDigest: 'd',
          instances: ['web-0'],
          fingerprintSha256: '',
          trusts: [],
          taken: ['127.0.0.1:1'],
          problems: ['p', 'q'],
        },
      ]);
      assert.equal(await admin.inboundConnections('web', 'web-0'), 3);
      assert.deepEqual(await admin.takeRefusals(), [{ service: 'web', reason: 'expired', count: 2 }]);
      assert.deepEqual(await admin.seenCalls(), [{ source: 'a', target: 'web', last_seen: 1 }]);
      await admin.reload();
      const before = ['GET /services', 'GET /connections?service=web&instance=web-0', 'POST /refusals'];
      assert.deepEqual(asked, [...before, 'GET /calls', 'POST /reload']);
    },
  ));

test('an instance that accepts connections never counts as drained', async () => {
  for (const [said, counted] of [
    ['{"inbound":0,"accepting":true}', 1],
    ['{"inbound":2,"accepting":true}', 2],
    ['{"inbound":0,"accepting":false}', 0],
  ] as const) {
    await withSocket(
      () => [200, said],
      async (path) => assert.equal(await createSidecarAdmin(path).inboundConnections('web', 'web-0'), counted),
    );
  }
});

test('an error or a missing socket gives an unknown result', () =>
  withSocket(
    () => [500, 'broken'],
    async (path) => {
      for (const admin of [createSidecarAdmin(path), createSidecarAdmin(`${path}.none`)]) {
        assert.equal(await admin.services(), undefined);
        assert.deepEqual(await admin.takeRefusals(), []);
        assert.equal(await admin.seenCalls(), undefined);
        assert.equal(await admin.inboundConnections('web', 'web-0'), undefined);
        await assert.rejects(
          admin.reload(),
          (thrown) => thrown instanceof PhotonError && thrown.code === 'process_failed',
        );
      }
    },
  ));

test('an answer of another shape gives an unknown result', () =>
  withSocket(
    () => [200, '{"x":1}'],
    async (path) => {
      const admin = createSidecarAdmin(path);
      assert.equal(await admin.services(), undefined);
      assert.equal(await admin.inboundConnections('web', 'web-0'), undefined);
    },
  ));

test('an answer with a value of another type gives an unknown result', async () => {
  const service = { service: 'web', config_digest: 'd', fingerprint_sha256: null, problems: [] };
  for (const wrong of [
    { service: 1 },
    { config_digest: {} },
    { instances: 7 },
    { trusts: [null] },
    { taken: [5] },
    { problems: [null] },
  ])
    await withSocket(
      () => [200, JSON.stringify([{ ...service, ...wrong }])],
      async (path) => {
        const admin = createSidecarAdmin(path);
        assert.equal(await admin.services(), undefined, JSON.stringify(wrong));
        assert.deepEqual(await admin.takeRefusals(), []);
        assert.equal(await admin.seenCalls(), undefined);
      },
    );
});

function store(bed = new Bed()) {
  const ports = bed.host.ports({ clusterId: cluster, nodeId: 'node-1', dataDir: '/data/node-1' });
  const paths = pathsOf('/data/node-1');
  const mesh = new MeshStore({
    files: ports.files,
    stateFiles: new StateFiles(ports.files, silentLog, () => 0),
    paths,
    bundle: new TrustBundle(ports.files, paths.bundle),
    clock: bed.clock,
    clusterId: cluster,
  });
  const signer = bed.authority.signer(bed.host, ports.life, 'node-1');
  return { bed, ports, paths, mesh, signer };
}

test('a restarted agent knows what it wrote for a sidecar, and whether the file still has that; without its copy, the file is unknown', async () => {
  const { bed, mesh, paths } = store();
  const config = sidecarConfig('web', { upstream: [{ service: 'db', bind: '127.0.0.1:5432' }] });
  await mesh.writeConfig('web', config);
  const seen = async (): Promise<unknown> => {
    const file = (await store(bed).mesh.view(true)).files.get('web');
    return [file?.config, file?.isIntact];
  };
  assert.deepEqual(await seen(), [config, true]);
  bed.host.files.damage(`${paths.meshConfig}/web.toml`, { text: '[service]' });
  assert.deepEqual(await seen(), [config, false]);
  bed.host.files.remove(paths.savedMeshConfig);
  assert.deepEqual(await seen(), [undefined, false]);
});

test('the certificate that expires last is used, and the others count as previous ones', async () => {
  const { bed, mesh, signer, paths } = store();
  await mesh.issue('web', signer);
  const [first] = bed.host.files.list(`${paths.certificates}/web`);
  bed.clock.jumpWall(3_600_000);
  await mesh.issue('web', signer);
  for (const fresh of [false, true]) {
    const view = await mesh.view(fresh);
    assert.notEqual(view.certificates.get('web')?.fingerprint, first);
    assert.deepEqual(view.previous.get('web'), [first]);
  }
  await mesh.prune('web', [first ?? '']);
  assert.equal(bed.host.files.list(`${paths.certificates}/web`).length, 1);
});

test('a certificate that is cut short, or has a missing or wrong key, is not used', async () => {
  const { ports, mesh, signer, paths } = store();
  await mesh.issue('web', signer);
  const view = await mesh.view(true);
  const { certFile, keyFile } = view.certificates.get('web') ?? assert.fail('no certificate');
  const cert = (await ports.files.read(certFile)) ?? '';
  const damage: [string, () => Promise<void>][] = [
    ['cut short', () => ports.files.write(certFile, cert.slice(0, 100), 0o644)],
    ['another key', () => ports.files.write(keyFile, generateKey().privateKeyPem, 0o600)],
    ['no key', () => ports.files.remove(keyFile)],
  ];
  for (const [name, spoil] of damage) {
    await ports.files.write(certFile, cert, 0o644);
    await spoil();
    assert.equal((await mesh.view(true)).certificates.has('web'), false, name);
  }
  await mesh.issue('web', signer);
  assert.equal((await mesh.view(true)).certificates.has('web'), true);
  assert.ok(await ports.files.read(paths.bundle));
});

test('a certificate for another key is refused', async () => {
  const { mesh, signer } = store();
  const other = await signer.sign({ service: 'web', csrPem: createCsr(generateKey().privateKey) });
  await assert.rejects(
    mesh.issue('web', { ...signer, sign: () => Promise.resolve(other) }),
    (thrown) => thrown instanceof PhotonError && thrown.code === 'certificate_invalid',
  );
  assert.equal((await mesh.view(true)).certificates.size, 0);
});

test('one sidecar serves the whole directory, or each service has its own', () => {
  const config = configOf('node-1');
  const paths = pathsOf(config.data_dir);
  const node = sidecarProcess(config, paths, undefined, { environment: {} });
  assert.deepEqual(node.args.slice(0, 2), ['--config', '/data/node-1/mtls-agent.d']);
  const alone = { ...config, mesh: { ...config.mesh, isolation: 'service' as const, health_listen: '127.0.0.1:9102' } };
  const service = sidecarProcess(alone, paths, 'web', { environment: {} });
  assert.equal(service.name, 'mesh-agent-web');
  assert.deepEqual(service.args.slice(0, 2), ['--config', '/data/node-1/mtls-agent.d/web.toml']);
  assert.equal(service.args.at(-1), '127.0.0.1:0');
  for (const { args } of [node, service]) assert.equal(args[args.indexOf('--pin-dir') + 1], config.data_dir);
  assert.notEqual(adminSocket(alone, paths, 'web'), adminSocket(alone, paths, 'api'));
  assert.ok(adminSocket(alone, paths, 'x'.repeat(63)).length < 100);
});
