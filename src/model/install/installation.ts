// The files, users and ports of an installation under systemd. The units in src/package/units name the same.
import { defaultConfigFile } from '#model/nodes/node-files.ts';
import type { Dependency } from './dependencies.ts';

export const installPaths = {
  /** Has `releases/ID` for each kept release, and the links `current` and `previous`. No package owns these files. */
  root: '/opt/photoncloud',
  releases: '/opt/photoncloud/releases',
  current: '/opt/photoncloud/current',
  previous: '/opt/photoncloud/previous',
  settings: '/etc/photoncloud',
  /**
   * Names the RAUC slot on which the node was last active. photoncloud-slot.service reads it, and knows no `data_dir`.
   */
  goodSlot: '/etc/photoncloud/good-slot',
  /** The administrator's configuration of photoncloud-ctl. */
  config: '/etc/photoncloud/config.toml',
  ca: '/etc/photoncloud/ca',
  /** Has `UID.crt` for each user that got a certificate from `install`, which the machine then renews. */
  localUsers: '/etc/photoncloud/local-users',
  store: '/var/lib/photoncloud-store',
  controller: '/var/lib/photoncloud-controller',
  /** Exports of the store from before upgrades. */
  exports: '/var/lib/photoncloud-exports',
  units: '/etc/systemd/system',
  /** Exists while a new release is not ready yet. */
  revertUnit: '/etc/systemd/system/photoncloud-revert.service',
} as const;

/** What a member of etcd has besides its settings. `upload`: a program from the operator, until it is checked. */
export const etcdPaths = {
  program: '/usr/local/bin/photoncloud-etcd',
  upload: '/usr/local/bin/.photoncloud-etcd.new',
  data: '/var/lib/photoncloud-etcd',
  tls: '/etc/photoncloud/etcd',
} as const;

/**
 * The programs with a unit, in the order of their start. A machine runs those whose `settings` exist. Without `user`:
 * root.
 */
export const unitPrograms = {
  'photoncloud-chainfire': { settings: '/etc/photoncloud/store.env', user: 'photoncloud-store' },
  'photoncloud-etcd': { settings: '/etc/photoncloud/etcd.env', user: 'photoncloud-etcd' },
  'photoncloud-controller': { settings: '/etc/photoncloud/controller.toml', user: 'photoncloud-controller' },
  'photoncloud-agent': { settings: defaultConfigFile },
} as const satisfies Record<string, { settings: string; user?: string }>;
export type UnitProgram = keyof typeof unitPrograms;
export const unitProgramNames = Object.keys(unitPrograms) as UnitProgram[];
export const unitUsers = Object.values(unitPrograms).flatMap((program) => ('user' in program ? [program.user] : []));

/** Restores the WireGuard interface before those programs start. It has no process that an upgrade must restart. */
export const wireguardUnit = 'photoncloud-wireguard';
/** Serves the rescue page. It is not enabled: the agent's and the controller's units start it after a crash. */
export const rescueUnit = 'photoncloud-rescue';

/** The HAProxy between the agent and Docker on a hardened machine. */
export const dockerProxy = {
  unit: 'photoncloud-docker-proxy',
  socket: '/run/photoncloud-docker-proxy/docker.sock',
} as const;

export type Unit = UnitProgram | typeof wireguardUnit | typeof rescueUnit | typeof dockerProxy.unit;

/** Where the documentation is after an installation from a package or a tarball. */
export const docsDirectory = `${installPaths.current}/share/doc/photoncloud/docs`;

/** The programs that users start: each has a link in /usr/bin. */
export const linkedPrograms = ['photoncloud-ctl', 'photoncloud-agent'] as const;

/**
 * The short name of photoncloud-ctl. Its symlink belongs to no package, so that it never replaces another program of
 * that name.
 */
export const shortName = 'pcctl';
export const shortLink = { path: `/usr/bin/${shortName}`, target: `${installPaths.current}/photoncloud-ctl` } as const;

export const installPorts = {
  store: 2379,
  storePeers: 2380,
  controller: 8443,
  /** Outside of 9100 to 9999, the ports of Prometheus's exporters. */
  controllerHealth: 8442,
  /** If another program has that port: `install` and `upgrade` must read /readyz. */
  otherControllerHealth: 8441,
  agentHealth: 9101,
  agent: 9102,
  /** Below 1024, so that no other user of the machine can imitate the page, and no controller can need the port. */
  rescue: 911,
  routes: 80,
  secureRoutes: 443,
} as const;

/** The default of `caddy.listen`. */
export const routePorts: readonly number[] = [installPorts.routes, installPorts.secureRoutes];

/** By the answer of `uname -m`. */
export const architectures = { x86_64: 'amd64', aarch64: 'arm64' } as const;
export type Architecture = (typeof architectures)[keyof typeof architectures];

/** The file release.json of a release. */
export interface ReleaseInfo {
  /** The version and a digest of the programs, the same for all architectures. Names the release's directory. */
  id: string;
  version: string;
  /** The newest format that the release understands. */
  format: number;
  arch: Architecture;
  /** Absent in release 2.0.0. An older `upgrade` learns them from here. */
  dependencies?: readonly Dependency[];
}

/** Checks whether a value is a valid release id, and therefore safe in a path and as a word of a script. */
export const isReleaseId = (id: unknown): id is string => typeof id === 'string' && /^\d[\w.~+-]{0,99}$/.test(id);

/**
 * The namespace of the journal for processes that run as units. There, apps cannot displace the entries of the machine.
 */
export const appJournal = 'photoncloud';

/**
 * What to do about a command that needs more of PhotonCloud than photoncloud-ctl, which is all that its npm package
 * has.
 */
export const needsFullPackage =
  'This command needs all of PhotonCloud, not only its CLI: install the .deb, the .rpm or the tarball on a Linux machine, and run it there';

/** The field of the .deb that has the release's format. A machine reads it from apt's lists, before it installs. */
export const formatField = 'PhotonCloud-Format';

/** With this environment variable, dpkg finishes the installation of the .deb, and the machine keeps its release. */
export const keepReleaseVariable = 'PHOTONCLOUD_KEEP_RELEASE';

/** The files with which src/package/install.sh adds the apt repository of PhotonCloud: the key, then the source. */
export const aptRepositoryFiles = [
  '/etc/apt/keyrings/photoncloud.asc',
  '/etc/apt/sources.list.d/photoncloud.sources',
] as const;
