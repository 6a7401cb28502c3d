// Says what to do if ssh could not connect to a machine. Pure.

/** Returns the advice for the error output of ssh, which ran with this environment. */
export function sshAdvice(
  destination: string,
  error: string,
  env: Readonly<Record<string, string | undefined>>,
): string {
  const keepAgent = 'sudo --preserve-env=SSH_AUTH_SOCK';
  const isSudo = env['SUDO_USER'] !== undefined;
  // Root has its own keys and known hosts.
  const ssh = `${isSudo ? `${keepAgent} ` : ''}ssh ${destination}`;
  const isHostKey = error.includes('Host key verification failed');
  const check = `${isHostKey ? 'To check and confirm the host key, run on this machine' : 'Check that this works on this machine'}: ${ssh}`;
  // After the host key, the missing key would be the next failure.
  if (env['SSH_AUTH_SOCK'] || !(isHostKey || error.includes('Permission denied'))) return check;
  const sudo = isSudo ? `, and run the command with ${keepAgent}: sudo hides your SSH agent` : '';
  const forward = `If your SSH key is on your laptop, log in to this machine with ssh -A${sudo}`;
  return isHostKey ? `${check}. ${forward}` : `${forward}. ${check}`;
}
