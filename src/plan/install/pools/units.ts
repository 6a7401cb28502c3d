// The units with which systemd unlocks and mounts a pool. They run no program of PhotonCloud. Pure.
// Guarantees: the union is mounted only while all its disks are. No boot waits for a pool: a service mounts it
// whenever its disks are there. At a shutdown, it is unmounted after the apps, as any local file system is.
import { poolPaths, unionNameOf, unionPathOf } from '#model/volumes/pool-paths.ts';
import type { MachinePool, PoolDisk } from './disks.ts';

export interface PoolUnit {
  name: string;
  /** The settings of each section. */
  sections: Record<string, Record<string, string>>;
}

export const systemdCryptsetup = '/usr/lib/systemd/systemd-cryptsetup';

/** The directory of a disk that the union shows. It is missing without the disk, so nothing is written in its place. */
export const branchName = 'files';

// mergerfs opens files by their paths, and must not follow a symlink that an app has put in place of a directory.
const diskOptions = 'nosymfollow,nodev,nosuid,noexec,errors=remount-ro,x-systemd.device-bound';

const unionOptions = [
  'allow_other',
  'nodev',
  'nosuid',
  'posix_acl=true',
  // Without the page cache, mmap fails.
  'cache.files=auto-full',
  'dropcacheonclose=true',
  // The default keeps a directory on one disk, so a volume could never grow beyond it.
  'category.create=mfs',
  'moveonenospc=true',
  'minfreespace=64M',
  // With one thread, its default on one processor, mergerfs 2.40 never exits, and so keeps a lost disk in use.
  'threads=4',
].join(',');

export const devicePathOf = ({ uuid }: PoolDisk): string => `/dev/disk/by-uuid/${uuid}`;
export const mappingNameOf = ({ uuid }: PoolDisk): string => `photoncloud-${uuid}`;
export const mappingPathOf = (disk: PoolDisk): string => `/dev/mapper/${mappingNameOf(disk)}`;
export const mountPointOf = ({ uuid }: PoolDisk): string => `${poolPaths.disks}/${uuid}`;

/** Returns the branches of the union, as mergerfs takes them. */
export function branchListOf({ disks }: MachinePool): string {
  return disks.map((disk) => `${mountPointOf(disk)}/${branchName}`).join(':');
}

/** Returns the arguments with which systemd-cryptsetup unlocks a disk by the TPM, without asking a user. */
export function unlockArguments(disk: PoolDisk): string[] {
  return ['attach', mappingNameOf(disk), devicePathOf(disk), 'none', 'luks,tpm2-device=auto,headless=true'];
}

/** Escapes a path of letters, digits and dashes, as `systemd-escape --path` does. */
function escapePath(path: string): string {
  return path.slice(1).replaceAll('-', '\\x2d').replaceAll('/', '-');
}

export const unlockUnitOf = ({ uuid }: PoolDisk): string => `photoncloud-unlock-${uuid}.service`;
export const mountUnitOf = (disk: PoolDisk): string => `${escapePath(mountPointOf(disk))}.mount`;
export const mounterOf = ({ name }: MachinePool): string => `photoncloud-pool-${name}.service`;
export const unionUnitOf = ({ name }: MachinePool): string => `${escapePath(unionPathOf(name))}.mount`;

/** Returns the settings of a unit that starts after these units, and stops with any of them. */
function boundTo(...units: string[]): Record<string, string> {
  return { BindsTo: units.join(' '), After: units.join(' ') };
}

/** Returns the units that check and mount one disk of a pool. */
export function diskUnits({ isEncrypted, name }: MachinePool, disk: PoolDisk): PoolUnit[] {
  const device = isEncrypted ? mappingPathOf(disk) : devicePathOf(disk);
  const needed = [`systemd-fsck@${escapePath(device)}.service`, ...(isEncrypted ? [unlockUnitOf(disk)] : [])];
  const mount: PoolUnit = {
    name: mountUnitOf(disk),
    sections: {
      Unit: { Description: `Disk of the pool ${name}`, ...boundTo(...needed) },
      Mount: {
        What: device,
        Where: mountPointOf(disk),
        Type: 'ext4',
        Options: diskOptions,
        // Otherwise an open file would keep a lost disk mounted, and it would count as present.
        LazyUnmount: 'yes',
      },
    },
  };
  return isEncrypted ? [unlockUnit(name, disk), mount] : [mount];
}

function unlockUnit(pool: string, disk: PoolDisk): PoolUnit {
  return {
    name: unlockUnitOf(disk),
    sections: {
      Unit: {
        Description: `Encryption of a disk of the pool ${pool}`,
        // A local file system can't depend on an ordinary service.
        DefaultDependencies: 'no',
        ...boundTo(`${escapePath(devicePathOf(disk))}.device`),
        Conflicts: 'umount.target',
        Before: 'umount.target',
      },
      Service: {
        Type: 'oneshot',
        RemainAfterExit: 'yes',
        ExecStart: [systemdCryptsetup, ...unlockArguments(disk)].join(' '),
        // An open file keeps the mapping of a lost disk, and that stays dead after the disk has returned.
        ExecStartPost: `dd if=${mappingPathOf(disk)} of=/dev/null iflag=direct bs=4096 count=1 status=none`,
        ExecStopPost: `-${systemdCryptsetup} detach ${mappingNameOf(disk)}`,
      },
    },
  };
}

/** Returns the units that join the disks of a pool, and keep it mounted. */
export function unionUnits(pool: MachinePool): PoolUnit[] {
  const union = {
    Unit: { Description: `Union of the pool ${pool.name}`, ...boundTo(...pool.disks.map(mountUnitOf)) },
    Mount: {
      What: branchListOf(pool),
      Where: unionPathOf(pool.name),
      Type: 'fuse.mergerfs',
      Options: `${unionOptions},fsname=${unionNameOf(pool.name)}`,
      LazyUnmount: 'yes',
      // Otherwise mergerfs would continue for the running containers, with the files of the remaining disks.
      ForceUnmount: 'yes',
      // mergerfs takes the user id of its caller, who may not pass the directories above a volume. With this, it keeps
      // its capabilities, and the kernel alone checks the caller's permissions.
      SecureBits: 'no-setuid-fixup',
      // mergerfs would pass an app's ioctl on with those capabilities, and some shut a disk's file system down.
      SystemCallFilter: '~ioctl',
      SystemCallErrorNumber: 'ENOTTY',
    },
  };
  // Without the test, systemd would wait for a missing disk, and never count the boot as finished.
  const hasAllDisks = pool.disks.map((disk) => `test -e ${devicePathOf(disk)}`).join(' && ');
  const mounter = {
    Unit: { Description: `Mounting of the pool ${pool.name}` },
    Service: {
      ExecStart: `sh -c "while true; do ${hasAllDisks} && systemctl start ${unionPathOf(pool.name)}; sleep 10; done"`,
      Restart: 'always',
    },
    Install: { WantedBy: 'multi-user.target' },
  };
  return [
    { name: unionUnitOf(pool), sections: union },
    { name: mounterOf(pool), sections: mounter },
  ];
}

export function renderUnit({ sections }: PoolUnit): string {
  const lines = Object.entries(sections).flatMap(([section, settings]) => [
    `[${section}]`,
    ...Object.entries(settings).map(([key, value]) => `${key}=${value}`),
  ]);
  return `# PhotonCloud replaces this file. To change the unit, use systemctl edit.\n${lines.join('\n')}\n`;
}
