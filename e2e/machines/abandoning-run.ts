// node run.ts SOCKET IMAGE [host]: a test run that starts one process or container of each kind, prints them as JSON,
// and runs until it is ended.
// host: also starts a network, a private Docker engine, and a booted machine with a container.
import { execFileSync, spawn } from 'node:child_process';
import { basename, join } from 'node:path';
import { entering } from '#testing/net.ts';
import { addBusyboxImage, busyboxImage } from '#e2e/machines/images.ts';
import { bootMachines } from '#e2e/machines/machine.ts';
import { cgroupsOf } from '#testing/cgroups.ts';
import { noteContainers } from '#testing/containers.ts';
import { startPrivateDocker } from '#testing/dockerd.ts';
import { startEtcd } from '#testing/etcd.ts';
import { createScratch, startProgram } from '#testing/scratch.ts';

const [socketPath = '', image = '', host] = process.argv.slice(2);
const scratch = await createScratch('owned');
const sleep = { command: 'sleep', args: ['600'] };
const label = `photoncloud.test=${process.pid}`;
noteContainers(scratch.dir, socketPath, label);
execFileSync('docker', ['-H', `unix://${socketPath}`, 'create', '--label', label, image, '/none'], { stdio: 'ignore' });
const program = startProgram(scratch, { ...sleep, name: 'program', logFile: join(scratch.dir, 'log') });
// Like an agent's app: detached, and without the owner in its environment.
const app = spawn('sleep', ['600'], {
  detached: true,
  stdio: 'ignore',
  env: { PATH: process.env['PATH'], PHOTONCLOUD_PROCESS: `${scratch.dir}/node-1/processes/app-web.json#0` },
});
// Ignores signals, and does not have the directory in its environment, like some load generators.
const deaf = spawn('sh', ['-c', 'trap "" INT TERM HUP; while :; do sleep 1; done'], {
  detached: true,
  stdio: 'ignore',
});
const etcd = await startEtcd();
const paths = [scratch.dir, etcd.dataDir];
if (host !== undefined) {
  const { net, machines } = await bootMachines('owned', ['booted']);
  const [machine] = machines;
  await addBusyboxImage(machine);
  await machine.must(`docker run --detach ${busyboxImage}`);
  // The kernel removes no cgroup that has a process, and the machine's mounts and namespaces end with its processes.
  paths.push(net.switchNs, machine.dir, ...cgroupsOf(basename(machine.dir)));
  const { netns } = await net.addHost('one', 12);
  paths.push(netns, (await startPrivateDocker({ enter: entering(netns) })).socketPath);
}
process.stdout.write(`${JSON.stringify({ paths, label, pids: [program.pid, app.pid, deaf.pid, etcd.pid] })}\n`);
setInterval(() => undefined, 60_000);
