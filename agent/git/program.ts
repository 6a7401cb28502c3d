// Runs the machine's git and ssh, confined.
// Guarantees: they run as a user without privileges, see one repository, and are limited in time, memory and the size
// of files. They can resolve one name, to addresses that were checked. Credentials are only in their environment and
// their own /tmp. All their processes end with the agent, or with the reading of their output.
import { existsSync } from 'node:fs';
import type { Readable, Writable } from 'node:stream';
import { caBundlePath } from '#platform/net/machine-cas.ts';
import { embed } from '#model/core/embed.ts';
import { confined } from '#agent/backups/sandbox.ts';
import { spawnIn } from '#agent/processes/cgroups.ts';
import { commandLine } from '#agent/processes/command-line.ts';
import { isolated } from '#agent/processes/isolated.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { GitRemote, GitUrl } from '#model/stacks/git.ts';
import { gitFailure, gitLimits } from '#plan/stacks/git-failures.ts';

/** The firewall knows no service by this user, and so refuses it all containers and private ports. */
export const gitUid = 65_902;

/** A remote whose addresses have been checked. */
export interface Server extends GitUrl, Omit<GitRemote, 'url'> {
  addresses: readonly string[];
}

export interface GitRun {
  /** A command of the shell, which reads `args` as `$1` and so on. */
  script: string;
  args?: readonly string[];
  /** The bare repository. It is writable only with `server`. */
  directory?: string;
  /** Without it, there is no network. */
  server?: Server;
  signal: AbortSignal;
}

const runGitScript = embed(import.meta, './run-git.sh');
const sshOptions = [
  'BatchMode=yes',
  'IdentitiesOnly=yes',
  'StrictHostKeyChecking=yes',
  'HostKeyAlias=server',
  'CheckHostIP=no',
];
const sshTimeouts = ['ConnectTimeout=20', 'ServerAliveInterval=20'];
const settings = {
  // What arrives stays one file, so the limit of a file's size holds for all of it.
  'fetch.unpackLimit': '1',
  'core.bigFileThreshold': '16m',
  'pack.threads': '1',
  'gc.auto': '0',
  'maintenance.auto': 'false',
  'http.followRedirects': 'false',
  'http.lowSpeedLimit': '1',
  'http.lowSpeedTime': '60',
};

/** Returns the variables of git, and the texts in them that no message may have. */
function environmentOf(
  server: Server | undefined,
  caBundle: string | undefined,
): { env: Record<string, string>; secrets: string[] } {
  const { private_key: key, scheme = 'none', token, user = 'x-access-token' } = server ?? {};
  const basic = token && Buffer.from(`${user}:${token}`).toString('base64');
  const config = Object.entries({ ...settings, ...(basic && { 'http.extraHeader': `Authorization: Basic ${basic}` }) });
  const options = [...sshOptions, ...sshTimeouts].flatMap((option) => ['-o', option]);
  const env = {
    PATH: '/usr/bin:/bin:/usr/sbin:/sbin',
    LC_ALL: 'C',
    HOME: '/tmp',
    GIT_ALLOW_PROTOCOL: scheme,
    GIT_TERMINAL_PROMPT: '0',
    GIT_SSH_COMMAND: commandLine([
      'ssh',
      '-F',
      '/dev/null',
      '-i',
      '/tmp/key',
      '-o',
      'UserKnownHostsFile=/etc/known_hosts',
      ...options,
    ]),
    GIT_SSH_VARIANT: 'ssh',
    GIT_CONFIG_COUNT: String(config.length),
    ...Object.fromEntries(config.map(([name], at) => [`GIT_CONFIG_KEY_${at}`, name])),
    ...Object.fromEntries(config.map(([, value], at) => [`GIT_CONFIG_VALUE_${at}`, value])),
    ...(caBundle !== undefined && { GIT_SSL_CAINFO: caBundle }),
    KEY: key ?? '',
  };
  return { env, secrets: token && basic ? [basic, token] : [] };
}

/**
 * Starts a git script in a sandbox, without a network unless it has a `server`. If the script fails, `output` throws
 * the error of `gitFailure` at its end. The caller must read it until it ends, or call `stop`.
 */
export function startGit({ args = [], directory, script, server, signal }: GitRun) {
  if (signal.aborted) throw new PhotonError('aborted', 'interrupted');
  const isRoot = process.getuid?.() === 0;
  const caBundle = server && [process.env['GIT_SSL_CAINFO'], caBundlePath()].find((path) => path && existsSync(path));
  const { env, secrets } = environmentOf(server, caBundle);
  const written = {
    '/etc/passwd': `git:x:${isRoot ? gitUid : 0}:${gitUid}::/tmp:/bin/sh\n`,
    '/etc/nsswitch.conf': 'hosts: files\n',
    '/etc/host.conf': 'multi on\n',
    '/etc/hosts': server?.addresses.map((address) => `${address} ${server.host}\n`).join('') ?? '',
    '/etc/known_hosts': server?.host_key === undefined ? '' : `server ${server.host_key}\n`,
  };
  const volumes =
    directory === undefined ? [] : [{ path: '/repository', real: directory, held: directory, isReadOnly: !server }];
  const limited = ['nice', 'prlimit', '--core=0', `--data=${gitLimits.memoryBytes}`, `--fsize=${gitLimits.packBytes}`];
  const shell = ['sh', '-ec', runGitScript, 'sh', directory === undefined ? '/tmp' : '/repository', script, ...args];
  const guest = { uid: isRoot ? gitUid : undefined, written, shown: caBundle === undefined ? [] : [caBundle] };
  const inside = confined(volumes, '/bin/sh', [...limited, ...shell], { guest });
  const namespaces = [...(isRoot ? [] : ['--map-root-user']), ...(server ? [] : ['--net']), '--ipc'];
  // The first process keeps its user, so that git can't detach it from the agent. Apps outlive git if the machine lacks
  // memory.
  const firstProcess = ['sh', '-c', 'echo 1000 >/proc/self/oom_score_adj; "$@"; exit', 'sh'];
  const child = spawnIn([], ['setpriv', ...isolated(namespaces, [...firstProcess, ...inside])], {
    env,
    stdio: ['pipe', 'pipe', 'pipe'],
  });
  const [input, stdout, stderr] = child.stdio as unknown as [Writable, Readable, Readable];
  const timeout = AbortSignal.timeout(gitLimits.ms);
  const stop = (): void => void child.kill('SIGKILL');
  let errorOutput = '';
  for (const source of [signal, timeout]) source.addEventListener('abort', stop);
  input.on('error', () => undefined);
  stderr.setEncoding('utf8').on('data', (text: string) => (errorOutput = (errorOutput + text).slice(-8192)));
  child.on('error', ({ message }) => (errorOutput += message));
  const ended = new Promise<number | null>((resolve) => child.once('close', resolve)).finally(() => {
    for (const source of [signal, timeout]) source.removeEventListener('abort', stop);
  });
  async function* output(): AsyncGenerator<Buffer> {
    try {
      yield* stdout;
      const code = await ended;
      if (code === 0) return;
      if (signal.aborted) throw new PhotonError('aborted', 'interrupted');
      const text = secrets.reduce((all, secret) => all.replaceAll(secret, '…'), errorOutput);
      throw gitFailure({ code, said: text, isLate: timeout.aborted }, server);
    } finally {
      stop();
    }
  }
  const close = (): void => {
    stop();
    stdout.destroy();
  };
  return { input, output: output(), stop: close };
}

/** Runs a script to its end, and returns its output. Throws as `gitFailure`, and `too_large` for that output. */
export async function runGit(run: GitRun): Promise<string> {
  const { input, output } = startGit(run);
  const chunks: Buffer[] = [];
  let bytes = 0;
  input.end();
  for await (const chunk of output) {
    if ((bytes += chunk.length) > gitLimits.outputBytes)
      throw new PhotonError('too_large', 'the repository has too many files or refs');
    chunks.push(chunk);
  }
  return Buffer.concat(chunks).toString();
}
