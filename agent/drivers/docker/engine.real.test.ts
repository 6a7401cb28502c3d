import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { chmod, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { get, createServer as createHttpServer } from 'node:http';
import { createServer } from 'node:net';
import { availableParallelism, tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it, type TestContext } from 'node:test';
import type Docker from 'dockerode';
import { dockerClient } from './client.ts';
import { type PrivateDocker, startPrivateDocker } from '#testing/dockerd.ts';
import { benchImage, demoImages, ensureImages } from '#testing/images.ts';
import { startRegistry } from '#testing/servers/registry.ts';
import { createScratch, freePort, processesNaming, waitFor } from '#testing/scratch.ts';
import { activityOf } from '#platform/system/procfs.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import type { ContainerEngine, Unit, UnitNetwork, UnitSpec } from '#platform/ports.ts';
import { addressOfNumber } from '#model/core/address.ts';
import { healthOf } from '#model/apps/defaults.ts';
import type { PhotonError } from '#model/core/errors.ts';
import { probeTargetOf } from '#plan/apps/health/probing.ts';
import { DockerEngine } from './engine.ts';
import { confinedCalls } from '#agent/drivers/docker/api/system-calls.ts';
import { DockerNetworks } from './networks.ts';
import { createProber } from '#agent/apps/health/probe.ts';
import { overlaps, parseSubnet } from '#plan/core/subnet.ts';
import { dockerDns } from '#plan/core/unit.ts';
import { replyTo, startResolver } from '#mesh-agent/names/testing/dns.ts';
import { driverConformance } from '#agent/testing/driver.conformance.ts';
import { driverContextOf } from '#agent/testing/driver-context.ts';
import { openDockerDriver } from './driver.ts';

const clusterId = `dt-${randomBytes(3).toString('hex')}`;
const pool = '10.216.0.0/16';
let handle: PrivateDocker;
let docker: Docker;

const options = { clusterId, appAddr: '127.0.0.1', filesDirectory: join(tmpdir(), clusterId) };

function engineOf(nodeId: string, networkPool = pool, networkPrefix = 28): ContainerEngine {
  return new DockerEngine({ ...options, socketPath: handle.agentSocketPath, nodeId, networkPool, networkPrefix });
}

async function specOf(nodeId: string, instance: string, image: string = demoImages[0]): Promise<UnitSpec> {
  return {
    labels: { cluster: clusterId, node: nodeId, service: 'web', instance, revision: 'r1' },
    image,
    env: { PORT: '8080' },
    volumes: [],
    publish: { addr: '127.0.0.1', port: await freePort(), containerPort: 8080 },
    stopSignal: 'SIGTERM',
    cpuMillicores: 500,
    memoryBytes: 134_217_728,
    sandbox: { capAdd: [], noNewPrivileges: true, pidsLimit: 64, readOnlyRoot: false },
  };
}

function fetchText(port: number, path = '/', host = '127.0.0.1'): Promise<string> {
  return new Promise((resolve, reject) => {
    get({ host, port, path, agent: false, timeout: 5_000 }, (response) => {
      let text = '';
      response.setEncoding('utf8').on('data', (chunk: string) => (text += chunk));
      response.on('end', () => resolve(text));
    }).on('error', reject);
  });
}

/** Runs a test on the network of `web`, and removes all containers and the network. */
async function withNetwork(engine: ContainerEngine, test: (network: UnitNetwork) => Promise<void>): Promise<void> {
  const network = await engine.networks.ensure('web');
  assert.ok(network);
  try {
    await test(network);
  } finally {
    for (const unit of await engine.list()) await engine.remove(unit.id);
    await engine.networks.remove(network.name);
  }
}

const hostAt = ({ subnet }: UnitNetwork, at: number): string => addressOfNumber((parseSubnet(subnet)?.base ?? 0) + at);

/** Returns an engine with cached answers, 12 seconds after its containerd was stopped, and a way to resume that. */
async function afterContainerdStopped(t: TestContext) {
  const clock = new SimulatedClock();
  const node = { nodeId: 'node-1', networkPool: pool, networkPrefix: 28 };
  const engine = new DockerEngine({ ...options, ...node, socketPath: handle.agentSocketPath, clock });
  let notices = 0;
  const subscription = engine.subscribe(() => notices++);
  t.after(() => subscription.cancel());
  await waitFor('the event stream', () => notices > 0);
  await engine.list();

  const pid = handle.containerdPid();
  const resume = (): void => void process.kill(pid, 'SIGCONT');
  t.after(resume);
  process.kill(pid, 'SIGSTOP');
  await waitFor('containerd to stop', () => activityOf(pid).states.every((state) => state === 'T'));

  notices = 0;
  await clock.advance(10_000);
  // dockerd responds without containerd. So it would have responded to a check that does not reach containerd.
  await docker.listContainers();
  await clock.advance(2000);
  return { engine, notices, resume };
}

const signal = new AbortController().signal;

describe('docker', () => {
  before(async () => {
    handle = await startPrivateDocker();
    docker = dockerClient({ socketPath: handle.socketPath });
    await ensureImages(handle);
  });
  after(() => handle?.stop());

  driverConformance('docker', () => ({
    driver: () => {
      const context = driverContextOf({
        clusterId,
        nodeId: 'node-1',
        dataDir: join(tmpdir(), clusterId),
        docker: { socket: handle.agentSocketPath, debug_image: benchImage },
      });
      // With a real clock, retries would continue after the engine has stopped, and the test would never end.
      return openDockerDriver({ ...context, clock: new SimulatedClock() }) ?? assert.fail('it is disabled');
    },
    shell: ['/busybox', 'sh'],
    shellImage: benchImage,
    engine: (nodeId) => engineOf(nodeId),
    spec: (nodeId, instance) => specOf(nodeId, instance),
    occupy: async ({ publish }) => {
      const server = createServer().listen(publish?.port, publish?.addr);
      await new Promise((resolve) => server.once('listening', resolve));
      return () => new Promise((resolve) => server.close(() => resolve()));
    },
    until: async (what, condition) => void (await waitFor(what, condition)),
    finish: (work) => work,
    answering: async ({ publish }) =>
      void (await waitFor('the app to answer', () => fetchText(publish?.port ?? 0, '/healthz'))),
    crash: async (unit) => void (await docker.getContainer(unit.id).kill({ signal: 'SIGKILL' })),
    deaf: (spec) => ({ ...spec, env: { ...spec.env, IGNORE_SIGTERM: 'true' } }),
    image: demoImages[1],
  }));

  it('limits capabilities, privileges, processes, memory and swap by default, and publishes only the requested port', async () => {
    const engine = engineOf('node-1');
    const spec = await specOf('node-1', 'sandbox-1');
    const network = await engine.networks.ensure('web');
    assert.ok(network);
    // A limit above the number of CPUs has no effect and must not fail.
    const greedy = await engine.create({ ...(await specOf('node-1', 'greedy-1')), cpuMillicores: 1_000_000 });
    assert.equal(
      (await docker.getContainer(greedy).inspect()).HostConfig.NanoCpus,
      availableParallelism() * 1_000_000_000,
    );
    await engine.remove(greedy);
    const readOnly = {
      ...spec,
      network: network.name,
      sandbox: { ...spec.sandbox, readOnlyRoot: true, capAdd: ['NET_BIND_SERVICE'] },
    };
    const id = await engine.create(readOnly);
    try {
      await engine.start(id);
      const { HostConfig: host, NetworkSettings: net } = await docker.getContainer(id).inspect();
      assert.deepEqual(
        [host.CapDrop, host.CapAdd, host.SecurityOpt],
        [['ALL'], ['NET_BIND_SERVICE'], ['no-new-privileges', confinedCalls]],
      );
      assert.deepEqual(
        [host.PidsLimit, host.Memory, host.MemorySwap, host.NanoCpus],
        [64, 134_217_728, 134_217_728, 500_000_000],
      );
      assert.deepEqual([host.ReadonlyRootfs, Object.keys(host.Tmpfs ?? {}), host.Privileged], [true, ['/tmp'], false]);
      assert.equal(host.RestartPolicy?.Name, 'no');
      assert.deepEqual(host.LogConfig, { Type: 'json-file', Config: { 'max-file': '2', 'max-size': '16m' } });
      assert.deepEqual(net.Ports, { '8080/tcp': [{ HostIp: '127.0.0.1', HostPort: String(spec.publish?.port) }] });
      assert.deepEqual(Object.keys(net.Networks), [network.name]);
      const answer = await waitFor('the app to answer', () => fetchText(spec.publish?.port ?? 0));
      assert.equal((JSON.parse(answer) as { version: string }).version, '1');
    } finally {
      await engine.remove(id);
      await engine.networks.remove(network.name);
    }
  });

  it('lets a container reach the control port on its gateway', async () => {
    const engine = engineOf('node-1');
    const network = await engine.networks.ensure('web');
    assert.ok(network);
    const seen: string[] = [];
    const sidecar = createHttpServer((request, response) => {
      seen.push(request.socket.remoteAddress ?? '');
      response.setHeader('content-type', 'application/json');
      response.end(JSON.stringify({ proxied: request.url }));
    });
    // The gateway's address must exist as soon as the network does: the sidecar may start before any container.
    await new Promise<void>((resolve, reject) => sidecar.once('error', reject).listen(0, network.gateway, resolve));
    const { port } = sidecar.address() as { port: number };
    const spec = await specOf('node-1', 'gateway-1');
    const env = { ...spec.env, UPSTREAM: 'other', PHOTONCLOUD_MESH: `http://${network.gateway}:${port}` };
    const id = await engine.create({ ...spec, network: network.name, env });
    try {
      await engine.start(id);
      await waitFor('the app to answer', () => fetchText(spec.publish?.port ?? 0, '/healthz'));
      const answer = JSON.parse(await fetchText(spec.publish?.port ?? 0, '/call')) as {
        upstream?: { proxied: string };
      };
      assert.deepEqual(answer.upstream, { proxied: 'http://other/call' });
      // The sidecar identifies services by the subnet of the peer, so the peer must have the container's own address.
      const own = parseSubnet(network.subnet);
      const from = parseSubnet(`${seen[0]}/32`);
      assert.ok(own && from && overlaps(own, from) && seen[0] !== network.gateway);
    } finally {
      await engine.remove(id);
      await engine.networks.remove(network.name);
      sidecar.close();
    }
  });

  it('a probe passes only if the app accepts on its port; otherwise it reports where the app listens', async () => {
    const engine = engineOf('node-1');
    const prober = createProber();
    const httpd = (listen: string): string[] => ['httpd', '-f', '-p', listen, '-h', '/www'];
    const refused = /^(connection (refused|reset before a response)|the connection was closed before a response)$/;
    const onLoopback = /listens on 127\.0\.0\.1:8080 in its container.*listen on 0\.0\.0\.0$/;
    await withNetwork(engine, async (network) => {
      for (const [instance, command, types, expected] of [
        ['sleeps', ['sleep', '600'], ['tcp', 'http', 'grpc'], refused],
        ['inward', httpd('127.0.0.1:8080'), ['tcp', 'http', 'grpc'], onLoopback],
        ['elsewhere', httpd('3000'), ['tcp'], /its container listens on port 3000, not on 8080/],
        ['serves', httpd('8080'), ['tcp', 'http'], /^ok$/],
      ] as const) {
        const spec = await specOf('node-1', instance, benchImage);
        const id = await engine.create({ ...spec, network: network.name, command: ['/busybox', ...command] });
        await engine.start(id);
        const unit = (await engine.list()).find((unit) => unit.id === id);
        const app = { addr: '127.0.0.1', port: spec.publish?.port ?? 0, container_port: 8080 };
        const assignment = { app, managed: true, protocol: 'http', run: { driver: 'docker' } } as const;
        for (const type of types) {
          const probed = async (value: Unit | undefined): Promise<string> => {
            const health = healthOf({ protocol: 'http', health: { type, path: '/healthz' } });
            const target = probeTargetOf({ assignment, unit: { known: true, value }, memory: {} }, health);
            const answer = await prober.probe(target ?? assert.fail('it has an address'));
            return answer.ok ? 'ok' : answer.reason;
          };
          // The app needs a moment until it listens.
          await waitFor(`${instance} by ${type}`, async () => expected.test(await probed(unit)));
          const { address: _, ...unreached } = unit ?? assert.fail('it is listed');
          const published = await probed(unreached);
          assert.equal(
            published === 'ok',
            instance === 'serves',
            `where only the published port is reached: ${published}`,
          );
        }
        await engine.remove(id);
      }
    });
  });

  it('keeps its fixed address over restarts of the container and of dockerd, without a published port or a proxy', async () => {
    const engine = engineOf('node-1');
    await withNetwork(engine, async (network) => {
      assert.ok(readFileSync('/proc/net/dev', 'utf8').includes(`${network.bridge}:`));
      const address = hostAt(network, 9);
      const { publish: _, ...spec } = await specOf('node-1', 'fixed-1');
      const id = await engine.create({ ...spec, network: network.name, address, dns: ['10.211.0.1'] });
      const seen = async (): Promise<(string | undefined)[]> =>
        (await engine.list()).map((unit) => `${unit.state} ${unit.address}`);
      const answers = () => waitFor('the app to answer', () => fetchText(8080, '/healthz', address));
      assert.deepEqual(await seen(), [`created ${address}`]);
      await engine.start(id);
      await answers();
      const { HostConfig, NetworkSettings } = await docker.getContainer(id).inspect();
      assert.deepEqual([NetworkSettings.Ports, HostConfig.Dns], [{}, ['10.211.0.1']]);
      assert.deepEqual(processesNaming(address), [], 'no docker-proxy');
      await engine.stop(id, 'SIGKILL', 0);
      assert.deepEqual(await seen(), [`exited ${address}`]);
      // The engine chooses the lowest free address for a container without a fixed one.
      const other = await engine.create({ ...(await specOf('node-1', 'other-1')), network: network.name });
      await engine.start(other);
      await engine.start(id);
      await answers();
      await handle.restart();
      await answers();
      assert.ok((await seen()).includes(`running ${address}`));
    });
  });

  it('a container follows the resolv.conf that it is given, and dockerd never writes to it; an unseen file is replaced by its DNS server', async (t) => {
    const engine = engineOf('node-1');
    const dir = await mkdtemp(join(tmpdir(), 'photoncloud-resolv-'));
    t.after(() => rm(dir, { recursive: true }));
    const resolvConf = join(dir, 'resolv.conf');
    await withNetwork(engine, async (network) => {
      const shared = { network: network.name, command: ['/busybox', 'sleep', '600'], dns: ['10.211.0.1'], resolvConf };
      const create = async (instance: string): Promise<string> =>
        engine.create({ ...(await specOf('node-1', instance, benchImage)), ...shared });
      const unseen = await docker.getContainer(await create('unseen-1')).inspect();
      assert.deepEqual([unseen.HostConfig.Dns, unseen.HostConfig.Mounts ?? []], [['10.211.0.1'], []]);
      await writeFile(resolvConf, 'nameserver 10.211.0.1\n');
      const id = await create('seen-1');
      await engine.start(id);
      assert.equal((await engine.list()).find((unit) => unit.id === id)?.resolvConf, resolvConf);
      const seen = async (): Promise<string> => {
        const { State } = await docker.getContainer(id).inspect();
        return readFileSync(`/proc/${State.Pid}/root/etc/resolv.conf`, 'utf8');
      };
      assert.equal(await seen(), 'nameserver 10.211.0.1\n');
      await writeFile(resolvConf, 'nameserver 10.9.0.1\n');
      await handle.restart();
      assert.equal(await seen(), 'nameserver 10.9.0.1\n');
      await engine.stop(id, 'SIGKILL', 0);
      await engine.start(id);
      assert.equal(await seen(), 'nameserver 10.9.0.1\n');
    });
  });

  it("a container with the agent's resolv.conf finds services at Docker's own DNS server too", async (t) => {
    const engine = engineOf('node-1');
    const dir = await mkdtemp(join(tmpdir(), 'photoncloud-resolv-'));
    t.after(() => rm(dir, { recursive: true }));
    const resolvConf = join(dir, 'resolv.conf');
    await withNetwork(engine, async ({ gateway, name }) => {
      const sidecar = await startResolver(gateway, 53, (query) =>
        replyTo(query, [{ type: 'A', name: 'api', data: '10.211.0.7' }]),
      );
      t.after(() => sidecar.close());
      await writeFile(resolvConf, `nameserver ${gateway}\n`);
      const command = ['/busybox', 'nslookup', '-type=a', 'api.', dockerDns];
      const id = await engine.create({
        ...(await specOf('node-1', 'proxy-1', benchImage)),
        network: name,
        command,
        dns: [gateway],
        resolvConf,
      });
      await engine.start(id);
      await docker.getContainer(id).wait();
      assert.match((await engine.output(id)).text, /Address: 10\.211\.0\.7/);
    });
  });

  it('a container whose address another one has cannot start, and names the address', async () => {
    const engine = engineOf('node-1');
    await withNetwork(engine, async (network) => {
      const address = hostAt(network, 2);
      const ids = [];
      for (const instance of ['first-1', 'second-1']) {
        const { publish: _, ...spec } = await specOf('node-1', instance);
        ids.push(await engine.create({ ...spec, network: network.name, address }));
      }
      const [first = '', second = ''] = ids;
      await engine.start(first);
      await assert.rejects(engine.start(second), (error: PhotonError) => {
        assert.deepEqual([error.code, error.facts.address], ['unit_broken', address], error.message);
        return true;
      });
    });
  });

  it('reports the new address of a container without a fixed one after a restart', async () => {
    const engine = engineOf('node-1');
    let isLive = false;
    // The engine port caches answers only while it follows the event stream.
    const subscription = engine.subscribe(() => (isLive = true));
    const addresses = async (): Promise<(string | undefined)[]> => (await engine.list()).map(({ address }) => address);
    try {
      await withNetwork(engine, async (network) => {
        const make = async (instance: string): Promise<string> => {
          const command = ['/busybox', 'sleep', '600'];
          return engine.create({ ...(await specOf('node-1', instance, benchImage)), network: network.name, command });
        };
        const first = await make('address-1');
        const second = await make('address-2');
        await waitFor('the event stream', () => isLive);
        await engine.start(first);
        const [before] = await addresses();
        assert.ok(before);
        await engine.stop(first, 'SIGKILL', 0);
        // The second container gets the address that the first one released.
        await engine.start(second);
        await engine.start(first);
        const inspected = await Promise.all([first, second].map((id) => docker.getContainer(id).inspect()));
        const reported = inspected.map(({ NetworkSettings }) => NetworkSettings.Networks[network.name]?.IPAddress);
        assert.notEqual(reported[0], before);
        assert.deepEqual(await addresses(), reported);
      });
    } finally {
      subscription.cancel();
    }
  });

  it('a container whose network was removed cannot start, not even with a new network of the same name', async () => {
    const engine = engineOf('node-1');
    const network = await engine.networks.ensure('web');
    const id = await engine.create({ ...(await specOf('node-1', 'pruned-1')), network: network?.name ?? '' });
    try {
      await engine.start(id);
      await engine.stop(id, 'SIGKILL', 0);
      await docker.pruneNetworks();
      const broken = (error: unknown) => (error as PhotonError).code === 'unit_broken';
      await assert.rejects(engine.start(id), broken);
      await engine.networks.ensure('web');
      await assert.rejects(engine.start(id), broken);
    } finally {
      await engine.remove(id);
      await engine.networks.remove(network?.name ?? '');
    }
  });

  it('removes an image that it has pulled by its names, unless a container uses it or it has other names', async () => {
    const scratch = await createScratch('old-images');
    const engine = engineOf('node-1');
    try {
      const repo = `${await startRegistry(scratch, 'registry')}/team/old`;
      const name = `${repo}:1`;
      // An image of its own, which only the registry has afterwards.
      const template = await docker.createContainer({ Image: benchImage, Cmd: ['/busybox', 'true'] });
      await template.commit({ repo, tag: '1', changes: 'LABEL old=1' });
      for await (const _ of await docker.getImage(name).push({ authconfig: {} })) await Promise.resolve();
      await template.remove();
      await docker.getImage(name).remove();

      const { digest, pulled = '' } = await engine.images.ensure(name, signal);
      assert.match(pulled, /^sha256:/);
      assert.equal((await engine.images.ensure(name, signal)).pulled, undefined, 'it was there');
      const found = async () => (await engine.images.list())?.find(({ id }) => id === pulled);
      const used = async () => (await found())?.usedBy;
      const { names, sizeBytes = 0 } = (await found()) ?? {};
      assert.deepEqual(names, [name, digest]);
      assert.ok(sizeBytes > 100_000);
      assert.equal(await used(), 'none');
      const own = await engine.create(await specOf('node-1', 'old-1', digest));
      assert.equal(await used(), 'cluster', 'also before its start');
      await assert.rejects(
        engine.images.remove([name, digest]) ?? assert.fail(),
        /could not remove image .* is using its referenced image/,
      );
      await engine.remove(own);
      const foreign = await docker.createContainer({ Image: name });
      assert.equal(await used(), 'others');
      await foreign.remove();

      await docker.getImage(name).tag({ repo: 'mine', tag: '1' });
      await engine.images.remove([name, digest]);
      assert.deepEqual((await found())?.names, ['mine:1']);
      await docker.getImage('mine:1').remove();
      assert.equal(await found(), undefined);
      assert.equal((await engine.images.ensure(digest, signal)).pulled, pulled, 'the registry still has it');
      assert.deepEqual((await found())?.names, [digest]);
      await engine.images.remove([digest]);
      assert.equal(await found(), undefined);
      assert.ok((await engine.images.list())?.some(({ names: others }) => others.includes(benchImage)));
    } finally {
      await scratch.close();
    }
  });

  it('the data in a volume that the image declares survives the removal of its container', async () => {
    const engine = engineOf('node-1');
    const template = await docker.createContainer({ Image: benchImage, Cmd: ['/busybox', 'true'] });
    await template.commit({ repo: 'localhost/with-volume', tag: '1', changes: 'VOLUME /data' });
    await template.remove();
    await withNetwork(engine, async ({ name: network }) => {
      const id = await engine.create({
        ...(await specOf('node-1', 'with-volume', 'localhost/with-volume:1')),
        network,
      });
      const [volume] = (await docker.getContainer(id).inspect()).Mounts;
      const file = join(volume?.Source ?? assert.fail('the container has no volume'), 'table');
      await writeFile(file, 'rows');
      await engine.remove(id);
      assert.deepEqual([await engine.list(), readFileSync(file, 'utf8')], [[], 'rows']);
    });
  });

  it('explains why an image or a command is missing', async () => {
    const engine = engineOf('node-1');
    await assert.rejects(engine.images.ensure('127.0.0.1:1/none/such:1', signal), (error: PhotonError) => {
      assert.equal(error.code, 'image_missing');
      assert.match(error.message, /127\.0\.0\.1:1/);
      return true;
    });
    assert.match((await engine.images.ensure(benchImage, signal)).digest, /^sha256:[0-9a-f]{64}$/);
    const spec = await specOf('node-1', 'command-1');
    await assert.rejects(
      engine.create({ ...spec, image: 'none/such:1' }),
      (error: PhotonError) => error.code === 'image_missing',
    );
    const id = await engine.create({ ...spec, command: ['/no/such/program'] });
    try {
      await assert.rejects(engine.start(id), (error: PhotonError) => {
        assert.equal(error.code, 'process_failed');
        assert.match(error.message, /no\/such\/program/);
        return true;
      });
    } finally {
      await engine.remove(id);
    }
  });

  it('reads secrets only from private files, and mounts them read-only', async () => {
    const engine = engineOf('node-1');
    const dir = await mkdtemp(join(tmpdir(), 'photoncloud-secret-'));
    const envFile = join(dir, 'env');
    await writeFile(envFile, '# comment\nVERSION=from-file\n\nQUOTED="a b"\n', { mode: 0o644 });
    const spec = {
      ...(await specOf('node-1', 'secret-1')),
      envFile,
      volumes: [{ source: envFile, target: '/run/secret', readOnly: true }],
    };
    try {
      await assert.rejects(engine.create(spec), (error: PhotonError) => {
        assert.equal(error.code, 'process_failed');
        assert.match(error.explain(), /mode 0644.*0600.*chmod/);
        return true;
      });
      await chmod(envFile, 0o600);
      const id = await engine.create(spec);
      const { Config, Mounts } = await docker.getContainer(id).inspect();
      assert.ok(Config.Env.includes('VERSION=from-file') && Config.Env.includes('QUOTED="a b"'));
      assert.deepEqual(
        Mounts.map(({ Destination, RW }) => [Destination, RW]),
        [['/run/secret', false]],
      );
      await engine.start(id);
      const { State } = await docker.getContainer(id).inspect();
      assert.equal(readFileSync(`/proc/${State.Pid}/root/run/secret`, 'utf8'), readFileSync(envFile, 'utf8'));
      await engine.remove(id);
    } finally {
      await rm(dir, { recursive: true });
    }
  });

  it('chooses a subnet that is not in use, and reports an exhausted pool', async () => {
    const first = engineOf('node-1', '10.230.0.0/28', 29);
    const second = engineOf('node-2', '10.230.0.0/28', 29);
    const made = await Promise.all([first.networks.ensure('one'), second.networks.ensure('one')]);
    assert.deepEqual(made.map((network) => network?.subnet ?? '').sort(), ['10.230.0.0/29', '10.230.0.8/29']);
    await assert.rejects(first.networks.ensure('two'), /no free subnet of \/29.*two/);
    await first.networks.remove(made[0]?.name ?? '');
    assert.ok(await first.networks.ensure('two'));
    for (const engine of [first, second])
      for (const network of await engine.networks.list()) await engine.networks.remove(network.name);
  });

  it('lists the bridge of a network that was created while the request for the list waited', async (t) => {
    const engine = engineOf('node-3');
    const slow = dockerClient({ socketPath: handle.agentSocketPath });
    t.mock.method(slow, 'listNetworks', async (asked: Docker.NetworkListOptions) => {
      await engine.networks.ensure('late');
      return docker.listNetworks(asked);
    });
    const [network] = await new DockerNetworks(slow, {
      clusterId,
      nodeId: 'node-3',
      networkPool: pool,
      networkPrefix: 28,
    }).list();
    await engine.networks.remove(network?.name ?? '');
    assert.match(network?.bridge ?? '', /^br-/);
  });

  it('places no network among addresses that belong to this machine as a whole, as those of services do', async (t) => {
    const route = ['local', '10.231.0.0/29', 'dev', 'lo'];
    execFileSync('ip', ['route', 'add', ...route]);
    t.after(() => execFileSync('ip', ['route', 'del', ...route]));
    const engine = engineOf('node-1', '10.231.0.0/28', 29);
    const network = await engine.networks.ensure('one');
    await engine.networks.remove(network?.name ?? '');
    assert.equal(network?.subnet, '10.231.0.8/29');
  });

  it('calls to an engine that accepts but does not respond time out, and its half-open event stream is detected', async () => {
    const spec = {
      ...options,
      socketPath: handle.agentSocketPath,
      nodeId: 'node-1',
      networkPool: pool,
      networkPrefix: 28,
    };
    const clock = new SimulatedClock();
    const engine = new DockerEngine({ ...spec, timeoutMs: 500, clock });
    let everything = 0;
    const subscription = engine.subscribe(() => everything++);
    try {
      // On a busy machine, the first attempts exceed the short timeout.
      await waitFor('the event stream', async () => {
        if (everything === 0) await clock.advance(1_000);
        return everything > 0;
      });
      handle.pause();
      // The engine may answer until all of its threads are paused.
      await waitFor('calls to the engine to fail', () =>
        engine.list().then(
          () => false,
          (error: PhotonError) => error.code === 'engine_unreachable',
        ),
      );
      // The next ping is due and fails. The stream reconnects when the engine responds again.
      await clock.advance(10_000);
      await waitFor(
        'the ping to fail',
        () => clock.pending > 0 && clock.untilNext() !== undefined && (clock.untilNext() ?? 0) < 1_000,
      );
      handle.resume();
      const reported = everything;
      await waitFor('the event stream to be restored', async () => {
        await clock.advance(1_000);
        return everything > reported;
      });
    } finally {
      handle.resume();
      subscription.cancel();
    }
  });

  it('a hung containerd starts a pass within 12 seconds, for which the engine is unreachable', async (t) => {
    const { engine, notices, resume } = await afterContainerdStopped(t);
    await assert.rejects(engine.list(), { code: 'engine_unreachable' });
    assert.ok(notices > 0);

    resume();
    await engine.list();
  });

  it('a containerd that responds late only delays the list of containers', async (t) => {
    const { engine, resume } = await afterContainerdStopped(t);
    const listed = engine.list();
    await docker.listContainers();
    resume();
    await assert.doesNotReject(listed);
  });

  it('containers survive a killed dockerd; calls fail until it is restarted, then changes are reported again', async () => {
    const engine = engineOf('node-1');
    let everything = 0;
    const subscription = engine.subscribe((instance) => {
      if (instance === undefined) everything++;
    });
    const spec = await specOf('node-1', 'restart-1');
    const id = await engine.create(spec);
    try {
      await engine.start(id);
      await waitFor('the event stream', () => everything > 0);
      const before = (await engine.list())[0];
      await handle.kill();
      await assert.rejects(engine.list(), (error: PhotonError) => error.code === 'engine_unreachable');
      const reported = everything;
      await handle.restart();
      await waitFor('the event stream to be restored', () => everything > reported);
      const [unit] = await engine.list();
      assert.deepEqual([unit?.id, unit?.pid, unit?.startedAt], [before?.id, before?.pid, before?.startedAt]);
      assert.equal((await engine.info()).liveRestore, true);
    } finally {
      subscription.cancel();
      await engine.remove(id);
    }
  });
});
