// A virtual machine with Debian's own kernel, and a second machine in namespaces of that kernel. qemu emulates the
// processor, so they need no /dev/kvm, and their programs run many times slower. Needs root.
// Guarantees: a power cut of the virtual machine loses the page cache of both. Each machine has its own file system, so
// a sync on one does not save the files of the other. The rest is as in e2e/machines/machine.ts.
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { quote } from '#install/ssh/shell.ts';
import { patienceMs } from '#testing/scratch.ts';
import { bootMachines, type Hardware, Machine, type Site } from '#e2e/machines/machine.ts';
import { entering, Shell, unshare } from '#e2e/machines/shell.ts';
import { findImage } from '#e2e/machines/systems.ts';

/** The last one with the kernel of a stable release. */
const system = 'debian-13';
const emulatedPatienceMs = 4 * patienceMs;
const shellLine = (command: readonly string[]): string => command.map(quote).join(' ');

/** Returns the directory of disk.sh. */
export async function findBase(): Promise<string> {
  const building = promisify(execFile)(join(import.meta.dirname, 'disk.sh'), [await findImage(system)]);
  building.child.stderr?.pipe(process.stderr);
  return (await building).stdout.trim();
}

/** Boots a new virtual machine on a new network. `name`: of the kept logs. `start`: as boot.sh describes it. */
export async function bootVirtualMachine(
  name: string,
  hostname: string,
  start: 'kernel' | 'tpm' = 'kernel',
): Promise<Site<[string]>> {
  const base = await findBase();
  return bootMachines(name, [hostname], system, (hardware) => new VirtualMachine(hardware, base, start));
}

/**
 * Boots the virtual machine `one`, which has two RAUC slots and returns from a reboot by itself, and `laptop`, which is
 * not emulated.
 */
export async function bootWithSlots(name: string): Promise<Site<[string, string]>> {
  const base = await findBase();
  const create = (hardware: Hardware): Machine =>
    hardware.name === 'one' ? new VirtualMachine(hardware, base, 'slots') : new Machine(hardware);
  return bootMachines(name, ['one', 'laptop'], system, create);
}

class VirtualMachine extends Machine {
  protected override readonly patienceMs = emulatedPatienceMs;
  /** The directory of disk.sh. */
  readonly #base: string;
  readonly #client: string;
  readonly #start: string;

  /** `start`: as boot.sh describes it. */
  constructor(hardware: Hardware, base: string, start: 'kernel' | 'tpm' | 'slots') {
    super(hardware);
    this.#base = base;
    this.#start = start;
    this.#client = hardware.net.address(hardware.last + 100);
  }

  protected override firstProcess(): string[] {
    return [join(import.meta.dirname, 'boot.sh'), this.disk, this.#base, this.name, this.#client, this.#start];
  }

  protected override isReachable(): boolean {
    return true;
  }

  /** SSH runs in the namespaces of qemu, and so ends with it. */
  override commandLine(command: readonly string[]): string[] {
    const options = {
      IdentityFile: join(this.#base, 'key'),
      StrictHostKeyChecking: 'no',
      UserKnownHostsFile: '/dev/null',
      LogLevel: 'error',
      ControlMaster: 'auto',
      ControlPath: join(this.disk, 'ssh'),
      ControlPersist: 'yes',
      // After a reboot, only a packet shows that the connection is lost. A slow machine must not count as that.
      ServerAliveInterval: 15,
      ServerAliveCountMax: 1000,
    };
    const ssh = ['ssh', '-F', 'none', ...Object.entries(options).map(([name, value]) => `-o${name}=${value}`)];
    return super.commandLine([...ssh, `root@${this.ip}`, shellLine(command)]);
  }
}

/** A machine in namespaces of a virtual machine, on the same network. It has Podman, and no Docker. */
export class NestedMachine extends Shell {
  protected override readonly patienceMs = emulatedPatienceMs;
  readonly #host: Machine;
  #pid = 0;

  constructor(name: string, ip: string, host: Machine) {
    super(name, ip);
    this.#host = host;
  }

  commandLine(command: readonly string[]): string[] {
    return this.#host.commandLine([
      'sh',
      '/mnt/enter.sh',
      '/sys/fs/cgroup/system.slice/nested.service',
      ...entering(this.#pid),
      ...command,
    ]);
  }

  /** Call it after each boot of the virtual machine. */
  async boot(): Promise<void> {
    const host = this.#host;
    for (const name of ['boot.sh', 'enter.sh'])
      await host.must(`cat >/mnt/${name}`, { input: readFileSync(join(import.meta.dirname, '../machines', name)) });
    // In a container, systemd does not mount the files of AppArmor.
    const setup = `chroot . dpkg --remove docker.io >/dev/null; rm root/.ssh/authorized_keys
      mkdir etc/systemd/system/podman.socket.d
      printf '%s\\n' '[Socket]' 'ExecStartPre=-mount -t securityfs securityfs /sys/kernel/security' >etc/systemd/system/podman.socket.d/apparmor.conf`;
    const boot = shellLine([...unshare, 'bash', '/mnt/boot.sh', '/mnt/disk', '/mnt/image', this.name, 'v2', setup]);
    await host.must(`mount --mkdir --read-only /dev/vda /mnt/image; mount --mkdir /dev/vdb /mnt/disk
      ip netns add nested; ip link set eth1 netns nested name eth0
      printf '%s\\n' 'link set lo up' 'link set eth0 up' 'address add ${this.ip}/24 dev eth0' | ip -n nested -batch -
      systemd-run --unit=nested --expand-environment=no -p Delegate=yes -p NetworkNamespacePath=/run/netns/nested \\
        --setenv=DURABLE=1 bash -c 'exec "$@" <<<$0' ${this.ip} ${boot}`);
    this.#pid = Number(
      await host.must(`until pgrep --exact --parent $(systemctl show --value --property=MainPID nested) systemd; do
        systemctl --quiet is-active nested; sleep 2; done`),
    );
    await this.waitFor('systemd', () => this.hasBooted());
  }
}
