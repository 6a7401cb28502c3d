// The operating systems of booted machines. `SYSTEM=NAME` chooses one for a run.
// node e2e/machines/systems.ts [all]: builds the root file system of the chosen system, or those of all.
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';

export interface System {
  /** As "What was tested" in docs/getting-started/install.md names it. */
  title: string;
  /** Of its packages, without the patch level. */
  versions: Record<'Docker' | 'Podman' | 'Caddy' | 'etcd', string>;
  /** Debian's code name. */
  suite: string;
  /**
   * `host`: the same hierarchies as this machine. `v2`: only that version, without controllers, which this machine may
   * bind to v1.
   */
  cgroups: 'host' | 'v2';
  /** Commands that run in the root directory of a new disk. */
  setup?: string;
}

export const systems = {
  'debian-12': {
    title: 'Debian 12',
    versions: { Docker: '20.10', Podman: '4.3', Caddy: '2.6', etcd: '3.4' },
    suite: 'bookworm',
    cgroups: 'host',
  },
  'debian-13': {
    title: 'Debian 13',
    versions: { Docker: '26.1', Podman: '5.4', Caddy: '2.6', etcd: '3.5' },
    suite: 'trixie',
    cgroups: 'host',
  },
  // With the defaults of a new Docker 29.1, and the resolver of Ubuntu. Debian has a package of neither.
  'debian-testing': {
    title: 'Debian testing',
    versions: { Docker: '28.5', Podman: '5.8', Caddy: '2.11', etcd: '3.5' },
    suite: 'forky',
    cgroups: 'v2',
    setup: `printf '%s\\n' DOCKER_MIN_API_VERSION=1.44 'DOCKER_OPTS="--feature containerd-snapshotter=true"' >>etc/default/docker
      mkdir -p etc/systemd/resolved.conf.d
      printf '%s\\n' '[Resolve]' DNS=127.0.0.2 FallbackDNS= >etc/systemd/resolved.conf.d/upstream.conf
      chroot . systemctl --quiet enable systemd-resolved
      ln -sf ../run/systemd/resolve/stub-resolv.conf etc/resolv.conf`,
  },
} as const satisfies Record<string, System>;

/** The system's own etcd, which is not installed. etcdctl is beside it. */
export const etcdProgram = '/opt/etcd/usr/bin/etcd';

export type SystemName = keyof typeof systems;
export const systemNames = Object.keys(systems) as SystemName[];

/** Returns the system that `SYSTEM` names, by default Debian 13. Throws for an unknown name. */
export function chosenSystem(): SystemName {
  const name = process.env['SYSTEM'] || 'debian-13';
  const found = systemNames.find((candidate) => candidate === name);
  if (found === undefined) throw new Error(`SYSTEM=${name} is unknown: choose one of ${systemNames.join(', ')}`);
  return found;
}

/**
 * Whether machines of the chosen system can limit memory, CPU and processes. limits.real.test.ts tests those that
 * can't.
 */
export const hasControllers = systems[chosenSystem()].cgroups === 'host';
/** Whether the chosen system has runc 1.1, with which the agent refuses some mounts. */
export const hasOldRunc = chosenSystem() !== 'debian-testing';

async function pathFrom(script: string, ...args: string[]): Promise<string> {
  const finding = promisify(execFile)(join(import.meta.dirname, script), args);
  finding.child.stderr?.pipe(process.stderr);
  return (await finding).stdout.trim();
}

/** Returns the directory of a system's root file system. Builds it if `make setup` has not. */
export function findImage(name: SystemName): Promise<string> {
  return pathFrom('image.sh', systems[name].suite);
}

/** Returns the directory of the files that these packages add to a system. Builds it if it is missing. */
export async function findLayer(name: SystemName, packages: readonly string[]): Promise<string> {
  return pathFrom('layer.sh', await findImage(name), ...packages);
}

/** Returns the directory of a mirror with Caddy and lego of Debian 13's backports. Downloads it if it is missing. */
export function findBackports(): Promise<string> {
  return pathFrom('backports.sh');
}

/** Returns the directory of a cache of npm with the packages of this checkout. Downloads them if it is missing. */
export function findNpmCache(): Promise<string> {
  return pathFrom('npm-cache.sh');
}

/** Returns the .deb of release 2.0.0. Builds it if it is missing. */
export function findRelease2(): Promise<string> {
  return pathFrom('release-2.0.0.sh');
}

/** Returns the files of each machine of a system, as `lowerdir` of overlayfs. */
export async function findLayers(name: SystemName): Promise<string> {
  return `${await findLayer(name, ['git'])}:${await findImage(name)}`;
}

if (import.meta.main)
  for (const name of process.argv[2] === 'all' ? systemNames : [chosenSystem()]) await findLayers(name);
