// Gives the user behind `sudo` a certificate and a configuration.
// Guarantees: root reads and writes that user's files only with the user's own permissions, as any of them may be a
// link.
import { X509Certificate } from 'node:crypto';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { unlessThrown } from '#model/core/unless-thrown.ts';
import { installPaths } from '#model/install/installation.ts';
import { findPassphraseFile } from '#pki/ca/machine-ca.ts';
import { validityOfCertificate } from '#pki/x509/certificate.ts';
import { certificateNameOf } from '#plan/access/users.ts';
import { certificateState } from '#plan/certificates/lifetime.ts';
import { diskFiles } from '#platform/system/files.ts';
import { type Credentials, readConfigFile, saveCredentials } from '#install/store/client-config.ts';
import { runAsAdmin } from './admin.ts';
import type { InstallHost } from '#install/context.ts';
import { tryTool } from './facts.ts';

/** The files of a user are broken, or their disk is full. No retry helps until the user has fixed that. */
export class UserFilesUnusable extends PhotonError {}

export interface SudoUser {
  name: string;
  uid: number;
  gid: number;
  /** Of its configuration. */
  dir: string;
}

/** Returns the user behind `sudo`; undefined if root itself runs the command. */
export async function findSudoUser({ SUDO_USER: name }: NodeJS.ProcessEnv): Promise<SudoUser | undefined> {
  return name === undefined ? undefined : findUser(name);
}

/** Looks up a user of this machine by name or uid; undefined for root, and for an unknown user. */
async function findUser(nameOrUid: string): Promise<SudoUser | undefined> {
  const entry = (await tryTool('getent', 'passwd', '--', nameOrUid)) ?? '';
  const [name = '', , uid = '0', gid, , home = ''] = entry.split(':');
  return uid === '0' ? undefined : { name, uid: Number(uid), gid: Number(gid), dir: join(home, '.config/photoncloud') };
}

/** Runs `act` as another user. No other work may run meanwhile: the ids belong to the whole process. */
export async function asUser<T>({ gid, uid }: Pick<SudoUser, 'gid' | 'uid'>, act: () => Promise<T>): Promise<T> {
  const groups = process.getgroups?.() ?? [];
  process.setgroups?.([]);
  process.setegid?.(gid);
  process.seteuid?.(uid);
  try {
    return await act();
  } finally {
    process.seteuid?.(0);
    process.setegid?.(0);
    process.setgroups?.(groups);
  }
}

/** Reads a file of a user's configuration; undefined if it is missing or unusable. */
function readFileOf(user: SudoUser, name: string): Promise<string | undefined> {
  return asUser(user, () => readConfigFile(join(user.dir, name))).catch(() => undefined);
}

/** Checks whether the user has a certificate from the CA of this machine's cluster that needs no renewal. */
export async function hasAccess(user: SudoUser, clusterId: string): Promise<boolean> {
  const roots = await diskFiles.read(join(installPaths.settings, `${clusterId}-ca.crt`));
  if (roots === undefined || (await readFileOf(user, `${clusterId}-ca.crt`)) !== roots) return false;
  if ((await readFileOf(user, 'config.toml')) === undefined) return false;

  const certPem = (await readFileOf(user, `${clusterId}.crt`)) ?? '';
  const validity = unlessThrown(() => validityOfCertificate(new X509Certificate(certPem)));
  const noJitter = 0;
  return validity !== undefined && certificateState(validity, noJitter, Date.now()) === 'good';
}

/**
 * Returns the users who still have a configuration, and the certificate that `giveAccess` has issued last. Root's own
 * copy decides, so that no user can get the renewal of another certificate.
 */
export async function findLocalUsers(clusterId: string): Promise<{ user: SudoUser; certPem: string }[]> {
  const found: { user: SudoUser; certPem: string }[] = [];
  for (const file of await diskFiles.list(installPaths.localUsers)) {
    const user = await findUser(basename(file, '.crt'));
    const certPem = await diskFiles.read(join(installPaths.localUsers, file));
    if (!user || certPem === undefined || (await readFileOf(user, 'config.toml')) === undefined) continue;
    if ((await readFileOf(user, `${clusterId}.crt`)) === certPem) found.push({ user, certPem });
  }
  return found;
}

/** Runs `store credentials` with this machine's CA. Without flags, that renews the certificate of root. */
export async function issueCredentials(host: InstallHost, flags: readonly string[] = []): Promise<void> {
  const passphraseFile = await findPassphraseFile();
  const passphraseFlags = passphraseFile === undefined ? [] : ['--passphrase-file', passphraseFile];
  await runAsAdmin(host, ['store', 'credentials', ...flags, ...passphraseFlags]);
}

/**
 * Issues store credentials for the user behind `sudo`, and saves them in that user's configuration directory. Returns
 * the configuration file, which is beside config.toml if that names another cluster. Throws `UserFilesUnusable`.
 */
export async function giveAccess(
  host: InstallHost,
  user: SudoUser,
  cluster: { clusterId: string; endpoints: string[] },
): Promise<string> {
  const out = await mkdtemp('/run/photoncloud-access-');
  try {
    await issueCredentials(host, ['--name', certificateNameOf(user.name), '--out', out]);
    const read = (end: string): Promise<string> => readFile(join(out, cluster.clusterId + end), 'utf8');
    const issued = { ca: await read('-ca.crt'), cert: await read('.crt'), key: await read('.key') };
    const configFile = await saveAsUser(user, { ...cluster, issued, caFile: undefined });
    await diskFiles.write(join(installPaths.localUsers, `${user.uid}.crt`), issued.cert, 0o600);
    return configFile;
  } finally {
    await rm(out, { recursive: true, force: true });
  }
}

async function saveAsUser(user: SudoUser, credentials: Credentials): Promise<string> {
  const configFile = join(user.dir, 'config.toml');
  try {
    return await asUser(user, () => saveCredentials(configFile, credentials));
  } catch (thrown) {
    const { advice, code, expected, message, where = configFile } = asPhotonError(thrown);
    // The further lines of an error of TOML quote the file.
    const [firstLine = ''] = message.split('\n');
    throw new UserFilesUnusable(code === 'internal' ? 'invalid_config' : code, firstLine, {
      where,
      expected,
      next: advice,
    });
  }
}
