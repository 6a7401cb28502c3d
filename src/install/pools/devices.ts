// Reads, formats and unlocks the block devices of this machine.
// Guarantees: no passphrase is in an argument list or in a file.
import { constants } from 'node:fs';
import { chmod, mkdir, mkdtempDisposable, open, realpath, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { PhotonError } from '#model/core/errors.ts';
import { checkedBytes, type DiskFacts, type PoolDisk, type ReadDisk } from '#plan/install/pools/disks.ts';
import { diskListName, parseDiskList } from '#plan/install/pools/import.ts';
import {
  branchName,
  devicePathOf,
  mappingNameOf,
  mappingPathOf,
  systemdCryptsetup,
  unlockArguments,
} from '#plan/install/pools/units.ts';
import { runProgram } from '#platform/system/exec.ts';

/** A row of lsblk. */
interface Listed {
  path: string;
  'maj:min': string;
  size: number;
  ro: boolean;
  model: string | null;
  serial: string | null;
  mountpoint: string | null;
  children?: Listed[];
}

/** Reads a disk, and changes nothing. Never rejects. */
export async function inspectDisk(path: string): Promise<DiskFacts> {
  try {
    return await readDisk(await realpath(path));
  } catch (thrown) {
    const { message, syscall, code } = thrown as NodeJS.ErrnoException;
    return { device: path, unreadable: code === 'ENOENT' && syscall === 'realpath' ? 'it does not exist' : message };
  }
}

export async function readDisk(device: string): Promise<ReadDisk> {
  if (!(await stat(device)).isBlockDevice()) throw new Error('it is not a block device');

  const columns = 'PATH,MAJ:MIN,SIZE,RO,MODEL,SERIAL,MOUNTPOINT';
  const listing = await runProgram('lsblk', ['--json', '--tree', '--bytes', `--output=${columns}`, device]);
  const [listed] = (JSON.parse(listing) as { blockdevices: [Listed] }).blockdevices;
  const found = await runProgram('wipefs', ['--no-act', '--json', '--output=TYPE,UUID', device]);
  const { signatures = [] } = JSON.parse(found || '{}') as Partial<Pick<ReadDisk, 'signatures'>>;

  await using handle = await open(device);
  const { buffer, bytesRead } = await handle.read(Buffer.alloc(checkedBytes));
  return {
    device,
    number: listed['maj:min'],
    sizeBytes: listed.size,
    model: [listed.model, listed.serial].filter(Boolean).join(' '),
    isReadOnly: listed.ro,
    isBusy: await isBusy(device),
    mountPoint: listed.mountpoint ?? undefined,
    children: (listed.children ?? []).map(({ path }) => path),
    signatures,
    isBlank: bytesRead === checkedBytes && buffer.every((byte) => byte === 0),
  };
}

/** Asks the kernel, which also knows swap, arrays, and the mounts of other namespaces. */
async function isBusy(device: string): Promise<boolean> {
  try {
    await (await open(device, constants.O_RDONLY | constants.O_EXCL)).close();
    return false;
  } catch (thrown) {
    if ((thrown as NodeJS.ErrnoException).code === 'EBUSY') return true;
    throw thrown;
  }
}

/** Creates the file system of a disk. With a passphrase, that is inside LUKS, which the TPM has then unlocked once. */
export async function formatDisk(disk: PoolDisk, passphrase: string | undefined): Promise<void> {
  if (passphrase === undefined) return createFileSystem(disk.device, '-U', disk.uuid);

  // The passphrase is random and long, so a slow derivation of the key would protect nothing.
  const options = ['--type=luks2', `--uuid=${disk.uuid}`, '--pbkdf=pbkdf2', '--pbkdf-force-iterations=1000'];
  await cryptsetup(passphrase, 'luksFormat', ...options, disk.device);
  await announce(disk.device);
  await enrollTpm(disk, passphrase);
  await runProgram(systemdCryptsetup, unlockArguments(disk));
  await createFileSystem(mappingPathOf(disk));
}

async function createFileSystem(device: string, ...options: string[]): Promise<void> {
  await using root = await mkdtempDisposable('/run/photoncloud-pool-');
  await mkdir(join(root.path, branchName));
  await chmod(join(root.path, branchName), 0o755);
  await runProgram('mkfs.ext4', ['-q', '-m0', '-d', root.path, ...options, device]);
  await announce(device);
}

/** Waits until udev has read the new content of a device. systemd knows a disk only from that. */
async function announce(device: string): Promise<void> {
  await runProgram('udevadm', ['trigger', '--settle', device]);
}

/** Throws `unsupported` unless systemd can use a TPM. */
export async function requireTpm(): Promise<void> {
  const listed = await runProgram('systemd-cryptenroll', ['--tpm2-device=list']).catch(() => '');
  if (listed.includes('/dev/tpm')) return;
  throw new PhotonError('unsupported', 'systemd-cryptenroll finds no TPM 2.0 on this machine', {
    next: 'Turn the TPM on in the firmware, and install its libraries: apt-get install tpm2-tools',
  });
}

/** Lets the TPM unlock a disk while the state of Secure Boot (PCR 7) is as it is now, and in no earlier state. */
export async function enrollTpm(disk: PoolDisk, passphrase: string): Promise<void> {
  const device = devicePathOf(disk);
  // In one call, it would keep the slot of a TPM that was cleared or replaced, because the PCR is the same.
  await runProgram('systemd-cryptenroll', ['--wipe-slot=tpm2', device]);
  await runProgram('systemd-cryptenroll', ['--tpm2-device=auto', '--tpm2-pcrs=7', device], {
    env: { PASSWORD: passphrase },
  });
}

/** Throws `invalid_argument` unless the passphrase unlocks the disk. */
export async function checkPassphrase(disk: PoolDisk, passphrase: string): Promise<void> {
  await cryptsetup(passphrase, 'open', '--test-passphrase', devicePathOf(disk)).catch((thrown: Error) => {
    throw new PhotonError('invalid_argument', `the recovery passphrase was not accepted: ${thrown.message}`, {
      next: 'Enter it as it was printed when the pool was created, with its dashes',
    });
  });
}

export async function unlockByPassphrase(disk: PoolDisk, passphrase: string): Promise<void> {
  await cryptsetup(passphrase, 'open', devicePathOf(disk), mappingNameOf(disk));
}

/** Reads from a disk which disks its pool has, and changes nothing. Throws `invalid_argument` if it has no such list. */
export async function readDiskList(disk: PoolDisk, passphrase: string | undefined): Promise<PoolDisk[]> {
  // Even a read-only mount would replay the journal.
  const readFrom = async (device: string): Promise<PoolDisk[]> =>
    parseDiskList(disk, await runProgram('debugfs', ['-R', `cat /${diskListName}`, device]));
  if (passphrase === undefined) return readFrom(devicePathOf(disk));

  await cryptsetup(passphrase, 'open', '--readonly', devicePathOf(disk), mappingNameOf(disk));
  try {
    return await readFrom(mappingPathOf(disk));
  } finally {
    await runProgram('cryptsetup', ['close', mappingNameOf(disk)]);
  }
}

function cryptsetup(passphrase: string, ...args: string[]): Promise<string> {
  // Otherwise cryptsetup asks the TPM first, and any passphrase would pass for the right one.
  const options = ['--disable-external-tokens', '--batch-mode', '--key-file=-'];
  return runProgram('cryptsetup', [...options, ...args], { input: passphrase });
}
