// Booted machines: Debian with systemd as PID 1, and its own disk, Docker, sshd and firewall, in namespaces. Needs
// root.
// For machines with an installed cluster, see cluster.ts.
//
//   const site = await bootMachines('example', ['one', 'two']);
//   const { code, stdout } = await site.machines[0].run('id', { user: 'daemon' });
//   await site.stop();
//
// Guarantees: each machine has its own host name, machine id and SSH host key, and no Node.js. It reaches only the
// other machines and the test process, at `net.gateway`. Its processes, mounts, cgroups and disk end with `stop`, or
// with the test process.
// Limits: all machines share the kernel, the clock and the page cache of the tests. So a power cut loses no written
// data, and settings of the kernel are read-only, except those of the network.
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { rename, rm } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { promisify } from 'node:util';
import { createCgroups, removeCgroups } from '#testing/cgroups.ts';
import { ownDirectory } from '#testing/owned.ts';
import { keptLogs } from '#testing/scratch.ts';
import { type CableFaults, createNet, inNet, type Net } from '#testing/net.ts';
import { entering, follow, path, Shell, unshare } from './shell.ts';
import { chosenSystem, findLayers, type System, type SystemName, systems } from './systems.ts';

export interface Site<Names extends readonly string[] = readonly string[]> {
  readonly net: Net;
  readonly machines: { readonly [At in keyof Names]: Machine };
  /** The end of each machine's journal, for the message of a failure. */
  journals(): Promise<string>;
  /** Removes everything, but keeps the journals in `.work/logs/NAME/`. */
  stop(): Promise<void>;
}

const script = (name: string): string => join(import.meta.dirname, `${name}.sh`);
const journalLines = 60;

/**
 * Creates machines with these host names on a new network, at the addresses .11, .12 and so on. They are off. `name`:
 * of the kept logs.
 */
export async function createMachines<const Names extends readonly string[]>(
  name: string,
  hostnames: Names,
  system: SystemName = chosenSystem(),
  create = (hardware: Hardware): Machine => new Machine(hardware),
): Promise<Site<Names>> {
  const image = await findLayers(system);
  const net = await createNet();
  const machines: Machine[] = [];
  for (const [at, hostname] of hostnames.entries()) {
    const dir = await ownDirectory('machine');
    machines.push(create({ name: hostname, net, last: 11 + at, system: systems[system], image, dir }));
  }

  const stop = async (): Promise<void> => {
    mkdirSync(join(keptLogs, name), { recursive: true });
    for (const machine of machines.splice(0)) {
      writeFileSync(join(keptLogs, name, `${machine.name}.log`), await machine.journal());
      await machine.remove();
    }
    await net.remove();
  };
  const journalOf = async (machine: Machine): Promise<string> =>
    `--- journal of ${machine.name}\n${await machine.journal(journalLines)}`;
  const journals = async (): Promise<string> => (await Promise.all(machines.map(journalOf))).join('\n');
  return { net, machines: [...machines] as Site<Names>['machines'], journals, stop };
}

/** Creates machines as `createMachines` does, and boots them. */
export async function bootMachines<const Names extends readonly string[]>(
  ...options: Parameters<typeof createMachines<Names>>
): Promise<Site<Names>> {
  const site = await createMachines(...options);
  try {
    await onAll<Machine>(site.machines, (machine) => machine.boot());
  } catch (error) {
    await site.stop();
    throw error;
  }
  return site;
}

/**
 * Runs a step for all items at once. After a failure it still waits for the others, so that nothing starts during the
 * cleanup.
 */
export async function onAll<T>(items: readonly T[], step: (item: T, at: number) => Promise<unknown>): Promise<void> {
  for (const result of await Promise.allSettled(items.map(step))) if (result.status === 'rejected') throw result.reason;
}

/**
 * Ends the machine of this directory, and removes its cgroups and its disk. Its mounts and namespaces end with its
 * processes.
 */
export async function removeMachine(dir: string): Promise<void> {
  await removeCgroups(basename(dir));
  // The directory's owner goes last, so that the next run continues an interrupted removal.
  await rm(join(dir, 'disk'), { recursive: true, force: true, maxRetries: 5 });
  await rm(dir, { recursive: true, force: true });
}

/** Unlike Node.js, cp keeps the hard links, devices and attributes in which overlayfs and Docker have their state. */
async function copyDisk(from: string, to: string): Promise<void> {
  await rm(to, { recursive: true, force: true });
  await promisify(execFile)('cp', ['--archive', '--reflink=auto', from, to]);
}

export interface Hardware {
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

export class Machine extends Shell {
  /** Outside the machine: has its disk, and the name of its cgroups. */
  readonly dir: string;
  readonly #hardware: Hardware;
  protected readonly disk: string;
  #boot: Boot | undefined;

  constructor(hardware: Hardware) {
    super(hardware.name, hardware.net.address(hardware.last));
    this.dir = hardware.dir;
    this.#hardware = hardware;
    this.disk = join(hardware.dir, 'disk');
  }

  protected get running(): Boot {
    if (!this.#boot || this.#boot.isOver) throw new Error(`${this.name} is off: boot it first`);
    return this.#boot;
  }

  /** Throws if the machine is off. */
  commandLine(command: readonly string[]): string[] {
    const { pid, cgroups } = this.running;
    return [script('enter'), cgroups, ...entering(pid), ...command];
  }

  /** The command that turns the machine on, as boot.sh describes it. */
  protected firstProcess(): string[] {
    const { image, system } = this.#hardware;
    return [script('boot'), this.disk, image, this.name, system.cgroups, system.setup ?? ''];
  }

  /** Whether commands reach the machine. Until then, they would run on the tests' own files. */
  protected isReachable(): boolean {
    return readFileSync(`/proc/${this.running.pid}/comm`, 'utf8') === 'systemd\n';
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
    const { net, last, system, dir } = this.#hardware;
    // Other users must not reach its setuid programs.
    mkdirSync(this.disk, { recursive: true, mode: 0o700 });
    const top = createCgroups(basename(dir));
    // A cgroup has only the controllers that its parent enables for it.
    const cgroups = (system.cgroups === 'v2' ? createCgroups(join(basename(dir), 'machine')) : top).join('\n');
    const child = spawn(script('enter'), [cgroups, ...unshare, '--net', ...this.firstProcess()], {
      env: { ...process.env, PATH: path },
      detached: true,
    });
    const screen = follow(child);
    const failure = screen.ended.then(() => new Error(`${this.name} did not boot:\n${screen.output()}`));
    const unlessOff = async (step: Promise<unknown>): Promise<void> => {
      const result = await Promise.race([step, failure]);
      if (result instanceof Error) throw result;
    };
    await unlessOff(once(child.stdout, 'data'));
    const pid = Number(readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, 'utf8'));
    const boot: Boot = {
      pid,
      cgroups,
      port: await net.plug(pid, last),
      isOver: false,
      ended: failure.then(() => (boot.isOver = true)),
    };
    this.#boot = boot;
    child.stdin.end(`${this.ip}\n`);
    await unlessOff(this.waitFor('systemd', () => boot.isOver || (this.isReachable() && this.hasBooted())));
  }

  /** Lets systemd stop all units and turn the machine off. It waits 90 s for a container that ignores SIGTERM. */
  async shutDown(): Promise<void> {
    const off = this.untilOff();
    await this.run('systemctl poweroff');
    await off;
    await this.cutPower();
  }

  /** Resolves when the current boot ends. Even after `systemctl reboot`, the machine stays off until `boot`. */
  async untilOff(): Promise<void> {
    await this.running.ended;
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
    await rm(this.disk, { recursive: true, force: true });
    await this.boot();
  }

  /** Copies the disk to a new directory, which is complete once it exists. The machine must be off. */
  async saveDisk(directory: string): Promise<void> {
    // A test that reads the journal expects only what happened in its own time.
    await rm(join(this.disk, 'files/var/log/journal'), { recursive: true, force: true });
    await copyDisk(this.disk, `${directory}.partial`);
    await rename(`${directory}.partial`, directory);
  }

  /** Replaces the disk by a copy of a saved one. The machine must be off. */
  loadDisk(directory: string): Promise<void> {
    return copyDisk(directory, this.disk);
  }

  /** Pulls the cable. Commands of the test still run. */
  disconnect(): Promise<void> {
    return this.#onSwitch('set', this.running.port, 'down');
  }

  reconnect(): Promise<void> {
    return this.#onSwitch('set', this.running.port, 'up');
  }

  /**
   * Pauses the machine as a hypervisor does: no process runs, and no packet gets a response. Returns a function that
   * resumes it.
   */
  async freeze(): Promise<() => Promise<void>> {
    const file = this.#cgroupFile('freezer.state', 'cgroup.freeze');
    const [frozen, thawed] = file.endsWith('state') ? ['FROZEN', 'THAWED'] : ['1', '0'];
    writeFileSync(file, frozen);
    await this.disconnect();
    return () => this.reconnect().then(() => writeFileSync(file, thawed));
  }

  /** Limits the memory of this boot. Beyond it, the kernel kills processes of this machine only. */
  limitMemory(bytes: number): void {
    writeFileSync(this.#cgroupFile('memory.limit_in_bytes', 'memory.max'), String(bytes));
  }

  /** Returns the processor time of this boot in ms: that of all processes, including those that have exited. */
  spentMs(): number {
    const file = this.#cgroupFile('cpuacct.usage', 'cpu.stat');
    const [amount] = /\d+/.exec(readFileSync(file, 'utf8')) ?? [];
    return Number(amount) / (file.endsWith('usage') ? 1e6 : 1e3);
  }

  /** Returns the path of a file of the machine's cgroup, by its names in v1 and v2. */
  #cgroupFile(...names: [string, string]): string {
    const groups = this.running.cgroups.split('\n');
    const file = names.flatMap((name) => groups.map((group) => join(group, name))).find(existsSync);
    if (file === undefined) throw new Error(`the cgroups of ${this.name} have neither ${names.join(' nor ')}`);
    return file;
  }

  /** Makes the cable slow and lossy. Returns a function that repairs it: call that before the machine goes off. */
  degradeCable(faults: CableFaults): Promise<() => Promise<void>> {
    return this.#hardware.net.degrade(this.running.port, faults);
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
