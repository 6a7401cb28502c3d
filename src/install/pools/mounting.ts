// Keeps the records of this machine's pools, and configures systemd and the agent for them.
// Guarantees: each step can be repeated. A pool that grows stays mounted, and running apps see its new disks.
import { constants, existsSync, realpathSync } from 'node:fs';
import { mkdir, open, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { PhotonError } from '#model/core/errors.ts';
import { installPaths } from '#model/install/installation.ts';
import { defaultConfigFile } from '#model/nodes/node-files.ts';
import { poolPaths, unionPathOf } from '#model/volumes/pool-paths.ts';
import type { MachinePool, PoolDisk } from '#plan/install/pools/disks.ts';
import { diskListName } from '#plan/install/pools/import.ts';
import {
  branchListOf,
  devicePathOf,
  diskUnits,
  mounterOf,
  mountPointOf,
  mountUnitOf,
  type PoolUnit,
  renderUnit,
  unionUnitOf,
  unionUnits,
} from '#plan/install/pools/units.ts';
import { type ClusterSection, readTable } from '#platform/config.ts';
import { runProgram } from '#platform/system/exec.ts';
import { diskFiles, makeDirectory } from '#platform/system/files.ts';
import { systemctl } from '#platform/system/systemd.ts';
import { changeSettings } from '#install/machine/settings.ts';

const recordFileOf = (name: string): string => join(poolPaths.records, `${name}.json`);

/** Returns the pools of this machine, also those whose creation was interrupted. */
export async function readPools(): Promise<MachinePool[]> {
  const files = (await diskFiles.list(poolPaths.records)).filter((file) => file.endsWith('.json'));
  const texts = await Promise.all(files.map((file) => diskFiles.read(join(poolPaths.records, file))));
  return texts.flatMap((text) => (text === undefined ? [] : (JSON.parse(text) as MachinePool)));
}

export function savePool(pool: MachinePool): Promise<void> {
  return diskFiles.write(recordFileOf(pool.name), `${JSON.stringify(pool, undefined, 2)}\n`, 0o600);
}

/** Returns the name that a disk has in this boot; undefined if it is missing. */
export function currentDeviceOf(disk: PoolDisk): string | undefined {
  return existsSync(devicePathOf(disk)) ? realpathSync(devicePathOf(disk)) : undefined;
}

export function missingDisksOf({ disks }: MachinePool): PoolDisk[] {
  return disks.filter((disk) => currentDeviceOf(disk) === undefined);
}

export async function writeDiskUnits(pool: MachinePool): Promise<void> {
  makeDirectory(poolPaths.disks);
  await writeUnits(pool.disks.flatMap((disk) => diskUnits(pool, disk)));
}

/** Mounts a pool, now and after each boot. The caller has found all its disks: systemd would wait for a missing one. */
export async function mountUnion(pool: MachinePool): Promise<void> {
  const path = unionPathOf(pool.name);
  await writeDiskUnits(pool);
  // First, because systemd unmounts a union that is bound to a disk which is not mounted.
  await startUnits(pool, ...pool.disks.map(mountUnitOf));
  for (const disk of pool.disks) await writeDiskList(pool, disk);

  await mkdir(poolPaths.unions, { recursive: true });
  await writeUnits(unionUnits(pool));
  if (await hasCrashed(path)) await systemctl('stop', unionUnitOf(pool));
  await systemctl('enable', mounterOf(pool));
  await systemctl('restart', mounterOf(pool));
  await startUnits(pool, unionUnitOf(pool));
  // A union that was mounted already gets its new disks here.
  await runProgram('setfattr', ['-n', 'user.mergerfs.branches', '-v', branchListOf(pool), join(path, '.mergerfs')]);
}

/** Notes on a mounted disk which disks its pool has, for `node pool import`. */
async function writeDiskList({ disks }: MachinePool, disk: PoolDisk): Promise<void> {
  const path = join(mountPointOf(disk), diskListName);
  const text = JSON.stringify(disks);
  if ((await diskFiles.read(path)) === text) return;

  // In place: a pool grows when its disks are full, and these have no room for a second file.
  await using file = await open(path, constants.O_WRONLY | constants.O_CREAT, 0o600);
  await file.writeFile(text);
  await file.truncate(Buffer.byteLength(text));
  await file.sync();
}

/** Checks whether a mount has lost its process of FUSE. */
function hasCrashed(path: string): Promise<boolean> {
  return stat(join(path, '.mergerfs')).then(
    () => false,
    ({ code }: NodeJS.ErrnoException) => code === 'ENOTCONN',
  );
}

async function startUnits({ name }: MachinePool, ...units: string[]): Promise<void> {
  await systemctl('start', ...units).catch((thrown: Error) => {
    throw new PhotonError('process_failed', `could not mount the pool ${name}: ${thrown.message}`, {
      next: "Fix the cause, and run the command again. To see it: journalctl --boot --unit='mnt-photoncloud*' --unit='systemd-fsck@*'",
    });
  });
}

/** Unmounts a pool, and removes these disks from it. A pool without disks is deleted. Changes no disk. */
export async function removeDisks(pool: MachinePool, removed: readonly PoolDisk[]): Promise<MachinePool> {
  const rest = { ...pool, disks: pool.disks.filter((disk) => !removed.includes(disk)) };
  const obsolete = removed.flatMap((disk) => diskUnits(pool, disk));
  // An interrupted run may have left any of them unwritten.
  await writeUnits([...obsolete, ...unionUnits(pool)]);
  await systemctl('stop', ...[...unionUnits(pool), ...obsolete].map(({ name }) => name));

  if (rest.disks.length > 0) {
    await savePool(rest);
    await writeUnits(unionUnits(rest));
    await deleteUnits(obsolete);
    return rest;
  }
  await systemctl('disable', mounterOf(pool));
  await deleteUnits([...unionUnits(pool), ...obsolete]);
  await setAgentPool(pool.name, undefined);
  await diskFiles.remove(recordFileOf(pool.name));
  return rest;
}

async function writeUnits(units: readonly PoolUnit[]): Promise<void> {
  for (const unit of units) await diskFiles.write(join(installPaths.units, unit.name), renderUnit(unit), 0o644);
  await systemctl('daemon-reload');
}

async function deleteUnits(units: readonly PoolUnit[]): Promise<void> {
  for (const { name } of units) await diskFiles.remove(join(installPaths.units, name));
  await systemctl('daemon-reload');
}

interface AgentSettings {
  cluster?: ClusterSection;
  pools?: Record<string, string>;
}

/** Returns the settings of this machine's agent; undefined if the machine is no node. */
export async function readAgentSettings(): Promise<AgentSettings | undefined> {
  return existsSync(defaultConfigFile) ? readTable(defaultConfigFile) : undefined;
}

/** Sets the path of a pool in the agent's settings, and restarts the agent. Returns false if the machine is no node. */
export async function setAgentPool(name: string, path: string | undefined): Promise<boolean> {
  const clusterId = (await readAgentSettings())?.cluster?.cluster_id;
  if (clusterId === undefined) return false;
  await changeSettings(defaultConfigFile, clusterId, { pools: { [name]: path } });
  if (existsSync(join(installPaths.units, 'photoncloud-agent.service')))
    await systemctl('try-restart', 'photoncloud-agent.service');
  return true;
}
