// Runs commands on a test machine, and reads and writes its files.
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { Readable } from 'node:stream';
import { quote } from '#install/ssh/shell.ts';
import type { Output } from '#testing/cluster.ts';
import { patienceMs, waitFor } from '#testing/scratch.ts';

export interface RunOptions {
  input?: string | Buffer | Readable;
  /** A user of the machine; default root. */
  user?: string;
}

/** A command that may still run. */
export interface Running {
  /** Both streams, so far. */
  output(): string;
  /** Resolves once all processes have closed the command's output. The code is -1 after a signal. */
  readonly ended: Promise<Output>;
}

export const path = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';

/**
 * In v2, a cgroup with a process can't pass controllers on, and systemd does not see the parent of its machine to move
 * it.
 */
const leaveRootCgroup = `[ -e /sys/fs/cgroup/cgroup.controllers ] || exec unshare --cgroup "$@"
  leaf=/sys/fs/cgroup$(sed -n s/^0:://p /proc/self/cgroup)/init.scope; mkdir -p "$leaf"
  exec unshare --cgroup sh -ec 'echo $$ >"$0/cgroup.procs"; exec "$@"' "$leaf" "$@"`;

/**
 * Starts a command in the namespaces of a new machine, except that of its network. The current cgroup becomes its root.
 */
export const unshare = [
  'sh',
  '-ec',
  leaveRootCgroup,
  'sh',
  'unshare',
  '--pid',
  '--mount',
  '--uts',
  '--ipc',
  '--fork',
  '--kill-child',
];

/** Returns the start of a command line that runs in the namespaces of a machine's first process. */
export function entering(pid: number): string[] {
  // A shutdown pauses all processes for a moment. As their parent, nsenter would stop itself for good, and block the
  // machine's end.
  return ['nsenter', `--target=${pid}`, '--all', '--root', '--wd', '--no-fork', 'timeout', '--foreground', '0'];
}

/** Collects the output of a process. */
export function follow(child: ChildProcess): Running {
  const text = { stdout: '', stderr: '', both: '' };
  for (const stream of ['stdout', 'stderr'] as const) {
    child[stream]?.setEncoding('utf8').on('data', (more: string) => {
      text[stream] += more;
      text.both += more;
    });
  }
  // A command need not read its input.
  child.stdin?.on('error', () => undefined);
  const ended = once(child, 'close').then(([code]) => ({
    code: (code as number | null) ?? -1,
    stdout: text.stdout,
    stderr: text.stderr,
  }));
  return { output: () => text.both, ended };
}

export abstract class Shell {
  readonly name: string;
  readonly ip: string;
  /** The time limit of `waitFor`. */
  protected readonly patienceMs: number = patienceMs;

  constructor(name: string, ip: string) {
    this.name = name;
    this.ip = ip;
  }

  /** Returns the command line for the test process that runs `command` on the machine, as root. */
  abstract commandLine(command: readonly string[]): string[];

  /** Starts a line of bash, without the tests' environment. Throws if the machine is off. */
  start(line: string, { input = '', user }: RunOptions = {}): Running {
    const env = ['env', '-i', `PATH=${path}`, 'HOME=/root', 'LANG=C.UTF-8'];
    const become = 'exec setpriv --reuid="$0" --regid="$(id -g "$0")" --init-groups --reset-env "$@"';
    const login = user === undefined ? [] : ['sh', '-c', become, user];
    const [program = '', ...args] = this.commandLine([...env, ...login, 'bash', '--norc', '-c', line]);
    const child = spawn(program, args, { env: { PATH: path } });
    (input instanceof Readable ? input : Readable.from([input])).pipe(child.stdin);
    return follow(child);
  }

  /** Runs a line of bash to its end, with any exit code. */
  async run(line: string, options?: RunOptions): Promise<Output> {
    return this.start(line, options).ended;
  }

  /** Runs a line of bash and returns its standard output. Rejects as soon as one of its commands fails. */
  async must(line: string, options?: RunOptions): Promise<string> {
    const { code, stdout, stderr } = await this.run(`set -e; ${line}`, options);
    if (code !== 0) throw new Error(`on ${this.name}, \`${line}\` ended with ${code}:\n${stdout}${stderr}`);
    return stdout;
  }

  /** The text of a file. Rejects if it is missing. */
  read(file: string): Promise<string> {
    return this.must(`cat ${quote(file)}`);
  }

  /** Replaces a file by one of root, and creates its directories. */
  async write(file: string, content: string | Buffer, mode = 0o644): Promise<void> {
    await this.must(`cat | install -D -m ${mode.toString(8)} /proc/self/fd/0 ${quote(file)}`, { input: content });
  }

  /** Waits until `look` returns a truthy value, with a time limit that fits the machine's speed. */
  waitFor<T>(what: string, look: () => Promise<T> | T): Promise<Exclude<NonNullable<T>, false>> {
    return waitFor(`${what} on ${this.name}`, look, this.patienceMs);
  }

  /** Whether systemd has started all units. Waits for that if systemd responds. */
  protected async hasBooted(): Promise<boolean> {
    return /^(running|degraded)$/m.test((await this.run('systemctl is-system-running --wait')).stdout);
  }
}
