// The files of a machine of the control plane: the CA, the program etcd, and its settings and certificates.
// Guarantees: a member's key is created on its machine. Root writes no file inside a directory of a unit's user.
import { constants, existsSync } from 'node:fs';
import { open, readdir, readFile, rm, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { commandName } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import { etcdPaths, installPaths, unitPrograms } from '#model/install/installation.ts';
import { authorityFiles, loadAuthorities } from '#pki/ca/authority.ts';
import { findPassphraseFile, machineCa, readControllerFile } from '#pki/ca/machine-ca.ts';
import { storeUser } from '#plan/access/access-roles.ts';
import { type ControllerFile, etcdSettings, passphraseFile, planMember } from '#plan/install/control-plane.ts';
import { findProgram, runProgram } from '#platform/system/exec.ts';
import { diskFiles, makeDirectory } from '#platform/system/files.ts';
import { readUnitState } from '#platform/system/systemd.ts';
import { readMachine } from '#install/machine/facts.ts';
import { createUsers, changeMachine, requireRelease } from '#install/machine/machine.ts';
import { type Administrator, asAdministrator } from '#install/store/admin.ts';
import type { StoreCa } from '#install/store/certificates.ts';
import { writeMemberFiles } from '#install/store/members.ts';
import { dataIn, setAside } from '#install/store/data-directories.ts';
import type { InstallContext } from '#install/context.ts';

export const etcd = unitPrograms['photoncloud-etcd'];
export const controller = unitPrograms['photoncloud-controller'];

/** What all machines of the control plane have in common. */
export interface Shared {
  /** By the id of a CA: its files by their names. */
  generations: Record<string, Record<string, string>>;
  /** The other files of the CA directory, by their names. */
  others: Record<string, { text: string; changedMs: number }>;
  passphrase?: string | undefined;
  /** Absent if this machine has no controller yet. */
  controller?: ControllerFile | undefined;
}

/**
 * Reads what all controllers' machines share: the files of the CA, its passphrase, and the controller's configuration.
 */
export async function readShared(): Promise<Shared> {
  const { passphrase } = await machineCa();
  const generations: Shared['generations'] = {};
  for (const { issuing } of await loadAuthorities(installPaths.ca, passphrase)) {
    const read = async (name: string) =>
      [name, await readFile(join(installPaths.ca, issuing.caId, name), 'utf8')] as const;
    generations[issuing.caId] = Object.fromEntries(await Promise.all(Object.values(authorityFiles).map(read)));
  }
  const others: Shared['others'] = {};
  for (const entry of await readdir(installPaths.ca, { withFileTypes: true })) {
    if (!entry.isFile() || entry.name.endsWith('.tmp')) continue;
    // The controller owns this directory.
    const file = await open(join(installPaths.ca, entry.name), constants.O_NOFOLLOW);
    try {
      others[entry.name] = { text: await file.readFile('utf8'), changedMs: (await file.stat()).mtimeMs };
    } finally {
      await file.close();
    }
  }
  return { generations, others, passphrase, controller: await readControllerFile() };
}

/** Has keys on their way into the CA directory. */
export const incomingKeys = join(installPaths.settings, 'ca.new');

/** Returns the entries of the CA directory. */
export const namesIn = ({ generations, others }: Shared): string[] => [
  ...Object.keys(generations),
  ...Object.keys(others),
];
export const isPlainName = (name: string): boolean => /^\w[\w.-]*$/.test(name);

/**
 * Writes the other members' CA files to this machine: the CA generations and the passphrase that it lacks, and each
 * other file that differs. They are staged in `incomingKeys`, and get the controller's user as their owner.
 */
export async function writeCa({ generations, others, passphrase }: Shared): Promise<void> {
  await rm(incomingKeys, { recursive: true, force: true });
  for (const [id, files] of Object.entries(generations))
    if (isPlainName(id) && !existsSync(join(installPaths.ca, id)))
      for (const name of Object.values(authorityFiles))
        await diskFiles.write(join(incomingKeys, id, name), files[name] ?? '', 0o600);
  if (passphrase !== undefined && (await findPassphraseFile()) === undefined) {
    await diskFiles.write(passphraseFile, passphrase, 0o600);
    await runProgram('chown', [`${controller.user}:`, passphraseFile]);
  }
  for (const [name, { text }] of Object.entries(others))
    if (isPlainName(name) && (await diskFiles.read(join(installPaths.ca, name))) !== text)
      await diskFiles.write(join(incomingKeys, name), text, 0o600);
  for (const name of await diskFiles.list(incomingKeys)) {
    await runProgram('chown', ['-R', `${controller.user}:`, join(incomingKeys, name)]);
    // If the CA directory is a mount point, `mv` copies. Readers skip names that end in `.tmp`.
    const copy = join(installPaths.ca, `${name}.tmp`);
    await diskFiles.remove(copy);
    await runProgram('mv', ['-T', join(incomingKeys, name), copy]);
    await runProgram('sync', ['--file-system', installPaths.ca]);
    await diskFiles.rename(copy, join(installPaths.ca, name));
  }
  await rm(incomingKeys, { recursive: true, force: true });
}

/** Runs `act` with full access to the store, by a certificate that this machine's CA signs. */
export async function withStore<T>(
  context: InstallContext,
  act: (administrator: Required<Administrator>) => Promise<T>,
): Promise<T> {
  return asAdministrator(context, await machineCa(), ({ access, admin, ...rest }) => {
    if (access && admin) return act({ ...rest, access, admin });
    throw new PhotonError('store_unreachable', "the store does not respond, or refuses this machine's CA", {
      where: context.endpoints.join(', '),
      next: 'Check that this machine reaches these ports',
    });
  });
}

export async function planOwnMember(): Promise<ReturnType<typeof planMember>> {
  const { isActive, isEnabled } = await readUnitState('etcd');
  return planMember(await readMachine(), isActive || isEnabled);
}

/** Returns the uploaded program, or else the installed one, or else that of an earlier attempt. */
export async function findEtcd(isGiven: boolean): Promise<string | undefined> {
  if (isGiven) return etcdPaths.upload;
  return (
    (await findProgram('etcd', ['/usr/local/bin', '/usr/bin'])) ??
    (existsSync(etcdPaths.program) ? etcdPaths.program : undefined)
  );
}

/**
 * Prepares this machine to run etcd: opens the firewall, creates the users, and installs the program, which the
 * operator has uploaded if `isGiven`. Keeps the data of an earlier member under another name.
 */
export async function prepareMember(isGiven: boolean): Promise<void> {
  const release = await requireRelease();
  for (const change of (await planOwnMember()).changes) await changeMachine(change, release);
  makeDirectory(installPaths.ca);
  await createUsers();
  const program = (await findEtcd(isGiven)) ?? etcdPaths.program;
  if (program !== etcdPaths.program) {
    await rm(etcdPaths.program, { force: true });
    // A link follows the updates of its package.
    await (isGiven ? diskFiles.rename(program, etcdPaths.program) : symlink(program, etcdPaths.program));
  }
  if ((await dataIn(etcdPaths.data)).length > 0) await setAside(etcdPaths.data, 'old');
}

export async function idsOf(user: string): Promise<{ uid: number; gid: number }> {
  const [, , uid, gid] = (await runProgram('getent', ['passwd', user])).split(':');
  return { uid: Number(uid), gid: Number(gid) };
}

export async function writeCertificates(ip: string, storeCa: StoreCa): Promise<void> {
  await writeMemberFiles(etcdPaths.tls, ip, storeCa, (await idsOf(etcd.user)).gid);
}

export const settingsOf = (
  { clusterId }: InstallContext,
  ip: string,
  members: readonly string[],
): Record<string, string> => etcdSettings(ip, members, storeUser(clusterId, { kind: 'etcd' }));

export const headOf = (program: string): string =>
  `# Created by ${commandName('addControlPlane').text}. After a change: systemctl restart ${program}\n`;

/** Writes etcd's settings. From then on, this machine starts etcd and not the embedded store. */
export function writeEtcdSettings(settings: Record<string, string>): Promise<void> {
  const lines = Object.entries(settings).map(([name, value]) => `${name}=${value}\n`);
  return diskFiles.write(etcd.settings, headOf('photoncloud-etcd') + lines.join(''), 0o644);
}
