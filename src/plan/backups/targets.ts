// Parses a user's input for a new backup target. Pure.
// Guarantees: no error repeats a key, or a location that may contain one.
import type { TargetKeys } from '#model/backups/backups.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { BackupStorage } from '#model/core/generated.ts';

export interface NewStorage {
  /** `https://HOST/BUCKET[/PATH]`, `sftp://USER@HOST[:PORT]/PATH`, or a directory of each node. */
  location: string;
  /** Default: that of the target which it replaces at the same location. Empty: none. */
  region?: string | undefined;
  /** A line of `ssh-keyscan`, or of the server's `.pub` file. Default: as for `region`. */
  hostKey?: string | undefined;
  accessKeyId?: string | undefined;
  secretAccessKey?: string | undefined;
  /** Without a passphrase. */
  privateKey?: string | undefined;
}

const invalid = (message: string, next: string): PhotonError => new PhotonError('invalid_argument', message, { next });

const forms: Record<BackupStorage['type'], RegExp> = {
  s3: /^https?:\/\/[^/@?]+\/[^?]+$/,
  sftp: /^sftp:\/\/[^/@:]+@[^/@]+\/./,
  directory: /^\/./,
};

/** Parses the location of a backup target. Throws `invalid_argument`; the schema checks the characters. */
export function locationOf(text: string): Pick<BackupStorage, 'type' | 'location'> {
  const location = text.replace(/^s3:(?=http)/, '').replace(/(?<!\/)\/+$/, '');
  const type = (['s3', 'sftp', 'directory'] as const).find((type) => forms[type].test(location));
  if (!type)
    throw invalid(
      'the location is invalid',
      'Write https://HOST/BUCKET for S3, sftp://USER@HOST/PATH, or an absolute path; without keys or passwords',
    );
  return { type, location };
}

/**
 * Parses the location and options of a backup target. If the location is that of `previous`, the target that it
 * replaces, absent options keep their values. Throws `invalid_argument`.
 */
export function storageOf(storage: NewStorage, previous?: BackupStorage): BackupStorage {
  const { location, type } = locationOf(storage.location);
  const defaults = previous?.location === location ? previous : undefined;
  const { hostKey = defaults?.host_key, region = defaults?.region } = storage;
  if ((region !== undefined && type !== 's3') || (hostKey !== undefined && type !== 'sftp'))
    throw invalid('--region is for S3, and --host-key for SFTP', 'Leave it out');
  const [pinned] = /(?<!\S)(?:ssh-(?:ed25519|rsa)|ecdsa-sha2-nistp\d+) AAAA\S+/.exec(hostKey ?? '') ?? [];
  if (type === 'sftp' && pinned === undefined)
    throw invalid(
      "SFTP needs the server's public key",
      'Add --host-key "ssh-ed25519 AAAA…", from /etc/ssh/ssh_host_ed25519_key.pub on the server',
    );
  return { type, location, ...(region && { region }), ...(pinned !== undefined && { host_key: pinned }) };
}

/** The beginning of a key of OpenSSH whose cipher is `none`. */
const withoutCipher = 'b3BlbnNzaC1rZXktdjEAAAAABG5vbmU';

/** Returns the access keys of a new backup target. Throws `invalid_argument` if they are missing or malformed. */
export function parseTargetKeys(
  type: BackupStorage['type'],
  { accessKeyId = '', privateKey = '', secretAccessKey = '' }: NewStorage,
): TargetKeys {
  if (type === 'directory') return {};
  if (type === 's3') {
    if ([accessKeyId, secretAccessKey].every((key) => /^[!-~]{1,1024}$/.test(key)))
      return { access_key_id: accessKeyId, secret_access_key: secretAccessKey };
    throw invalid('S3 needs an access key id and a secret key', 'Give them as two lines on standard input');
  }
  const key = `${privateKey.replaceAll('\r', '').trim()}\n`;
  if (!/^-----BEGIN [A-Z ]*PRIVATE KEY-----\n/.test(key) || key.length > 16_384)
    throw invalid('SFTP needs a private key', 'Give its file as standard input');
  if (key.includes('ENCRYPTED') || (key.includes('BEGIN OPENSSH') && !key.includes(withoutCipher)))
    throw invalid(
      'the private key has a passphrase, which no controller can enter',
      "Create a key for backups: ssh-keygen -t ed25519 -N ''",
    );
  return { private_key: key };
}
