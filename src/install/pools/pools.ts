// node pool create|import|add|mount|remove-missing|list: joins disks of this machine by mergerfs, optionally on LUKS.
// Guarantees: needs root, and uses neither the store nor the API. Checks all disks before it changes one. A disk joins
// its pool only when all are formatted and the user has the passphrase, so an interrupted command can be repeated.
import { randomBytes, randomUUID } from 'node:crypto';
import { existsSync } from 'node:fs';
import { hostname } from 'node:os';
import { advise, commandFor, commandLine } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import { defaultConfigFile } from '#model/nodes/node-files.ts';
import { unionPathOf } from '#model/volumes/pool-paths.ts';
import { type MachinePool, planNewDisks, type PoolDisk } from '#plan/install/pools/disks.ts';
import { checkStillListed, checkUnused, identifyDisk, refusedImport } from '#plan/install/pools/import.ts';
import { mappingNameOf, mappingPathOf, unlockUnitOf } from '#plan/install/pools/units.ts';
import { defaultPool } from '#plan/volumes/pools.ts';
import { succeeds } from '#platform/promises.ts';
import { lockDirectory } from '#platform/system/directory-lock.ts';
import { hasTool, runProgram } from '#platform/system/exec.ts';
import { diskFiles } from '#platform/system/files.ts';
import { hasSystemd, systemctl } from '#platform/system/systemd.ts';
import { type Terminal, visible } from '#platform/terminal.ts';
import { requireRoot } from '#install/machine/machine.ts';
import {
  checkPassphrase,
  enrollTpm,
  formatDisk,
  inspectDisk,
  readDisk,
  readDiskList,
  requireTpm,
  unlockByPassphrase,
} from './devices.ts';
import {
  currentDeviceOf,
  missingDisksOf,
  mountUnion,
  readAgentSettings,
  readPools,
  removeDisks,
  savePool,
  setAgentPool,
  writeDiskUnits,
} from './mounting.ts';

/** The user at the machine. */
export interface PoolUser {
  terminal: Terminal;
  /** Without this, a command that formats or removes disks throws `unconfirmed`, which describes its effect. */
  isConfirmed: boolean;
  askPassphrase(): Promise<string>;
}

/** The packages of Debian, by the tool that a pool needs. */
const tools = { mergerfs: 'mergerfs', setfattr: 'attr', 'mkfs.ext4': 'e2fsprogs', udevadm: 'udev' };
const encryptionTools = { cryptsetup: 'cryptsetup-bin', 'systemd-cryptenroll': 'systemd-cryptsetup' };
/** The agent's configuration allows no more. */
const maxPools = 16;

/** Formats the disks, mounts their union, and names it in the agent's settings. */
export function createPool(
  user: PoolUser,
  name: string,
  paths: readonly string[],
  isEncrypted: boolean,
): Promise<void> {
  return exclusively(async () => {
    const recorded = (await readPools()).find((pool) => pool.name === name);
    const begun = { disks: [], unfinished: [], ...recorded, name, isEncrypted };
    await checkName(begun);
    await requireTools(isEncrypted);
    if (isEncrypted) await requireTpm();

    const isCreated = recorded !== undefined && recorded.disks.length > 0;
    const added = await checkDisks(begun, paths);
    if (isCreated && (added.length > 0 || recorded.isEncrypted !== isEncrypted))
      throw new PhotonError(
        'invalid_argument',
        `the pool ${name} exists already, and is ${recorded.isEncrypted ? 'encrypted' : 'not encrypted'}`,
        {
          next: advise`Choose another name, or add disks to it: ${commandFor('addPoolDisks', { name, disks: paths })}`,
        },
      );

    const pool = isCreated ? recorded : await formatNewPool(user, begun, added);
    await mountWhole(user, pool);
    user.terminal.out(await offerToVolumes(name));
  });
}

/** Names a pool in the agent's settings, and returns what the user does next. */
async function offerToVolumes(name: string): Promise<string> {
  return (await setAgentPool(name, unionPathOf(name)))
    ? `To put a volume there, give it: x-photoncloud: { pool: ${name} }\n`
    : 'This machine is no node yet. Once it is, run this command again, to let volumes use it.\n';
}

async function formatNewPool(user: PoolUser, pool: MachinePool, disks: PoolDisk[]): Promise<MachinePool> {
  confirmFormatting(user, pool, disks);
  const passphrase = pool.isEncrypted ? newPassphrase() : undefined;
  await formatDisks(user, pool, disks, passphrase);
  if (passphrase !== undefined)
    user.terminal.out(
      `Recovery passphrase of the pool ${pool.name}:\n\n  ${passphrase}\n\nKeep it off this machine: it is stored nowhere. Without it, a changed firmware or a broken TPM loses all data of the pool.\n`,
    );
  return joinDisks(pool, disks);
}

/** Takes over the pool that has this disk, with its files, as after a new installation of the system. */
export function importPool(user: PoolUser, name: string, path: string): Promise<void> {
  return exclusively(async () => {
    const { disk, isEncrypted } = identifyDisk(await inspectDisk(path));
    const recorded = (await readPools()).find((pool) => pool.name === name && pool.disks.length > 0);
    if (recorded && !recorded.disks.some(({ uuid }) => uuid === disk.uuid))
      throw refusedImport(`this machine has a pool ${name} without ${disk.device}`, 'Choose another name');
    const begun = { name, isEncrypted, disks: [], unfinished: [], ...recorded };
    await checkName(begun);
    await requireTools(isEncrypted);

    // The TPM may refuse too, and standard input has the passphrase only once.
    let answer: Promise<string> | undefined;
    const askedOnce = { ...user, askPassphrase: () => (answer ??= user.askPassphrase()) };
    const pool = recorded ?? (await joinDisks(begun, await findDisksOfPool(askedOnce, disk, isEncrypted)));
    // Before the mount, so that the pool is ready for volumes when a missing disk returns.
    const next = await offerToVolumes(name);
    await mountWhole(askedOnce, pool);
    user.terminal.out(next);
  });
}

/** Returns all disks of the pool that has this one. Throws `invalid_argument` if this machine may not take them over. */
async function findDisksOfPool(user: PoolUser, named: PoolDisk, isEncrypted: boolean): Promise<PoolDisk[]> {
  const pools = await readPools();
  const readList = async (disk: PoolDisk): Promise<PoolDisk[]> => {
    checkUnused(disk, await readDisk(disk.device), pools);
    return readDiskList(disk, isEncrypted ? await readPassphrase(user, [disk]) : undefined);
  };

  const disks = await readList(named);
  for (const disk of disks) {
    const device = currentDeviceOf(disk);
    if (device === undefined || disk.uuid === named.uuid) continue;
    const other = { ...disk, device };
    checkStillListed(named, other, await readList(other));
  }
  return disks;
}

/** Formats further disks, and adds them to the union while its apps run. */
export function addPoolDisks(user: PoolUser, name: string, paths: readonly string[]): Promise<void> {
  return exclusively(async () => {
    const pool = await findPool(name);
    await requireTools(pool.isEncrypted);
    if (pool.isEncrypted) await requireTpm();
    requireAllDisks(pool);

    const added = await checkDisks(pool, paths);
    if (added.length > 0) {
      confirmFormatting(user, pool, added);
      const passphrase = pool.isEncrypted ? await readPassphrase(user, pool.disks) : undefined;
      await formatDisks(user, pool, added, passphrase);
    }
    await mountWhole(user, await joinDisks(pool, added));
  });
}

/** Mounts a pool, or says which disks are missing. Asks for the recovery passphrase if the TPM does not unlock it. */
export function mountPool(user: PoolUser, name: string): Promise<void> {
  return exclusively(async () => mountWhole(user, await findPool(name)));
}

/** Lets a pool continue without the disks that are missing. */
export function removeMissingDisks(user: PoolUser, name: string): Promise<void> {
  return exclusively(async () => {
    const pool = await findPool(name);
    const missing = missingDisksOf(pool);
    if (missing.length === 0) throw new PhotonError('invalid_argument', `no disk of the pool ${name} is missing`);

    const isLast = missing.length === pool.disks.length;
    const effect = isLast ? 'That deletes the pool' : 'Apps then start without the files that were there';
    confirm(user, `This permanently removes ${describeMissing(missing)} from the pool ${name}. ${effect}`);
    const rest = await removeDisks(pool, missing);
    if (isLast) user.terminal.out(`pool ${name} deleted\n`);
    else await mountWhole(user, rest);
  });
}

/** Returns each disk of this machine's pools. */
export async function listPoolDisks() {
  requireRoot();
  return (await readPools()).flatMap((pool) =>
    pool.disks.map((disk) => ({
      pool: pool.name,
      is_encrypted: pool.isEncrypted,
      uuid: disk.uuid,
      description: disk.description,
      device: currentDeviceOf(disk),
    })),
  );
}

/** Runs a change as root, while no other command changes a pool. */
async function exclusively(change: () => Promise<void>): Promise<void> {
  requireRoot();
  if (!hasSystemd()) throw new PhotonError('unsupported', 'a pool needs systemd, which does not run on this machine');
  const lock = await lockDirectory('/run', 'photoncloud-pools.lock');
  if (!lock) throw new PhotonError('conflict', 'another command is changing a pool', { next: 'Wait until it ends' });
  try {
    await change();
  } finally {
    lock.close();
  }
}

async function findPool(name: string): Promise<MachinePool> {
  const found = (await readPools()).find((pool) => pool.name === name && pool.disks.length > 0);
  if (found) return found;
  throw new PhotonError('invalid_argument', `no pool ${name} was created on this machine`, {
    next: advise`Run the command on the machine that has the disks. To see the pools of this one: ${commandFor('listPools')}`,
  });
}

/** Throws `invalid_argument` if the agent would refuse the name of a pool, or the pool would hide other files. */
async function checkName({ disks, name }: MachinePool): Promise<void> {
  const refuse = (why: string, next: string): never => {
    throw new PhotonError('invalid_argument', `could not set up the pool ${name}: ${why}`, { next });
  };
  if (!/^[a-z0-9]([a-z0-9-]{0,30}[a-z0-9])?$/.test(name) || name === defaultPool)
    refuse('its name is invalid', 'Use up to 32 lower-case letters, digits and inner dashes, and not default');

  const path = unionPathOf(name);
  const { [name]: configured = path, ...others } = (await readAgentSettings())?.pools ?? {};
  if (configured !== path) refuse(`[pools] in ${defaultConfigFile} has it at ${configured}`, 'Choose another name');
  if (Object.keys(others).length >= maxPools) refuse(`this node has ${maxPools} pools`, 'Add the disks to one of them');
  if (disks.length === 0 && (await diskFiles.list(path)).length > 0)
    refuse(`${path} has files`, 'Move them, or choose another name');
}

async function requireTools(isEncrypted: boolean): Promise<void> {
  const packages: string[] = [];
  for (const [tool, name] of Object.entries({ ...tools, ...(isEncrypted && encryptionTools) }))
    if (!(await hasTool(tool))) packages.push(name);
  if (packages.length > 0)
    throw new PhotonError('unsupported', 'this machine lacks programs that the pool needs', {
      next: `Install them: apt-get install ${packages.join(' ')}`,
    });
}

function requireAllDisks(pool: MachinePool): void {
  const missing = missingDisksOf(pool);
  if (missing.length === 0) return;
  throw new PhotonError('mount_missing', `the pool ${pool.name} lacks ${describeMissing(missing)}`, {
    next: advise`Connect it: the pool is then mounted, and its apps start. If it is lost, continue without its files: ${commandFor('removeMissingDisks', { name: pool.name })}`,
  });
}

function describeMissing(disks: readonly PoolDisk[]): string {
  return disks.map(({ description, device }) => `the disk that was added as ${device} (${description})`).join(' and ');
}

/** Returns the disks that are new to the pool. Throws `invalid_argument` if it may not format one of them. */
async function checkDisks(pool: MachinePool, paths: readonly string[]): Promise<PoolDisk[]> {
  // An interrupted run may have left them unlocked, and so in use.
  for (const disk of pool.unfinished)
    if (existsSync(mappingPathOf(disk))) await runProgram('cryptsetup', ['close', mappingNameOf(disk)]);

  const facts = [];
  // One at a time: the check of a disk that is named twice would find it in use by the other.
  for (const path of paths) facts.push(await inspectDisk(path));
  return planNewDisks(pool, facts).map((disk) => ({ uuid: randomUUID(), ...disk }));
}

function confirm({ isConfirmed }: PoolUser, effect: string): void {
  if (!isConfirmed) throw new PhotonError('unconfirmed', effect, { next: 'To confirm that, add --yes' });
}

function confirmFormatting(user: PoolUser, { name }: MachinePool, disks: readonly PoolDisk[]): void {
  const named = disks.map(({ description, device }) => `${device} (${description})`);
  confirm(user, `This formats ${named.join(', ')} for the pool ${name} of ${hostname()}`);
}

/** Formats the disks. Until `joinDisks`, the record has them as unfinished. */
async function formatDisks(
  user: PoolUser,
  pool: MachinePool,
  disks: PoolDisk[],
  passphrase: string | undefined,
): Promise<void> {
  await savePool({ ...pool, unfinished: disks });
  for (const disk of disks) {
    user.terminal.err(`formatting ${disk.device}\n`);
    await formatDisk(disk, passphrase).catch((thrown: Error) => {
      throw new PhotonError('process_failed', `could not format ${disk.device}: ${thrown.message}`, {
        next: 'Fix that, and run the same command again',
      });
    });
  }
}

async function joinDisks(pool: MachinePool, disks: readonly PoolDisk[]): Promise<MachinePool> {
  const joined = { ...pool, disks: [...pool.disks, ...disks], unfinished: [] };
  await savePool(joined);
  return joined;
}

async function mountWhole(user: PoolUser, pool: MachinePool): Promise<void> {
  requireAllDisks(pool);
  if (pool.isEncrypted) await unlockDisks(user, pool);
  await mountUnion(pool);
  const count = pool.disks.length === 1 ? '1 disk' : `${pool.disks.length} disks`;
  user.terminal.out(`pool ${pool.name} is mounted at ${unionPathOf(pool.name)}, with ${count}\n`);
}

/** Unlocks all disks. Those that the TPM refuses are enrolled again, so that the next boot needs no passphrase. */
async function unlockDisks(user: PoolUser, pool: MachinePool): Promise<void> {
  await writeDiskUnits(pool);
  const locked: PoolDisk[] = [];
  for (const disk of pool.disks) if (!(await succeeds(systemctl('start', unlockUnitOf(disk))))) locked.push(disk);
  if (locked.length === 0) return;

  // Its mapping can't be replaced while a file on it is open.
  if (locked.some((disk) => existsSync(mappingPathOf(disk))))
    throw new PhotonError('process_failed', `a disk of the pool ${pool.name} was lost while it was in use`, {
      next: 'Stop the apps that use the pool, or reboot the machine. The pool is then mounted',
    });

  user.terminal.err(
    `The TPM does not unlock the pool ${pool.name}, as after a change of the firmware or of Secure Boot.\n`,
  );
  const passphrase = await readPassphrase(user, locked);
  for (const disk of locked) {
    try {
      await requireTpm();
      await enrollTpm(disk, passphrase);
      await systemctl('start', unlockUnitOf(disk));
      user.terminal.out(`the TPM unlocks the disk ${disk.uuid} again\n`);
    } catch (thrown) {
      await unlockByPassphrase(disk, passphrase);
      user.terminal.err(
        `warning: could not enroll the disk ${disk.uuid}: ${visible((thrown as Error).message)}. After the next boot, run again: ${commandLine('mountPool', { name: pool.name })}\n`,
      );
    }
  }
}

async function readPassphrase(user: PoolUser, disks: readonly PoolDisk[]): Promise<string> {
  const passphrase = await user.askPassphrase();
  for (const disk of disks) await checkPassphrase(disk, passphrase);
  return passphrase;
}

/** Returns 160 random bits, in groups that a user can type. */
function newPassphrase(): string {
  return randomBytes(20)
    .toString('hex')
    .replaceAll(/.{5}(?!$)/g, '$&-');
}
