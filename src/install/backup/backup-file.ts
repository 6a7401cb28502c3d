// The recovery key, and the file of a backup: `age` around gzip and an HMAC of it. Its first line has the keys, the
// others the store.
// Guarantees: nothing of a file is used before all of it is authenticated. No error contains a part of the recovery
// key.
import { createHmac, hkdfSync, timingSafeEqual } from 'node:crypto';
import { stat } from 'node:fs/promises';
import { Readable } from 'node:stream';
import { createGzip, gunzipSync } from 'node:zlib';
import { Decrypter, Encrypter, generateX25519Identity, identityToRecipient } from 'age-encryption';
import { PhotonError } from '#model/core/errors.ts';
import { isUnsupportedFormat, formatError } from '#model/store/format.ts';
import { type BackupKeys, backupKeysText, recoveryFileIn } from '#pki/ca/recovery-file.ts';
import { diskFiles, fileError } from '#platform/system/files.ts';
import { asUser } from '#install/machine/access.ts';
import { writeWhole } from '#install/store/export-format.ts';

export interface BackupHead {
  /** The format version. */
  photoncloud_backup: number;
  cluster_id: string;
  /** From before the store was read. */
  created_at: string;
  /** Of the machine that wrote it. */
  machine_id: string;
  /** The generations of the CA, in PEM. */
  authorities: { root: string; issuing: string; key: string }[];
  /** In PEM. A sealed key is in no backup. */
  master_keys: string[];
  /** `[backup]` of that machine's controller. */
  settings?: object;
  /**
   * The WireGuard mesh. `address`: of that machine, for a new one that restores. `nodes`: the addresses of all, by
   * machine id.
   */
  wireguard?: { range: string; address: string; nodes: Record<string, string> };
}

export interface OpenedBackup {
  head: BackupHead;
  /** As `store export` writes it. */
  store: Buffer;
  keys: BackupKeys;
}

const macBytes = 32;
const macWith = ({ macKey }: BackupKeys): ReturnType<typeof createHmac> =>
  createHmac('sha256', Buffer.from(macKey, 'hex'));

async function keysOf(recoveryKey: string): Promise<BackupKeys> {
  const macKey = Buffer.from(hkdfSync('sha256', recoveryKey, '', 'photoncloud backup', macBytes)).toString('hex');
  return { recipient: await identityToRecipient(recoveryKey), macKey };
}

/** Creates a recovery key, and what controllers keep of it. */
export async function createRecoveryKey(): Promise<{ recoveryKey: string; keys: BackupKeys }> {
  const recoveryKey = await generateX25519Identity();
  return { recoveryKey, keys: await keysOf(recoveryKey) };
}

/** Finds the recovery key in a text, such as a file of `age-keygen`. Throws `invalid_argument` with the advice `next`. */
export async function readRecoveryKey(text: string, next: string): Promise<{ recoveryKey: string; keys: BackupKeys }> {
  const recoveryKey = /AGE-SECRET-KEY-1[0-9A-Z]+/.exec(text.toUpperCase())?.[0] ?? '';
  const keys = await keysOf(recoveryKey).catch(() => {
    throw new PhotonError('invalid_argument', 'the recovery key is missing or mistyped', {
      expected: 'AGE-SECRET-KEY-1…, as install has printed it',
      next,
    });
  });
  return { recoveryKey, keys };
}

/** Saves the keys in the CA directory. Root writes as its owner, who could have put a link there. */
export async function saveBackupKeys(caDir: string, keys: BackupKeys): Promise<void> {
  const owner = await stat(caDir).catch((thrown: unknown) => {
    throw fileError(caDir, thrown);
  });
  const write = (): Promise<void> => diskFiles.write(recoveryFileIn(caDir), backupKeysText(keys), 0o600);
  await (process.getuid?.() === 0 ? asUser(owner, write) : write());
}

export const recoveryKeyText = (recoveryKey: string): string => `
The recovery key, shown only this once. Keep it outside of the cluster: no backup can be restored without it.

  ${recoveryKey}

`;

/** Writes the file completely or not at all. No plaintext reaches the disk. */
export async function writeBackupFile(
  path: string,
  keys: BackupKeys,
  head: BackupHead,
  store: AsyncIterable<string>,
): Promise<void> {
  async function* lines(): AsyncGenerator<string> {
    yield `${JSON.stringify(head)}\n`;
    yield* store;
  }
  async function* authenticated(): AsyncGenerator<Buffer> {
    const mac = macWith(keys);
    for await (const chunk of Readable.from(lines()).compose(createGzip())) {
      mac.update(chunk as Buffer);
      yield chunk as Buffer;
    }
    yield mac.digest();
  }
  const encrypter = new Encrypter();
  encrypter.addRecipient(keys.recipient);
  await writeWhole(path, await encrypter.encrypt(ReadableStream.from(authenticated())));
}

/**
 * Decrypts a backup. `keyText` contains the recovery key, as does a file of `age-keygen`. Throws `invalid_argument`.
 */
export async function openBackupFile(encrypted: Buffer, where: string, keyText: string): Promise<OpenedBackup> {
  const { keys, recoveryKey } = await readRecoveryKey(
    keyText,
    'Give it with --recovery-key-file FILE, or on standard input after any keys of the target',
  );
  const refused = (why: string, next: string): PhotonError => new PhotonError('invalid_argument', why, { where, next });
  const decrypter = new Decrypter();
  decrypter.addIdentity(recoveryKey);
  const plain = await decrypter.decrypt(encrypted).catch((thrown: unknown) => {
    throw String(thrown).includes('no identity matched')
      ? refused(
          'this recovery key does not decrypt the file',
          'Use the key that the cluster had at the time of the backup',
        )
      : refused('the file was changed, is incomplete, or is no backup', 'Use another copy');
  });
  const packed = plain.subarray(0, -macBytes);
  const mac = plain.subarray(-macBytes);
  if (mac.length < macBytes || !timingSafeEqual(mac, macWith(keys).update(packed).digest()))
    throw refused(
      'the file is forged: no controller of this cluster has written it',
      'Use another copy, and check where this one is from',
    );
  const text = gunzipSync(packed);
  const end = text.indexOf('\n');
  const head = JSON.parse(text.toString('utf8', 0, end)) as BackupHead;
  if (isUnsupportedFormat(head.photoncloud_backup))
    throw formatError('invalid_argument', 'the backup', head.photoncloud_backup, where);
  return { head, store: text.subarray(end + 1), keys };
}
