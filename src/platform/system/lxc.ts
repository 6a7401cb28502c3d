// Tries what an LXC container around this machine allows. Needs root.
// Guarantees: removes the image and the container of its trial.
import { existsSync } from 'node:fs';
import { containerEngines } from '#model/nodes/container-engines.ts';
import type { LxcFacts } from '#plan/install/facts.ts';
import { hasTool, runProgram } from './exec.ts';
import { diskFiles } from './files.ts';
import { readUnitState } from './systemd.ts';

const dockerProgram = 'docker';

const errorOf = (trial: Promise<unknown>): Promise<string | undefined> =>
  trial.then(
    () => undefined,
    (thrown: Error) => thrown.message,
  );

/** Tries whether nftables and Docker work in this LXC container, and reads its id maps; undefined outside of LXC. */
export async function readLxc(): Promise<LxcFacts | undefined> {
  if ((await diskFiles.read('/run/systemd/container'))?.trim() !== 'lxc') return undefined;
  const [uidMap = '', gidMap = ''] = await Promise.all(
    ['uid', 'gid'].map((kind) => diskFiles.read(`/proc/self/${kind}_map`)),
  );
  // A request to the socket would start dockerd.
  const hasDocker = (await hasTool(dockerProgram)) && (await readUnitState('docker.service')).isActive;
  return {
    uidMap,
    gidMap,
    firewallError: (await hasTool('nft'))
      ? await errorOf(runProgram('nft', ['--check', 'add table inet photoncloud_trial']))
      : undefined,
    dockerError: hasDocker ? await errorOf(runContainer()) : undefined,
  };
}

/** Runs the machine's own `true` in an empty image, so that it needs no registry. */
async function runContainer(): Promise<void> {
  const docker = (...args: string[]): Promise<string> =>
    runProgram(dockerProgram, [`--host=unix://${containerEngines.docker.socket}`, ...args], {
      input: Buffer.alloc(1024),
    });
  const image = (await docker('import', '-')).trim();
  const mounts = ['/usr', '/lib', '/lib64'].filter(existsSync).map((path) => `--volume=${path}:${path}:ro`);
  try {
    await docker('run', '--rm', ...mounts, image, '/usr/bin/true');
  } finally {
    await errorOf(docker('rmi', '--force', image));
  }
}
