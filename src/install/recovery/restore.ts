// install --restore: creates the CA and the store of this machine from a backup.
// Guarantees: no node reaches the store before it is complete and marked as restored, which freezes the cluster.
// Deletes no store.
import { existsSync, statSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { commandLine } from '#model/core/advice.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { Node } from '#model/core/generated.ts';
import { installPaths, installPorts } from '#model/install/installation.ts';
import { timestamp } from '#model/core/time.ts';
import type { NewBackupTarget } from '#ops/backups/targets.ts';
import { changeRecord } from '#ops/store/change.ts';
import { readRestore } from '#ops/install/restore.ts';
import { generationOf, saveAuthorities } from '#pki/ca/authority.ts';
import { MasterKeyFiles, readMasterKey } from '#pki/ca/master-keys.ts';
import { recoveryFileIn } from '#pki/ca/recovery-file.ts';
import { readPrivateKey } from '#pki/x509/keys.ts';
import { foldersAfterRestore } from '#plan/backups/repository.ts';
import { parseTargetKeys, storageOf } from '#plan/backups/targets.ts';
import { lostNodeId, nodeToTakeOver, type Restore, restoreRisks, takenOver } from '#plan/install/recovery/restore.ts';
import { storeFilesDir } from '#plan/store/store-tls.ts';
import { isOwnAddress } from '#platform/net/host-subnets.ts';
import { diskFiles, fileError } from '#platform/system/files.ts';
import { readMachineId } from '#platform/system/machine-id.ts';
import { removeUnit } from '#platform/system/release.ts';
import { systemctl } from '#platform/system/systemd.ts';
import { visible } from '#platform/terminal.ts';
import { Credentials } from '#store/access/credentials.ts';
import { readClusterBackups } from '#store/secrets/cluster-backups.ts';
import { type BackupHead, type OpenedBackup, openBackupFile, saveBackupKeys } from '#install/backup/backup-file.ts';
import { asAdministrator, renewOperatorCredentials } from '#install/store/admin.ts';
import { importStore } from '#install/store/export-import.ts';
import { writeMemberFiles } from '#install/store/members.ts';
import { endNewStore, withNewStore } from '#install/store/new-store.ts';
import { adminEnvironment } from '#install/machine/admin.ts';
import type { InstallHost, InstallContext } from '#install/context.ts';
import { enabledPrograms, isAccepted } from '#install/machine/facts.ts';
import { createStore, hasMark } from '#install/store/data-directories.ts';
import { storeMarks } from '#plan/install/files.ts';
import { pointSettings, pointStore } from './reconnect-machine.ts';

const ca = { dir: installPaths.ca, passphrase: undefined };

export interface RestoreOptions {
  /** The file of a backup, or the location of a target. */
  restore?: string;
  recoveryKeyFile?: string;
  region?: string;
  hostKey?: string;
  machinesAreOff?: boolean;
  drill?: boolean;
}

export interface FoundBackup extends OpenedBackup {
  /** The same for each run of one restore, although a target gets newer backups meanwhile. */
  source: string;
  /** Absent for a file. */
  target?: NewBackupTarget;
}

/** What the next run must know of a restore that has not ended. */
export interface Unfinished {
  source: string;
  /** This machine was a node before, and still has its data. */
  hasJoined: boolean;
  /** The records say that the previous machines are lost. */
  isLossRecorded?: true;
  /** The node that this machine has taken over, at its previous address. */
  replaced?: Node | undefined;
}

/** Is in the store's directory, so that it never describes another store. */
const unfinishedFile = join(installPaths.store, 'unfinished-restore.json');

/** Returns the state of an earlier run that has created this machine's store from the same source. */
export async function readUnfinished({ source }: FoundBackup): Promise<Unfinished | undefined> {
  if (hasMark(storeMarks.restoring)) return undefined;
  const found = JSON.parse((await diskFiles.read(unfinishedFile)) ?? '{}') as Unfinished;
  return found.source === source ? found : undefined;
}

/** Saves the state for the next run, or deletes it. */
export function saveUnfinished(state: Unfinished | undefined): Promise<void> {
  return state ? diskFiles.write(unfinishedFile, JSON.stringify(state), 0o600) : diskFiles.remove(unfinishedFile);
}

/**
 * Reads and decrypts the backup that `--restore` names: a file, or the newest one at a backup target that the recovery
 * key opens. Asks for the keys, or takes them from standard input. Returns undefined without the flag. Throws if there
 * is no usable backup.
 */
export async function openBackup(host: InstallHost, options: RestoreOptions): Promise<FoundBackup | undefined> {
  const { drill, hostKey, machinesAreOff, recoveryKeyFile: keyFile, region, restore: location } = options;
  if (location === undefined) {
    if ((machinesAreOff ?? drill ?? keyFile ?? region ?? hostKey) === undefined) return undefined;
    throw new PhotonError(
      'invalid_argument',
      '--machines-are-off, --drill, --recovery-key-file, --region and --host-key need --restore',
    );
  }
  let piped: string | undefined;
  const input = async (): Promise<string> => (piped ??= Buffer.from(await host.stdin()).toString());
  const readKey = async (): Promise<string> =>
    // The argument may be the key itself, so no error repeats it.
    keyFile === undefined
      ? (host.terminal.ask?.('recovery key: ', true) ?? input())
      : String(await readNamed(keyFile, '--recovery-key-file'));
  if (!location.includes('://') && !statSync(location, { throwIfNoEntry: false })?.isDirectory()) {
    const opened = await openBackupFile(await readNamed(location, location), location, await readKey());
    return { ...opened, source: `${opened.head.cluster_id} ${opened.head.created_at}` };
  }
  const place = { location, region, hostKey };
  const newStorage = {
    ...place,
    ...(await host.readTargetKeys(place, async () => (await input()).replaceAll(/^#.*|AGE-SECRET-KEY-1\w+/gim, ''))),
  };
  const storage = storageOf(newStorage);
  const keys = parseTargetKeys(storage.type, newStorage);
  const recoveryKey = await readKey();
  host.terminal.err(`reading the backup of the cluster from ${storage.location}\n`);
  const refusals: PhotonError[] = [];
  const warn = (text: string): void => host.terminal.err(`warning: ${visible(text)}\n`);
  const backups = readClusterBackups(storage, keys, { signal: host.signal, mayRepair: !drill, warn });
  for await (const { file, origin, rivals, target: name } of backups) {
    const opened = await openBackupFile(file, storage.location, recoveryKey).catch(
      (thrown: unknown) => void refusals.push(asPhotonError(thrown)),
    );
    if (!opened) continue;
    const found = { ...opened, source: origin, target: { ...newStorage, name } };
    // A later run of a restore keeps the store of the first one.
    if (rivals.length > 0 && !(await readUnfinished(found)))
      warn(
        `this is the newest backup, but other copies of the cluster have recent ones too: ${rivals.join(', ')}. To restore one of those, read it into a file with restic dump`,
      );
    return found;
  }
  throw (
    refusals[0] ??
    new PhotonError('not_found', 'has no backup of a cluster', {
      where: storage.location,
      next: 'Name the first target that you have added',
    })
  );
}

function readNamed(file: string, name: string): Promise<Buffer> {
  return readFile(file).catch((thrown: unknown) => {
    throw fileError(name, { code: (thrown as NodeJS.ErrnoException).code });
  });
}

interface NewMachine {
  ip: string;
  /** It is a node already, and may run apps. */
  hasJoined: boolean;
  /** The restore of services and volumes may follow. */
  staysFrozen: boolean;
  isDrill: boolean;
  isIngress: boolean;
}

/** Creates this machine's CA and store from a backup. The store has a mark until it is complete. */
export async function restoreCluster(host: InstallHost, backup: FoundBackup, machine: NewMachine): Promise<void> {
  const { head, keys } = backup;
  for (const program of await enabledPrograms()) await systemctl('stop', program);
  // A reboot must not start an incomplete store. `install` creates the unit again.
  await removeUnit('photoncloud-chainfire');
  await saveCa(head);
  // This machine's own key may be newer.
  if (!existsSync(recoveryFileIn(ca.dir))) await saveBackupKeys(ca.dir, keys);
  if (hasMark(storeMarks.restoring)) await endNewStore(installPaths.store, host.signal);
  const flags = {
    config: '/dev/null',
    cluster: head.cluster_id,
    endpoints: `https://127.0.0.1:${installPorts.store}`,
    timeout: '3m',
  };
  const opened = await host.open(flags, {
    env: adminEnvironment,
    terminal: { ...host.terminal, out: () => undefined },
  });
  const context = { ...opened, configFile: installPaths.config };
  try {
    await createStore(storeMarks.restoring, async () => {
      await withNewStore(context, ca, installPaths.store, () => fillStore(context, backup, machine));
      await pointStore(machine.ip);
      await pointSettings(head.cluster_id, machine.ip, true);
    });
  } finally {
    await context.store.close();
  }
}

async function saveCa({ authorities, master_keys: masterKeys }: BackupHead): Promise<void> {
  for (const authority of authorities) {
    const generation = generationOf(authority.root, authority.issuing, readPrivateKey(authority.key));
    if (!existsSync(join(ca.dir, generation.issuing.caId))) await saveAuthorities(ca.dir, generation);
  }
  for (const pem of masterKeys) await new MasterKeyFiles(ca.dir).save(readMasterKey(pem));
}

/** Imports a backup into the new store, marks the cluster as restored, and renews this machine's credentials. */
async function fillStore(
  context: InstallContext,
  { head, source, store }: FoundBackup,
  machine: NewMachine,
): Promise<void> {
  const withAdmin = (act: (admin: InstallContext) => Promise<unknown>): Promise<unknown> =>
    asAdministrator(context, ca, ({ admin }) => {
      if (!admin)
        throw new PhotonError('store_unreachable', 'the new store does not respond', { next: 'Run the command again' });
      return act(admin);
    });
  const file = join(installPaths.store, 'export.jsonl');
  await writeFile(file, store, { mode: 0o600 });
  await withAdmin(async (admin) => {
    await importStore(admin, file, false);
    const replaced = await markRestored(admin, head, machine);
    await saveUnfinished({ source, hasJoined: machine.hasJoined, replaced });
    const logins = await new Credentials(admin).endRestored(admin.operator);
    if (logins.length > 0)
      admin.terminal.err(
        `The users, passwords, tokens and passkeys of the backup are valid, even those that were revoked since. Check: ${commandLine('listUsers')}, ${commandLine('listApiTokens')}, and: ${commandLine('listPasskeys')}\n`,
      );
  });
  await diskFiles.remove(file);
  // Only now the store says which generation of the CA the nodes trust.
  await asAdministrator(context, ca, async (administrator) => {
    await renewOperatorCredentials(context, administrator);
    await writeMemberFiles(join(installPaths.store, storeFilesDir), machine.ip, administrator.storeCa);
  });
}

/**
 * Returns those of these nodes whose agent answers on another machine. A refused connection does not count: a new
 * machine may have the address.
 */
export async function runningAmong(nodes: readonly Node[]): Promise<string[]> {
  const probes = nodes.map(async ({ api_port: port, ip: host, node_id: id }) => {
    if (port === undefined || (await isOwnAddress(host))) return [];
    return (await isAccepted(connect({ host, port, signal: AbortSignal.timeout(5000) })))
      ? [`node/${id} at ${host}`]
      : [];
  });
  return (await Promise.all(probes)).flat();
}

/**
 * Marks the cluster's record as restored, and gives this machine the node that it replaces. The cluster stays frozen
 * unless continuing is safe: no risks, and no previous agent runs. Returns that node's previous record.
 */
async function markRestored(
  admin: InstallContext,
  head: BackupHead,
  { hasJoined, ip, isDrill, isIngress, staysFrozen }: NewMachine,
): Promise<Node | undefined> {
  const clusterState = await readRestore(admin);
  const machineId = await readMachineId();
  const writerId = clusterState.nodes.find((node) => node.machine_id === head.machine_id)?.node_id;
  const replacedNode = nodeToTakeOver(clusterState.nodes, { hostname: hostname(), ip, machineId }, writerId);
  const lostId = lostNodeId(replacedNode, machineId, writerId);
  // `install` then joins as this node.
  if (replacedNode)
    await changeRecord(admin, 'node', [replacedNode.node_id], (node) => takenOver(node, { ip, isIngress, machineId }));
  const restore: Restore = {
    backup_at: head.created_at,
    restored_at: timestamp(admin.clock.now()),
    ...(lostId !== undefined && { node_id: lostId }),
    confirmed: false,
    ...(isDrill && { is_drill: true }),
  };
  restore.confirmed = !hasJoined && !staysFrozen && restoreRisks(clusterState, restore, []).length === 0;
  restore.confirmed &&= (await runningAmong(clusterState.nodes)).length === 0;
  const nonce = admin.random.hex(4);
  await changeRecord(admin, 'cluster', [], (meta) => ({
    ...meta,
    restore: { ...restore, ...foldersAfterRestore(meta, nonce) },
  }));
  return replacedNode;
}
