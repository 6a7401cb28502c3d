// Booted machines: Debian with systemd as PID 1, and its own disk, Docker, sshd and packet filter, in namespaces. Needs root.
// For machines with an installed cluster, see cluster.ts.
//
//   const site = await bootMachines('example', ['one', 'two']);
//   const { code, stdout } = await site.machines[0].run('id', { user: 'daemon' });
//   await site.stop();
//
// Guarantees: each machine has its own host name, machine id and SSH host key, and no Node.js. It reaches only the other
// machines and the test process, at `net.gateway`. Its processes, mounts, cgroups and disk end with `stop`, or with the test process.
// Limits: all machines share the kernel, the clock and the page cache of the tests. So a power cut loses no written data, and settings of
// the kernel are read-only, except those of the network.
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { Readable } from 'node:stream';
import { quote } from '#cli/machines/shell.ts';
import { createCgroups, removeCgroups } from '#e2e/harness/cgroups.ts';
import type { Output } from '#e2e/harness/cluster.ts';
import { ownDirectory } from '#e2e/harness/owned.ts';
import { keptLogs, waitFor } from '#e2e/harness/scratch.ts';
import { createNet, inNet, type Net } from '#e2e/hosts/net.ts';
import { chosenSystem, findImage, type System, type SystemName, systems } from './systems.ts';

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

export interface Site<Names extends readonly string[] = readonly string[]> {
  readonly net: Net;
  readonly machines: { readonly [At in keyof Names]: Machine };
  /** The end of each machine's journal, for the message of a failure. */
  journals(): Promise<string>;
  /** Removes everything, but keeps the journals in `.work/logs/NAME/`. */
  stop(): Promise<void>;
}

const path = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';
const script = (name: string): string => join(import.meta.dirname, `${name}.sh`);
const journalLines = 60;

/** Boots new machines with these host names on a new network, at the addresses .11, .12 and so on. `name`: of the kept logs. */
export async function bootMachines<const Names extends readonly string[]>(
  name: string,
  hostnames: Names,
  system: SystemName = chosenSystem(),
): Promise<Site<Names>> {
  const net = await createNet();
  const machines: Machine[] = [];
  const stop = async (): Promise<void> => {
    mkdirSync(join(keptLogs, name), { recursive: true });
    for (const machine of machines.splice(0)) {
      writeFileSync(join(keptLogs, name, `${machine.name}.log`), await machine.journal());
      await machine.remove();
    }
    await net.remove();
  };
  try {
    const image = await findImage(system);
    for (const [at, hostname] of hostnames.entries())
      machines.push(new Machine({ name: hostname, net, last: 11 + at, system: systems[system], image, dir: await ownDirectory('machine') }));
    await onAll(machines, (machine) => machine.boot());
  } catch (error) {
    await stop();
    throw error;
  }
  const journals = async (): Promise<string> =>
    (await Promise.all(machines.map(async (one) => `--- journal of ${one.name}\n${await one.journal(journalLines)}`))).join('\n');
  return { net, machines: [...machines] as Site<Names>['machines'], journals, stop };
}

/** Runs a step for all items at once. After a failure it still waits for the others, so that nothing starts during the cleanup. */
export async function onAll<T>(items: readonly T[], step: (item: T, at: number) => Promise<unknown>): Promise<void> {
  for (const result of await Promise.allSettled(items.map(step))) if (result.status === 'rejected') throw result.reason;
}

/** Ends the machine of this directory, and removes its cgroups and its disk. Its mounts and namespaces end with its processes. */
export async function removeMachine(dir: string): Promise<void> {
  await removeCgroups(basename(dir));
  // The directory's owner goes last, so that the next run continues an interrupted removal.
  await rm(join(dir, 'disk'), { recursive: true, force: true, maxRetries: 5 });
  await rm(dir, { recursive: true, force: true });
}

function follow(child: ChildProcess): Running {
  const text = { stdout: '', stderr: '', both: '' };
  for (const stream of ['stdout', 'stderr'] as const) {
    child[stream]?.setEncoding('utf8').on('data', (more: string) => {
      text[stream] += more;
      text.both += more;
    });
  }
  // A command need not read its input.
  child.stdin?.on('error', () => undefined);
  const ended = once(child, 'close').then(([code]) => ({ code: (code as number | null) ?? -1, stdout: text.stdout, stderr: text.stderr }));
  return { output: () => text.both, ended };
}

interface Hardware {
  name: string;
  net: Net;
  /** Last byte of the address. */
  last: number;
  system: System;
  image: string;
  dir: string;
}

/** One boot of a machine. */
interface Boot {
  /** Of systemd, outside the machine. */
  pid: number;
  cgroups: string;
  /** On the switch. */
  port: string;
  isOver: boolean;
  ended: Promise<unknown>;
}

export class Machine {
  readonly name: string;
  readonly ip: string;
  /** Outside the machine: has its disk, and the name of its cgroups. */
  readonly dir: string;
  readonly #hardware: Hardware;
  readonly #disk: string;
  #boot: Boot | undefined;

  constructor(hardware: Hardware) {
    this.name = hardware.name;
    this.ip = hardware.net.address(hardware.last);
    this.dir = hardware.dir;
    this.#hardware = hardware;
    this.#disk = join(hardware.dir, 'disk');
  }

  get #running(): Boot {
    if (!this.#boot || this.#boot.isOver) throw new Error(`${this.name} is off: boot it first`);
    return this.#boot;
  }

  /** Starts a line of bash, without the tests' environment. Throws if the machine is off. */
  start(line: string, { input = '', user }: RunOptions = {}): Running {
    const { pid, cgroups } = this.#running;
    // A shutdown pauses all processes for a moment. As their parent, nsenter would stop itself for good, and block the machine's end.
    const parent = ['timeout', '--foreground', '0'];
    const env = ['env', '-i', `PATH=${path}`, 'HOME=/root', 'LANG=C.UTF-8'];
    const enter = ['nsenter', `--target=${pid}`, '--all', '--root', '--wd', '--no-fork', ...parent, ...env];
    const become = 'exec setpriv --reuid="$0" --regid="$(id -g "$0")" --init-groups --reset-env "$@"';
    const login = user === undefined ? [] : ['sh', '-c', become, user];
    const child = spawn(script('enter'), [cgroups, ...enter, ...login, 'bash', '--norc', '-c', line], { env: { PATH: path } });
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

  /** The journal of all boots, or its last lines. */
  async journal(lines: number | 'all' = 'all'): Promise<string> {
    if (!this.#boot || this.#boot.isOver) return `${this.name} is off\n`;
    const { stdout, stderr } = await this.run(`journalctl --no-hostname --lines=${lines}`);
    return stdout + stderr;
  }

  /** Turns the machine on, with a connected cable, and waits until systemd has started all units. */
  async boot(): Promise<void> {
    if (this.#boot && !this.#boot.isOver) throw new Error(`${this.name} runs already`);
    await this.cutPower();
    const { net, last, system, image, dir } = this.#hardware;
    // Other users must not reach its setuid programs.
    mkdirSync(this.#disk, { recursive: true, mode: 0o700 });
    const cgroups = createCgroups(basename(dir)).join('\n');
    const unshare = ['unshare', '--pid', '--mount', '--net', '--uts', '--ipc', '--cgroup', '--fork', '--kill-child'];
    const first = [script('boot'), this.#disk, image, this.name, system.cgroups, system.setup ?? ''];
    const child = spawn(script('enter'), [cgroups, ...unshare, ...first], { env: { ...process.env, PATH: path }, detached: true });
    const screen = follow(child);
    const failure = screen.ended.then(() => new Error(`${this.name} did not boot:\n${screen.output()}`));
    const unlessOff = async (step: Promise<unknown>): Promise<void> => {
      const result = await Promise.race([step, failure]);
      if (result instanceof Error) throw result;
    };
    await unlessOff(once(child.stdout, 'data'));
    const pid = Number(readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, 'utf8'));
    const boot: Boot = { pid, cgroups, port: await net.plug(pid, last), isOver: false, ended: failure.then(() => (boot.isOver = true)) };
    this.#boot = boot;
    child.stdin.end(`${this.ip}\n`);
    await unlessOff(waitFor(`systemd on ${this.name}`, () => boot.isOver || this.#hasBooted(pid)));
  }

  async #hasBooted(pid: number): Promise<boolean> {
    // Until then, a command would run on the tests' own files.
    if (readFileSync(`/proc/${pid}/comm`, 'utf8') !== 'systemd\n') return false;
    return /^(running|degraded)$/m.test((await this.run('systemctl is-system-running --wait')).stdout);
  }

  /** Lets systemd stop all units and turn the machine off. It waits 90 s for a container that ignores SIGTERM. */
  async shutDown(): Promise<void> {
    const off = this.untilOff();
    await this.run('systemctl poweroff');
    await off;
    await this.cutPower();
  }

  /** Resolves when the current boot ends. Also after `systemctl reboot`, the machine stays off until `boot`. */
  async untilOff(): Promise<void> {
    await this.#running.ended;
  }

  /** A clean shutdown, then a boot. */
  async reboot(): Promise<void> {
    await this.shutDown();
    await this.boot();
  }

  /** Ends all processes at once. Peers notice only silence. The disk stays. */
  async cutPower(): Promise<void> {
    const boot = this.#boot;
    this.#boot = undefined;
    if (boot) {
      // The port may have ended with the machine's namespace.
      await this.#onSwitch('delete', boot.port).catch(() => undefined);
      if (!boot.isOver) process.kill(boot.pid, 'SIGKILL');
    }
    await removeCgroups(basename(this.dir));
    await boot?.ended;
  }

  /** Cuts the power and boots with a new disk: with the same name and address, but another machine id and host key. */
  async reinstall(): Promise<void> {
    await this.cutPower();
    await rm(this.#disk, { recursive: true, force: true });
    await this.boot();
  }

  /** Pulls the cable. Commands of the test still run. */
  disconnect(): Promise<void> {
    return this.#onSwitch('set', this.#running.port, 'down');
  }

  reconnect(): Promise<void> {
    return this.#onSwitch('set', this.#running.port, 'up');
  }

  async #onSwitch(...args: string[]): Promise<void> {
    await inNet(this.#hardware.net.switchNs, 'ip', 'link', ...args);
  }

  /** For `Site.stop`. */
  async remove(): Promise<void> {
    await this.cutPower();
    await removeMachine(this.dir);
  }
}
