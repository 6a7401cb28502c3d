// The seccomp profile of confined containers, compared with that of a real Docker.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import type Docker from 'dockerode';
import { dockerClient } from '#agent/drivers/docker/client.ts';
import { unitSpec } from '#agent/testing/unit-spec.ts';
import { benchImage, ensureBenchImage } from '#testing/images.ts';
import { createScratch } from '#testing/scratch.ts';
import { type DockerEngineHandle, startPrivateDocker } from '#testing/dockerd.ts';
import { dockerCapabilities } from '#model/apps/run.ts';
import type { UnitSpec } from '#platform/ports.ts';
import { debugContainerBody } from '#agent/drivers/docker/container-spec.ts';
import { DockerEngine } from '#agent/drivers/docker/engine.ts';

const image = 'localhost/probes:1';
const scratch = await createScratch('calls');
let handle: DockerEngineHandle;
let docker: Docker;

before(async () => {
  handle = await startPrivateDocker();
  docker = dockerClient({ socketPath: handle.socketPath });
  await ensureBenchImage(handle);
  const sources = { calls: 'system-calls.c', sockets: '../../../../e2e/machines/attacks/sockets.c' };
  for (const [name, source] of Object.entries(sources))
    execFileSync('musl-gcc', ['-static', '-o', join(scratch.dir, name), join(import.meta.dirname, source)]);
  const base = await docker.createContainer({ Image: benchImage });
  await base.putArchive(execFileSync('tar', ['-c', '-C', scratch.dir, ...Object.keys(sources)]), { path: '/' });
  await base.commit({ repo: 'localhost/probes', tag: '1' });
});
after(async () => {
  await handle?.stop();
  await scratch.close();
});

let made = 0;

/** A container as the agent creates it. */
async function appOf(command: string[], sandbox: Partial<UnitSpec['sandbox']> = {}): Promise<Docker.Container> {
  const { labels } = unitSpec();
  const network = { appAddr: '127.0.0.1', networkPool: '10.223.0.0/16', networkPrefix: 28 };
  const place = {
    socketPath: handle.agentSocketPath,
    clusterId: labels.cluster,
    nodeId: labels.node,
    filesDirectory: scratch.dir,
  };
  const id = await new DockerEngine({ ...network, ...place }).create({
    labels: { ...labels, instance: `web-${made++}` },
    image,
    command,
    env: {},
    volumes: [],
    sandbox: { capAdd: [...dockerCapabilities], noNewPrivileges: false, readOnlyRoot: false, ...sandbox },
    container: { tty: true },
  });
  return docker.getContainer(id);
}

async function linesOf(container: Docker.Container): Promise<string[]> {
  const output = await container.attach({ stream: true, stdout: true });
  await container.start();
  let text = '';
  for await (const chunk of output) text += String(chunk);
  return text.trim().split('\r\n');
}

const plain = (program: string): Promise<Docker.Container> =>
  docker.createContainer({ Image: image, Tty: true, Cmd: [program] });

test('a confined container and a shell beside it open no vsock, also not by io_uring or socketcall', async () => {
  const usual = ['tcp', 'udp', 'unix', 'routes'];
  const others = (lines: string[]): string[] =>
    lines.filter((line) => !['netlink between users', 'mptcp'].includes(line));
  assert.ok((await linesOf(await appOf(['/sockets'], { unconfined: ['seccomp'] }))).includes('vsock'), 'with a grant');
  assert.deepEqual(others(await linesOf(await appOf(['/sockets']))), usual);
  const app = await appOf(['/busybox', 'sleep', 'inf']);
  await app.start();
  const shell = {
    clusterId: 'c',
    nodeId: 'n',
    image,
    target: app.id,
    app: await app.inspect(),
    command: ['/sockets'],
    term: 'dumb',
  };
  assert.deepEqual(others(await linesOf(await docker.createContainer(debugContainerBody(shell)))), usual);
});

test("a confined container may make the system calls that Docker's own profile allows, except for a few", async () => {
  const ofDocker = new Set(await linesOf(await plain('/calls')));
  const own = new Set(await linesOf(await appOf(['/calls'])));
  assert.ok(own.has('clone 8') && !own.has('clone 28'), [...own].join());
  const unexpected = (lines: Set<string>, known: RegExp): string[] => [...lines].filter((line) => !known.test(line));
  // name_to_handle_at, process_vm_*, pkey_*, and the calls from Linux 6.5 on: Docker allows them after 20.10.
  assert.deepEqual(
    unexpected(
      own.difference(ofDocker),
      /^(call (303|31[01]|329|33[01])|i386 (341|34[78]|38[0-2])|\w+ 4(5[1-8]|6[2-6]))$/,
    ),
    [],
  );
  // socketcall, two calls of epoll that Linux never had, and io_uring.
  assert.deepEqual(unexpected(ofDocker.difference(own), /^(i386 102|call 21[45]|\w+ 42[5-7])$/), []);
});

test('a granted capability brings its system calls', async () => {
  const command = ['/busybox', 'sh', '-c', '/busybox hostname other && /busybox hostname'];
  assert.deepEqual(await linesOf(await appOf(command, { capAdd: ['SYS_ADMIN'] })), ['other']);
});
