// cluster backup and cluster recovery-key. Both need the CA directory: they use the given one, or that of a controller, as root.
// Guarantees: the recovery key is only printed. Controllers get what `BackupKeys` has, as input.
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import type { Controller, Node } from '#model/core/generated.ts';
import { installPaths, unitPrograms } from '#model/install/installation.ts';
import { timestamp } from '#model/core/time.ts';
import { readValid } from '#ops/store/change.ts';
import { entryOf, listKind } from '#ops/store/read.ts';
import { loadAuthorities } from '#pki/ca/authority.ts';
import { MasterKeyFiles, writeMasterKey } from '#pki/ca/master-keys.ts';
import { backupKeysText, readBackupKeys } from '#pki/ca/recovery-file.ts';
import { writePrivateKey } from '#pki/x509/keys.ts';
import { backupName } from '#plan/install/recovery/backups.ts';
import { isSealed, keysInUse, neededKeys } from '#plan/secrets/master-keys.ts';
import { readTable } from '#platform/config.ts';
import { isOwnAddress } from '#platform/net/host-subnets.ts';
import { readMachineId } from '#platform/system/machine-id.ts';
import { Summing } from '#store/etcd/copy.ts';
import { sendClusterBackup } from '#store/secrets/cluster-backups.ts';
import { Vault } from '#store/secrets/vault.ts';
import { readMasterKeys } from '#store/secrets/rotation.ts';
import { verifiedNodes } from '#install/control-plane/machines.ts';
import { asAdministrator } from '#install/store/admin.ts';
import type { CaSource } from '#install/store/certificates.ts';
import { exportLines, writeWhole } from '#install/store/export-format.ts';
import { readStore } from '#install/store/export-import.ts';
import type { DirectContext } from '#cli/core/context.ts';
import { openNodeShell } from '#install/ssh/destinations.ts';
import { quote, type RootShell } from '#install/ssh/shell.ts';
import type { Environment } from '#cli/core/options.ts';
import { printResult } from '#cli/output/result.ts';
import { type BackupHead, createRecoveryKey, recoveryKeyText, saveBackupKeys, writeBackupFile } from './backup-file.ts';
import { networkInterfaces } from 'node:os';
import { isInRange, wireguardRangeOf } from '#model/network/wireguard.ts';
import { recordsOf } from '#plan/core/entries.ts';
import { firstAddressOf } from '#plan/network/wireguard/addresses.ts';

export interface CaPlace {
  /** Absent: on the machines of the controllers. */
  ca: CaSource | undefined;
  sshUser?: string;
  env: Environment;
}

export async function backUp(
  context: DirectContext,
  asked: { file: string | undefined; target: string | undefined },
  place: CaPlace,
): Promise<number> {
  const { file = backupName(context.clusterId, context.clock.now()), target } = asked;
  const command = await (place.ca ? writeBackup(context, file, place.ca, target) : fetchBackup(context, file, place, target));
  printResult(context, { file, ...(command !== undefined && { target, read_command: command }) }, () => {
    context.terminal.out(`wrote ${file}: the store and the keys, encrypted for the recovery key
`);
    if (command !== undefined)
      context.terminal.out(`saved it in the target ${target}. To read it without the cluster: ${command} >${file}
`);
  });
  return exitCodes.done;
}

async function placeOfWriter(admin: DirectContext): Promise<BackupHead['wireguard']> {
  const [meta] = recordsOf(await listKind(admin, 'cluster'), 'cluster');
  const range = wireguardRangeOf(meta);
  if (range === undefined) return undefined;
  const own = Object.values(networkInterfaces()).flatMap((all) => all ?? []);
  const nodes = recordsOf(await listKind(admin, 'node'), 'node').flatMap(({ ip, machine_id: id }) => (id ? [[id, ip] as const] : []));
  const address = own.find((one) => isInRange(range, one.address))?.address ?? firstAddressOf(range);
  return { range, address, nodes: Object.fromEntries(nodes) };
}

/** With a target, returns the command that reads the file there. */
async function writeBackup(context: DirectContext, file: string, ca: CaSource, target?: string): Promise<string | undefined> {
  const generations = await loadAuthorities(ca.dir, ca.passphrase);
  const keys = await readBackupKeys(ca.dir);
  if (!keys)
    throw new PhotonError('not_found', 'this cluster has no recovery key', { next: 'Create one: photoncloud-ctl cluster recovery-key' });
  // A controller that was installed by hand has its settings elsewhere.
  const settings = await readTable(unitPrograms['photoncloud-controller'].settings).then(
    (table) => table['backup'] as object | undefined,
    () => undefined,
  );
  const head: Omit<BackupHead, 'photoncloud_backup' | 'master_keys'> = {
    cluster_id: context.clusterId,
    created_at: timestamp(context.clock.now()),
    machine_id: await readMachineId(),
    authorities: generations.map(({ issuing, root }) => ({
      root: root.certPem,
      issuing: issuing.certPem,
      key: writePrivateKey(issuing.key),
    })),
    ...(settings && { settings }),
  };
  return asAdministrator(context, ca, async ({ admin }) => {
    if (!admin)
      throw new PhotonError('store_unreachable', 'the store does not answer, or accepts no certificate of this CA', {
        where: context.endpoints.join(', '),
        next: 'Run photoncloud-ctl doctor store',
      });
    if (target !== undefined) await readValid(admin, 'backup-target', [target]);
    const wireguard = await placeOfWriter(admin);
    await readStore(admin.connection, async (facts, items) => {
      const whole = {
        photoncloud_backup: facts.photoncloud_export,
        ...head,
        ...(wireguard && { wireguard }),
        master_keys: await masterKeysAt(admin, ca, facts.revision),
      };
      return writeBackupFile(file, keys, whole, exportLines(facts, items, new Summing()));
    });
    if (target === undefined) return undefined;
    const files = new MasterKeyFiles(ca.dir, ca.passphrase);
    const vault = new Vault({
      ...admin,
      keys: { find: (id) => files.read(id), current: () => Promise.reject(new Error('it only reads')) },
    });
    return sendClusterBackup({ ...admin, vault, target }, file);
  });
}

/** Throws `not_found` if they would not decrypt the secrets of that revision. */
async function masterKeysAt(admin: DirectContext, { dir, passphrase }: CaSource, revision: number): Promise<string[]> {
  const files = new MasterKeyFiles(dir, passphrase);
  const [record, ids] = [(await readMasterKeys(admin, revision))?.record, await files.ids()];
  const missing = record && keysInUse(record).find((id) => !isSealed(record, id) && !ids.includes(id));
  if (missing !== undefined)
    throw new PhotonError('not_found', `lacks the master key ${missing}`, { where: dir, next: 'See: photoncloud-ctl status' });
  const needed = record ? neededKeys(record).filter((id) => ids.includes(id)) : ids;
  return Promise.all(needed.map(async (id) => writeMasterKey(await files.read(id))));
}

/** The nodes with a running controller, that of this machine first. Throws `not_found` if there is none. */
async function controllerNodes(context: DirectContext): Promise<[Node, ...Node[]]> {
  const apis = (await listKind(context, 'controller')).flatMap((found) => (entryOf(found)?.record as Controller | undefined)?.api ?? []);
  const nodes: Node[] = [];
  for (const node of await verifiedNodes(context))
    if (apis.some((api) => new URL(api).hostname === node.ip)) nodes[(await isOwnAddress(node.ip)) ? 'unshift' : 'push'](node);
  const [first, ...others] = nodes;
  if (first) return [first, ...others];
  throw new PhotonError('not_found', 'no node runs a controller', {
    next: `Run the command as root on a machine with the CA directory, with --ca-dir ${installPaths.ca}`,
  });
}

async function fetchBackup(context: DirectContext, file: string, { env, sshUser }: CaPlace, target?: string): Promise<string | undefined> {
  const [node] = await controllerNodes(context);
  const shell = await openNodeShell({ ...context, env }, node, sshUser);
  try {
    context.terminal.err(`reading the store on node/${node.node_id}\n`);
    const flags = [
      '--config',
      '/dev/null',
      '--cluster',
      context.clusterId,
      '--endpoints',
      context.endpoints.join(),
      '--ca-dir',
      installPaths.ca,
      ...(target === undefined ? [] : ['--target', target]),
    ];
    const output = await shell.run(`set -e; dir=$(mktemp -d); trap 'rm -r "$dir"' EXIT
      photoncloud-ctl cluster backup "$dir/backup" ${flags.map(quote).join(' ')} -o json; echo; base64 -w0 "$dir/backup"`);
    // A login script may print lines first.
    await writeWhole(file, [Buffer.from(output.slice(output.lastIndexOf('\n') + 1), 'base64')]);
    return /"read_command": *"([ -~]+)"/.exec(output)?.[1];
  } finally {
    await shell.close();
  }
}

export async function replaceRecoveryKey(context: DirectContext, { ca, env, sshUser }: CaPlace): Promise<number> {
  const { keys, recoveryKey } = await createRecoveryKey();
  const shells: RootShell[] = [];
  try {
    if (ca) await saveBackupKeys(ca.dir, keys);
    else for (const node of await controllerNodes(context)) shells.push(await openNodeShell({ ...context, env }, node, sshUser));
    // First, because one controller may get the key although the next one fails.
    printResult(context, { recovery_key: recoveryKey, recipient: keys.recipient }, () =>
      context.terminal.out(recoveryKeyText(recoveryKey)),
    );
    for (const shell of shells) await shell.run('photoncloud-ctl machine save-backup-keys', backupKeysText(keys));
  } finally {
    await Promise.all(shells.map((shell) => shell.close()));
  }
  context.terminal.err('The controllers write a backup for this key within five minutes. Earlier backups need the previous key.\n');
  return exitCodes.done;
}
