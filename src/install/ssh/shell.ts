// Runs scripts as root on a machine: on this one, or over OpenSSH with the user's own configuration, agent and jump
// hosts.
// Guarantees: secrets travel only as input. A machine's output is limited in size, and its errors cannot change the
// terminal.
// Callers must: call `close`, and treat all output as that of a hostile machine.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { sshAdvice } from '#plan/install/ssh-advice.ts';
import { runProgram } from '#platform/system/exec.ts';
import { type Terminal, visible } from '#platform/terminal.ts';

export interface RootShell {
  /** For messages: the SSH destination, or `this machine`. */
  readonly name: string;
  /**
   * Runs a script of `sh` as root, and returns its output. Throws `process_failed` with the end of its error output.
   */
  run(script: string, input?: string | Buffer | Readable): Promise<string>;
  close(): Promise<void>;
}

export interface ShellContext {
  terminal: Terminal;
  signal: AbortSignal;
}

/** Quotes a word for the shell. */
export const quote = (word: string): string => `'${word.replaceAll("'", "'\\''")}'`;

const systemPath = 'export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LC_ALL=C';
const sshOptions = [
  'ConnectTimeout=15',
  'ServerAliveInterval=5',
  'ServerAliveCountMax=6',
  'ForwardAgent=no',
  'ForwardX11=no',
];

/** Runs a command line as the user who has logged in. */
type Login = (line: string, input?: string | Buffer | Readable) => Promise<string>;

/** Throws `invalid_argument` unless the text is `[USER@]HOST`, or `ssh://[USER@]HOST:PORT`. */
export function checkDestination(destination: string): void {
  if (/^(ssh:\/\/)?(\w[\w.-]*@)?[\w[][\w.:[\]-]*$/.test(destination)) return;
  throw new PhotonError('invalid_argument', `${JSON.stringify(destination)} is not the address of a machine`, {
    expected: '[USER@]HOST, or ssh://[USER@]HOST:PORT',
  });
}

/**
 * Connects to a machine; without a destination, to this one. ssh and sudo may ask the user questions, so open one
 * shell at a time. Throws `process_failed`.
 */
export async function openShell(context: ShellContext, destination?: string): Promise<RootShell> {
  const { signal, terminal } = context;
  if (destination === undefined) {
    const login: Login = (line, input = '') => runProgram('sh', ['-c', line], { input, signal });
    return asRoot(terminal, 'this machine', login, () => Promise.resolve());
  }
  checkDestination(destination);
  const dir = await mkdtemp(join(tmpdir(), 'photoncloud-ssh-'));
  // One connection serves all scripts, and ends by itself if this program is killed.
  const settings = [
    ...sshOptions,
    'ControlMaster=auto',
    `ControlPath=${dir}/socket`,
    'ControlPersist=10m',
    'RemoteCommand=none',
  ];
  const flags = [
    '-T',
    ...[...settings, ...(terminal.ask ? [] : ['BatchMode=yes'])].flatMap((option) => ['-o', option]),
  ];
  const login: Login = (line, input = '') => runProgram('ssh', [...flags, '--', destination, line], { input, signal });
  const close = async (): Promise<void> => {
    await runProgram('ssh', [...flags, '-O', 'exit', '--', destination]).catch(() => undefined);
    await rm(dir, { recursive: true, force: true });
  };
  try {
    await login('true').catch((thrown: unknown) => {
      throw failure(
        destination,
        thrown,
        'could not connect: ',
        sshAdvice(destination, asPhotonError(thrown).message, process.env),
      );
    });
    return await asRoot(terminal, destination, login, close);
  } catch (thrown) {
    await close();
    throw thrown;
  }
}

/** Returns a shell that runs scripts as root: directly, or through sudo, for which it may ask for the password. */
async function asRoot(terminal: Terminal, name: string, login: Login, close: RootShell['close']): Promise<RootShell> {
  const answer = await login(
    `sh -c 'if [ "$(id -u)" = 0 ]; then echo root; elif sudo -n -k true 2>/dev/null; then echo sudo; fi'`,
  );
  // A login script may print lines first.
  const way = answer.trim().split('\n').at(-1);
  const password = way === 'root' || way === 'sudo' ? undefined : await askPassword(terminal, name);
  // With -k, sudo always reads the password, so that it never reaches a script.
  const prefix = way === 'root' ? '' : `sudo ${password === undefined ? '-n' : "-S -k -p ''"} `;
  const run: RootShell['run'] = async (script, input = '') => {
    try {
      return await login(
        `${prefix}sh -c ${quote(`${systemPath}; cd /; ${script}`)}`,
        password === undefined ? input : withPasswordFirst(password, input),
      );
    } catch (thrown) {
      throw failure(name, thrown);
    }
  };
  if (password !== undefined) await run('true');
  return { name, run, close };
}

async function askPassword({ ask }: Terminal, name: string): Promise<string> {
  if (ask) return ask(`password for sudo on ${name}: `, true);
  throw new PhotonError('process_failed', 'could not become root: sudo is missing, or needs a password', {
    where: name,
    next: 'Run the command in a terminal, or log in as root',
  });
}

function withPasswordFirst(password: string, input: string | Buffer | Readable): Readable {
  async function* chunks(): AsyncGenerator<string | Buffer> {
    yield `${password}\n`;
    yield* input instanceof Readable ? input : [input];
  }
  return Readable.from(chunks());
}

function failure(where: string, thrown: unknown, prefix = '', next?: string): PhotonError {
  const { code, message } = asPhotonError(thrown);
  return new PhotonError(code, prefix + visible(message), { where, next });
}

/** Sends a directory's files to a script as a compressed tar archive. */
export async function sendDirectory(shell: RootShell, dir: string, script: string): Promise<string> {
  const tar = spawn('tar', ['--use-compress-program=gzip -1', '-cf', '-', '-C', dir, '.'], {
    stdio: ['ignore', 'pipe', 'ignore'],
  });
  await once(tar, 'spawn');
  try {
    return await shell.run(script, tar.stdout);
  } finally {
    tar.kill();
  }
}
