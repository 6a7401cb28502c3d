// A system container of Debian's LXC on a booted machine. Its files are a copy of those of the machine.
import { addPackages } from './packages.ts';
import { Shell } from './shell.ts';

const name = 'guest';
const directory = '/var/lib/containers/guest';
/**
 * The same files, with the owners of an unprivileged container. LXC loses its own `idmap=container` when the container
 * reboots.
 */
const shifted = '/run/shifted';
const gateway = '10.0.3.1';
const address = '10.0.3.2';

/** Lines of a container's configuration. */
export const lxcSettings = {
  unprivileged: (ids = 65_536): string[] => [
    'lxc.include = /usr/share/lxc/config/userns.conf',
    `lxc.idmap = u 0 100000 ${ids}`,
    `lxc.idmap = g 0 100000 ${ids}`,
    `lxc.rootfs.path = dir:${shifted}`,
  ],
  tun: 'lxc.mount.entry = /dev/net/tun dev/net/tun none bind,create=file',
  nesting: 'lxc.include = /usr/share/lxc/config/nesting.conf',
};

export class LxcContainer extends Shell {
  /** Its root directory, on the machine. */
  readonly root = directory;
  readonly #host: Shell;

  constructor(host: Shell) {
    super(name, address);
    this.#host = host;
  }

  commandLine(command: readonly string[]): string[] {
    return this.#host.commandLine(['lxc-attach', '--name', name, '--', ...command]);
  }

  /** Installs LXC, and copies the files that the machine has now. */
  async create(): Promise<void> {
    await this.#host.must(`mkdir ${directory}
      tar -c --one-file-system -C / --exclude=./{usr,opt/etcd,var/cache/apt,var/log/journal,var/lib/{docker,containerd,containers,photoncloud*}} . | tar -x -C ${directory}
      cp -a $([ $(stat -c %d /usr) != $(stat -c %d ${directory}) ] || echo --link) /usr ${directory}
      cd ${directory}; tr -d - </proc/sys/kernel/random/uuid >etc/machine-id; echo ${name} >etc/hostname
      ln -s /dev/null /etc/systemd/system/lxc-net.service
      mkdir /etc/systemd/system/lxcfs.service.d; printf '%s\\n' '[Unit]' ConditionVirtualization= >/etc/systemd/system/lxcfs.service.d/on.conf
      chmod 666 /dev/net/tun; [ -e /dev/fuse ] || mknod -m 666 /dev/fuse c 10 229`);
    await addPackages(this.#host, ['lxc', 'lxcfs', 'uidmap'], 'debian-13');
    // The kernel lets a user namespace mount these only if its parent has them uncovered, and a booted machine covers
    // parts of both.
    await this.#host.must(`mount --mkdir -t proc proc /run/whole/proc; mount --mkdir -t sysfs sysfs /run/whole/sys
      mount -o remount,rw /run/whole/sys
      echo root:100000:2000000000 | tee /etc/subuid >/etc/subgid
      mount --mkdir --bind -o X-mount.idmap=b:0:100000:80000 ${directory} ${shifted}
      systemctl start lxcfs
      ip link add lxcbr0 up type bridge; ip address add ${gateway}/24 dev lxcbr0`);
  }

  /** Writes the configuration of the container, with these further settings. */
  async configure(settings: readonly string[]): Promise<void> {
    const config = [
      'lxc.include = /usr/share/lxc/config/common.conf',
      `lxc.uts.name = ${name}`,
      `lxc.rootfs.path = dir:${directory}`,
      'lxc.net.0.type = veth',
      'lxc.net.0.link = lxcbr0',
      'lxc.net.0.flags = up',
      `lxc.net.0.ipv4.address = ${address}/24`,
      `lxc.net.0.ipv4.gateway = ${gateway}`,
      ...settings,
    ];
    await this.#host.write(`/var/lib/lxc/${name}/config`, `${config.join('\n')}\n`);
    // As in boot.sh.
    await this.#host.must(`[ -e /sys/fs/cgroup/cgroup.controllers ] ||
      echo lxc.init.cmd = /sbin/init SYSTEMD_CGROUP_ENABLE_LEGACY_FORCE=1 systemd.unified_cgroup_hierarchy=0 >>/var/lib/lxc/${name}/config`);
  }

  /** Starts the container with these further settings, after a stop if it runs. */
  async boot(settings: readonly string[]): Promise<void> {
    await this.configure(settings);
    await this.#host.must(`if lxc-ls --running | grep -q ${name}; then lxc-stop --name ${name}; fi
      systemd-run --quiet --scope --property=Delegate=yes lxc-start --name ${name} --logfile /tmp/lxc.log || { cat /tmp/lxc.log; false; }`);
    await this.waitFor('systemd', () => this.hasBooted());
  }
}
