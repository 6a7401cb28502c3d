// Simulates whole machines on the test network, each with its own host name, machine id, processes and disk.
// Commands there find the same as on any new machine with the project's programs in the PATH.
// Guarantees: /etc, /var/lib and /run belong to the machine alone; all its processes end with it.
// Callers must: call `stop` before they remove the network.
import { randomBytes } from 'node:crypto';
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { commandOf } from '#e2e/harness/programs.ts';
import { type Program, type Scratch, startProgram, waitFor } from '#e2e/harness/scratch.ts';
import { entering, type HostNet } from './net.ts';

export interface Machine {
  readonly name: string;
  readonly net: HostNet;
  /** Real path of a file on the simulated machine. */
  pathOf(path: string): string;
  /** Runs a shell command as root. */
  run(line: string): Program;
  /** Ends all processes, and keeps the disk. */
  reboot(): Promise<void>;
  /** Reboots with an empty disk and a new machine id. */
  reinstall(): Promise<void>;
  stop(): Promise<void>;
}

export interface MachineOptions {
  name: string;
  net: HostNet;
  /** Socket of the Docker engine that the machine has at /var/run/docker.sock. */
  dockerSocket?: string;
}

/** The machine's first process. All others are in its pid namespace, and end with it. */
const init = `hostname "$0" && mount --bind "$1/etc" /etc && mount --bind "$1/var/lib" /var/lib && mount --bind "$1/run" /run && echo up
sleep infinity & wait`;

export async function startMachine(scratch: Scratch, options: MachineOptions): Promise<Machine> {
  const machine = new NamedMachine(scratch, options);
  await machine.reinstall();
  return machine;
}

class NamedMachine implements Machine {
  readonly name: string;
  readonly net: HostNet;
  readonly #scratch: Scratch;
  readonly #options: MachineOptions;
  readonly #disk: string;
  #init: Program | undefined;
  #runs = 0;

  constructor(scratch: Scratch, options: MachineOptions) {
    this.name = options.name;
    this.net = options.net;
    this.#scratch = scratch;
    this.#options = options;
    this.#disk = join(scratch.dir, `disk-${options.name}`);
  }

  async reinstall(): Promise<void> {
    await this.stop();
    rmSync(this.#disk, { recursive: true, force: true });
    for (const path of ['var/lib', 'run']) mkdirSync(join(this.#disk, path), { recursive: true });
    // A new machine has no configuration of the project's programs, even if this machine does.
    const filter = (path: string): boolean => path !== '/etc/photoncloud';
    cpSync('/etc', join(this.#disk, 'etc'), { recursive: true, verbatimSymlinks: true, filter });
    writeFileSync(join(this.#disk, 'etc/machine-id'), `${randomBytes(16).toString('hex')}\n`);
    const { dockerSocket } = this.#options;
    if (dockerSocket !== undefined) symlinkSync(dockerSocket, join(this.#disk, 'run/docker.sock'));
    await this.reboot();
  }

  async reboot(): Promise<void> {
    await this.stop();
    const { name, net } = this.#options;
    const [command, where] = entering(net.netns);
    const logFile = join(this.#scratch.dir, `${name}-boot-${++this.#runs}.log`);
    const own = ['unshare', '--mount', '--uts', '--pid', '--fork', '--kill-child', '--mount-proc'];
    const started = startProgram(this.#scratch, { name, command, args: [where, ...own, 'sh', '-c', init, name, this.#disk], logFile });
    this.#init = started;
    await waitFor(`${name} to be up`, () => {
      if (!started.running()) throw new Error(started.log());
      return started.log().endsWith('up\n');
    });
  }

  pathOf(path: string): string {
    return join(this.#disk, path);
  }

  run(line: string): Program {
    const own = `/proc/${this.#init?.pid}/ns`;
    const enter = [`--net=${own}/net`, `--mount=${own}/mnt`, `--uts=${own}/uts`, `--pid=${own}/pid_for_children`];
    const [node, program = ''] = commandOf('agent');
    const path = `${dirname(program)}:${dirname(node)}:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin`;
    // Without the tests' environment, which has the address of their Docker engine, for example.
    const login = ['env', '-i', `PATH=${path}`, 'HOME=/root', 'sh', '-c', line];
    return startProgram(this.#scratch, {
      name: this.name,
      command: 'nsenter',
      args: [...enter, ...login],
      logFile: join(this.#scratch.dir, `${this.name}-${++this.#runs}.log`),
    });
  }

  async stop(): Promise<void> {
    const pid = this.#init?.pid;
    if (!this.#init?.running() || pid === undefined) return;
    const first = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').trim();
    await this.#init.stop('SIGKILL');
    // The kernel removes this process last.
    await waitFor(`all that runs on ${this.name} to end`, () => !existsSync(`/proc/${first}`));
  }
}
