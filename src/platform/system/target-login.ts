// The parts of commands with which restic and rclone log in at a target of backups.
// Guarantees: the private key is in no argument and no file.
import type { TargetKeys } from '#model/backups/backups.ts';
import { Redactor } from '#plan/secrets/redactor.ts';

const keyVariable = 'PHOTONCLOUD_SSH_KEY';

/** The command after it ends with its parent. */
export const dependent = ['setpriv', '--pdeathsig=KILL'];

/** The command after it has an ssh-agent with the target's private key. */
export const withSshKey = [
  // From OpenSSH 10.1, the socket is in the home directory, which the controller lacks, unless -T is given. Earlier
  // versions refuse -T.
  'exec ssh-agent $(ssh-agent -T true >/dev/null 2>&1 && echo -T) "$@"',
  `printenv ${keyVariable} | ssh-add -q - && unset ${keyVariable} && exec "$@"`,
].flatMap((script) => ['sh', '-c', script, 'sh']);

/** Returns the environment variables with the keys, and those of this process that a connection needs. */
export function loginEnvironment({
  access_key_id: id,
  private_key: key,
  secret_access_key: secret,
}: TargetKeys): NodeJS.ProcessEnv {
  const kept = Object.entries(process.env).filter(([name]) => /^(PATH|SSL_CERT_\w+|(HTTPS?|NO)_PROXY)$/i.test(name));
  return { ...Object.fromEntries(kept), AWS_ACCESS_KEY_ID: id, AWS_SECRET_ACCESS_KEY: secret, [keyVariable]: key };
}

/**
 * Returns the flags of ssh for an SFTP server, as words of a shell. Its host key must be known under the name `target`.
 */
export function sshFlags({ port, username }: URL, more: string[]): string {
  const settings = [
    'BatchMode=yes',
    'ConnectTimeout=20',
    'ServerAliveInterval=15',
    'StrictHostKeyChecking=yes',
    'HostKeyAlias=target',
    'GlobalKnownHostsFile=/dev/null',
    'IdentityFile=none',
    `User=${username}`,
    `Port=${port || 22}`,
    ...more,
  ];
  return `-F /dev/null ${settings.map((setting) => `'-o${setting}'`).join(' ')}`;
}

/** Returns the flags of ssh that accept only this key of the server. */
export function pinnedSshFlags(url: URL, hostKey: string): string {
  return sshFlags(url, ['UserKnownHostsFile=/dev/null', `KnownHostsCommand=/bin/echo target ${hostKey}`]);
}

/** Replaces the keys in the output of a program. */
export function withoutKeys(text: string, keys: TargetKeys): string {
  const secrets = Object.values(keys).filter((value) => typeof value === 'string' && value !== '') as string[];
  return new Redactor(secrets).redact(text);
}
