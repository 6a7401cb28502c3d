// cluster backup and cluster recovery-key. Both need the CA directory: they use the given one, or that of a controller,
// as root.
// Guarantees: the recovery key is only printed. Controllers get what `BackupKeys` has, as input.
import { embed } from '#model/core/embed.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Node } from '#model/core/generated.ts';
import { installPaths } from '#model/install/installation.ts';
import { readValid } from '#ops/store/change.ts';
import { readRecords } from '#ops/store/read.ts';
import { MasterKeyFiles } from '#pki/ca/master-keys.ts';
import { backupKeysText } from '#pki/ca/recovery-file.ts';
import { backupName } from '#plan/install/recovery/cluster-backups.ts';
import { isOwnAddress } from '#platform/net/host-subnets.ts';
import { sendClusterBackup } from '#store/secrets/cluster-backups.ts';
import { Vault } from '#store/secrets/vault.ts';
import { verifiedNodes, openNodeShell } from '#install/ssh/destinations.ts';
import { asAdministrator } from '#install/store/admin.ts';
import type { CaSource } from '#pki/ca/machine-ca.ts';
import { writeWhole } from '#install/store/export-format.ts';
import { quote, type RootShell } from '#install/ssh/shell.ts';
import { createRecoveryKey, saveBackupKeys } from './backup-file.ts';
import type { InstallContext } from '#install/context.ts';
import { noAccess, writeBackup } from './write.ts';

export interface CaPlace {
  /** Absent: on the machines of the controllers. */
  ca: CaSource | undefined;
  sshUser?: string;
  env: NodeJS.ProcessEnv;
}

/**
 * Writes a backup of the cluster to a file: here if `place` has a CA directory, or else through a controller's machine.
 * With `target`, it also uploads the file, and returns the command that reads it there without the cluster.
 */
export async function backUp(
  context: InstallContext,
  asked: { file: string | undefined; target: string | undefined },
  place: CaPlace,
): Promise<{ file: string; target?: string | undefined; read_command?: string }> {
  const { file = backupName(context.clusterId, context.clock.now()), target } = asked;
  const command = await (place.ca
    ? writeAndSend(context, file, place.ca, target)
    : fetchBackup(context, file, place, target));
  return { file, ...(command !== undefined && { target, read_command: command }) };
}

/** Writes the backup. With a target, also sends it, and returns the command that reads the file there. */
async function writeAndSend(
  context: InstallContext,
  file: string,
  ca: CaSource,
  target?: string,
): Promise<string | undefined> {
  return asAdministrator(context, ca, async ({ admin }) => {
    if (!admin) throw noAccess(context.endpoints);
    if (target !== undefined) await readValid(admin, 'backup-target', [target]);
    await writeBackup(admin, ca, file);
    if (target === undefined) return undefined;
    const files = new MasterKeyFiles(ca.dir, ca.passphrase);
    const vault = new Vault({
      ...admin,
      keys: { find: (id) => files.read(id), current: () => Promise.reject(new Error('it only reads')) },
    });
    return sendClusterBackup({ ...admin, vault, target }, file);
  });
}

/** Returns the nodes with a running controller, that of this machine first. Throws `not_found` if there is none. */
async function controllerNodes(context: InstallContext): Promise<[Node, ...Node[]]> {
  const apis = (await readRecords(context, 'controller')).flatMap(({ api }) => api);
  const nodes: Node[] = [];
  for (const node of await verifiedNodes(context)) {
    if (!apis.some((api) => new URL(api).hostname === node.ip)) continue;
    if (await isOwnAddress(node.ip)) nodes.unshift(node);
    else nodes.push(node);
  }

  const [first, ...others] = nodes;
  if (first) return [first, ...others];
  throw new PhotonError('not_found', 'no node runs a controller', {
    next: `Run the command as root on a machine with the CA directory, with --ca-dir ${installPaths.ca}`,
  });
}

const printBackup = embed(import.meta, './print-backup.sh');

/**
 * Makes a backup of the cluster on a controller's machine over SSH, and writes it to `file`. Returns the command that
 * reads it from its target, if there is one.
 */
async function fetchBackup(
  context: InstallContext,
  file: string,
  { env, sshUser }: CaPlace,
  target?: string,
): Promise<string | undefined> {
  const [node] = await controllerNodes(context);
  const shell = await openNodeShell({ ...context, env }, node, sshUser);
  try {
    context.terminal.err(`reading the store on node/${node.node_id}\n`);
    const store = ['--config', '/dev/null', '--cluster', context.clusterId, '--endpoints', context.endpoints.join()];
    const flags = [...store, '--ca-dir', installPaths.ca, ...(target === undefined ? [] : ['--target', target])];
    const output = await shell.run(['sh', '-ec', printBackup, 'sh', ...flags].map(quote).join(' '));
    // A login script may print lines first.
    await writeWhole(file, [Buffer.from(output.slice(output.lastIndexOf('\n') + 1), 'base64')]);
    return /"read_command": *"([ -~]{1,4096})"/.exec(output)?.[1];
  } finally {
    await shell.close();
  }
}

/**
 * Creates a new recovery key, and saves the keys derived from it in the given CA directory, or else on the machines of
 * all controllers. The recovery key itself is only passed to `show`.
 */
export async function replaceRecoveryKey(
  context: InstallContext,
  { ca, env, sshUser }: CaPlace,
  show: (key: { recovery_key: string; recipient: string }) => void,
): Promise<void> {
  const { keys, recoveryKey } = await createRecoveryKey();
  const shells: RootShell[] = [];
  try {
    if (ca) await saveBackupKeys(ca.dir, keys);
    else
      for (const node of await controllerNodes(context))
        shells.push(await openNodeShell({ ...context, env }, node, sshUser));
    // First, because one controller may get the key although the next one fails.
    show({ recovery_key: recoveryKey, recipient: keys.recipient });
    for (const shell of shells) await shell.run('photoncloud-ctl machine save-backup-keys', backupKeysText(keys));
  } finally {
    await Promise.all(shells.map((shell) => shell.close()));
  }
}
