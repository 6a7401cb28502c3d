// What a container of a real engine gets if a path changes while it starts.
// e2e/machines/attacks/grants/paths.real.test.ts has whole attacks.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import {
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { after, before, test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import type Docker from 'dockerode';
import { dockerClient } from './client.ts';
import { unitSpec } from '#agent/testing/unit-spec.ts';
import { benchImage, ensureBenchImage } from '#testing/images.ts';
import { waitFor } from '#testing/scratch.ts';
import { type DockerEngineHandle, startPrivateDocker } from '#testing/dockerd.ts';
import type { PhotonError } from '#model/core/errors.ts';
import type { ContainerEngine } from '#platform/ports.ts';
import { silentLog } from '#platform/silent-log.ts';
import { DockerEngine } from './engine.ts';
import { pinsDirectory } from './pins.ts';

let handle: DockerEngineHandle;
let docker: Docker;
let top: string;

before(async () => {
  handle = await startPrivateDocker();
  docker = dockerClient({ socketPath: handle.socketPath });
  top = mkdtempSync(join(tmpdir(), 'photoncloud-mounts-'));
  for (const [directory, text] of Object.entries({ 'app/cache': 'app\n', host: 'host\n' })) {
    mkdirSync(join(top, directory), { recursive: true });
    writeFileSync(join(top, directory, 'owner'), text);
  }
  await ensureBenchImage(handle);
});
after(async () => {
  await handle?.stop();
  if (top) rmSync(top, { recursive: true });
});

/** A new agent's view of the engine. */
function engineOf(ceiling?: string[], log = silentLog): ContainerEngine {
  const network = { appAddr: '127.0.0.1', networkPool: '10.224.0.0/16', networkPrefix: 28 };
  const node = { clusterId: 'c', nodeId: 'n', filesDirectory: join(top, 'files'), ceiling };
  return new DockerEngine({ ...network, ...node, log, socketPath: handle.agentSocketPath });
}

function create(
  engine: ContainerEngine,
  instance: string,
  source: string,
  script: string,
  readOnly = false,
): Promise<string> {
  const labels = { ...unitSpec().labels, instance };
  const volumes = [{ source, target: '/data', readOnly }];
  // Without a network of its own, a container starts faster.
  const container = { network: 'host' } as const;
  return engine.create(
    unitSpec({ labels, image: benchImage, command: ['/busybox', 'sh', '-c', script], container, volumes }),
  );
}

const readOwner = '/busybox cat /data/owner';

test('a container swaps a directory for a link in a tight loop while its neighbour restarts 200 times: it never sees the host', async () => {
  const engine = engineOf();
  const cache = join(top, 'app/cache');
  const neighbour = await create(engine, 'neighbour-0', cache, readOwner);
  const HostConfig = { NetworkMode: 'none', Mounts: [{ Type: 'bind' as const, Source: cache, Target: '/data' }] };
  const plain = await docker.createContainer({ Image: benchImage, Tty: true, Cmd: readOwner.split(' '), HostConfig });
  const swap = 'mv cache old; mv link cache; usleep 2000; mv cache link; mv old cache; usleep 2000';
  const script = `b=/busybox; cd /data; $b ln -s ${top}/host link; while :; do ${swap.replaceAll(/\b(mv|usleep)\b/g, '$$b $1')}; done`;
  const attacker = await create(engine, 'attacker-0', join(top, 'app'), script);
  await engine.start(attacker);

  // The control: a check of the path just before Docker starts the container does not help.
  await waitFor('plain Docker to mount the link', async () => {
    while (!lstatSync(cache, { throwIfNoEntry: false })?.isDirectory()) await setImmediate();
    await plain.start();
    await plain.wait();
    return String(await plain.logs({ stdout: true })).includes('host');
  });

  let links = 0;
  for (let starts = 0; starts < 200;) {
    try {
      await engine.start(neighbour);
      await docker.getContainer(neighbour).wait();
      starts++;
    } catch (error) {
      const { message } = error as PhotonError;
      // The link may be gone again when the agent reads it.
      assert.match(message, /is a symbolic link|does not exist on this node|can't be opened: EINVAL/);
      if (message.includes('symbolic link')) links++;
    }
  }
  assert.ok(links > 0);
  assert.equal((await docker.getContainer(attacker).inspect()).State.Running, true);
  assert.deepEqual((await engine.output(neighbour)).text.trim().split('\n'), Array(200).fill('app'));
  assert.ok(!readdirSync(pinsDirectory).some((name) => name.endsWith('-neighbour-0')));
  await Promise.all([engine.remove(attacker), engine.remove(neighbour), plain.remove()]);
});

test('the next agent checks the paths of a container against its own ceiling', async () => {
  const id = await create(engineOf(), 'ceiling-0', join(top, 'host'), readOwner);
  await assert.rejects(engineOf([`write:${top}/app`]).start(id), { code: 'policy_refused' });
  await engineOf([`write:${top}/host`]).start(id);
  await docker.getContainer(id).wait();
  assert.equal((await engineOf().output(id)).text, 'host\n');
  await engineOf().remove(id);
});

test('the next agent observes the volume or path that a container can write to, even before its start', async () => {
  const engine = engineOf();
  const path = join(top, 'host');
  const sleep = '/busybox sleep 600';
  const ids = [
    await create(engine, 'written-0', 'data', sleep),
    await create(engine, 'written-1', path, sleep),
    await create(engine, 'written-2', path, sleep, true),
  ];
  const observe = async () => {
    const units = await engineOf().list();
    return ids.map((id) => units.find((unit) => unit.id === id)?.written);
  };
  assert.deepEqual(await observe(), [['data'], [path], []]);

  for (const id of ids) await engine.start(id);
  assert.deepEqual(await observe(), [['data'], [path], []]);

  for (const id of ids) {
    await docker.getContainer(id).kill();
    await docker.getContainer(id).wait();
    await engine.remove(id);
  }
});

test('only the agent can start a container with a path: Docker alone gives it no empty directory instead', async () => {
  const engine = engineOf();
  const id = await create(engine, 'by-hand-0', join(top, 'host'), readOwner);
  await assert.rejects(docker.getContainer(id).start(), /no such file|does not exist/);
  await assert.rejects(docker.getContainer(id).getArchive({ path: '/busybox' }), 'docker cp');
  const [{ Source: pin } = assert.fail()] = (await docker.getContainer(id).inspect()).Mounts;
  assert.equal(existsSync(pin), false);
  assert.equal(readFileSync(join(top, 'host/owner'), 'utf8'), 'host\n');
  await engine.remove(id);
});

test('no mount below a read-only directory is writable, also not below /', async (t) => {
  const warn = t.mock.fn<typeof silentLog.warn>();
  const engine = engineOf(undefined, { ...silentLog, warn });
  const disk = join(top, 'media/disk');
  mkdirSync(disk, { recursive: true });
  execFileSync('mount', ['-t', 'tmpfs', 'tmpfs', disk]);
  t.after(() => execFileSync('umount', [disk]));
  writeFileSync(join(disk, 'film'), '');
  const { Version: version } = await docker.version();
  for (const source of [join(top, 'media'), '/']) {
    const inside = join('/data', relative(source, disk));
    const id = await create(
      engine,
      'media-0',
      source,
      `/busybox touch ${inside}/new 2>&-; /busybox ls ${inside} 2>&-`,
      true,
    );
    await engine.start(id);
    await docker.getContainer(id).wait();
    assert.equal((await engine.output(id)).text, Number.parseInt(version) >= 25 ? 'film\n' : '');
    await engine.remove(id);
  }
  assert.deepEqual(readdirSync(disk), ['film']);
  const hidden = { instance: 'media-0', path: join(top, 'media'), hidden: [disk] };
  assert.deepEqual(warn.mock.calls[0]?.arguments[0], Number.parseInt(version) >= 25 ? undefined : hidden);
});

test('an agent that is not root mounts only paths that no workload can replace', async (t) => {
  t.mock.method(process as { getuid: () => number }, 'getuid', () => 1000);
  const engine = engineOf();
  await assert.rejects(
    create(engine, 'user-0', join(top, 'host'), readOwner),
    /could not mount \S+ safely: the agent is not root/,
  );
  await engine.remove(await create(engine, 'user-0', '/tmp', readOwner));
});
