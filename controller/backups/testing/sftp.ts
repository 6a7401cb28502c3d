// A real SFTP server on loopback, which ends with its scratch directory. Its keys there are `user`, `pinned` and
// `other`.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import type { BackupStorage } from '#model/core/generated.ts';
import { runProgram } from '#platform/system/exec.ts';
import { freePort, type Scratch, startProgram, waitFor } from '#testing/scratch.ts';

export const publicKeyOf = ({ dir }: Scratch, name: string): string =>
  readFileSync(`${dir}/${name}.pub`, 'utf8').split(' ', 2).join(' ');

export async function startSftp(scratch: Scratch) {
  const { dir } = scratch;
  const port = await freePort();
  // rclone prefers the host key that is not pinned.
  for (const [name, type] of Object.entries({ user: 'ed25519', pinned: 'ed25519', other: 'ecdsa' }))
    await runProgram('ssh-keygen', ['-q', '-t', type, '-N', '', '-f', `${dir}/${name}`]);
  mkdirSync('/run/sshd', { recursive: true });
  writeFileSync(
    `${dir}/config`,
    `ListenAddress 127.0.0.1:${port}\nHostKey ${dir}/pinned\nHostKey ${dir}/other\nAuthorizedKeysFile ${dir}/user.pub
    StrictModes no\nPidFile none\nSubsystem sftp internal-sftp\nForceCommand internal-sftp\n`,
  );
  const sshd = startProgram(scratch, {
    name: 'sshd',
    command: '/usr/sbin/sshd',
    args: ['-Def', `${dir}/config`],
    logFile: `${dir}/log`,
  });
  await waitFor('sshd', () => sshd.log().includes('listening'));

  return {
    keys: { private_key: readFileSync(`${dir}/user`, 'utf8') },
    storageAt: (path: string): BackupStorage => ({
      type: 'sftp',
      location: `sftp://root@127.0.0.1:${port}${path}`,
      host_key: publicKeyOf(scratch, 'pinned'),
    }),
  };
}
