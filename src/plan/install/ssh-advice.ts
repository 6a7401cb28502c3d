// Says what to do if ssh could not connect to a machine. Pure.

/**
 * Returns advice for a failed SSH connection, from ssh's error output and the environment that it ran with: a command
 * to test the connection. Without an SSH agent, a refused login or an unknown host key also gets the advice to forward
 * one.
 */
export function sshAdvice(
  destination: string,
  error: string,
  env: Readonly<Record<string, string | undefined>>,
): string {
  const sudoWithAgent = 'sudo --preserve-env=SSH_AUTH_SOCK';
  const isSudo = env['SUDO_USER'] !== undefined;
  // Root has its own keys and known hosts.
  const testCommand = `${isSudo ? `${sudoWithAgent} ` : ''}ssh ${destination}`;
  const isHostKeyError = error.includes('Host key verification failed');
  const testAdvice = `${isHostKeyError ? 'To check and confirm the host key, run on this machine' : 'Check that this works on this machine'}: ${testCommand}`;
  // After the host key, the missing key would be the next failure.
  if (env['SSH_AUTH_SOCK'] || !(isHostKeyError || error.includes('Permission denied'))) return testAdvice;
  const sudoAdvice = isSudo ? `, and run the command with ${sudoWithAgent}: sudo hides your SSH agent` : '';
  const forwardAdvice = `If your SSH key is on your laptop, log in to this machine with ssh -A${sudoAdvice}`;
  return isHostKeyError ? `${testAdvice}. ${forwardAdvice}` : `${forwardAdvice}. ${testAdvice}`;
}
