// Decides which changes of the control plane are safe, and the settings of its machines. Each runs a member of etcd and
// a controller.
// Guarantees: refuses a change without a quorum before and after it.
import { commandLine } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import { etcdPaths, installPaths, installPorts } from '#model/install/installation.ts';
import { fixedEtcd, isFlawed } from '#plan/access/etcd-caveats.ts';
import type { Trouble } from '#plan/core/finding.ts';
import { storeFiles } from '#plan/store/store-tls.ts';
import type { MachineFacts } from './facts.ts';
import { failure, type MachineChange, type Planned, planMachine, warning } from './machine-checks.ts';
import { apiInMesh, type MeshPlace } from './wireguard.ts';

export interface Member {
  ip: string;
  /** `joining`: it has no vote yet. */
  state: 'leader' | 'follower' | 'joining' | 'no_quorum' | 'unreachable';
  isEmbedded: boolean;
  /** Absent if it does not respond. */
  version?: string;
}

export const clientUrl = (ip: string): string => `https://${ip}:${installPorts.store}`;
export const peerUrl = (ip: string): string => `https://${ip}:${installPorts.storePeers}`;

export const isHealthy = ({ state }: Pick<Member, 'state'>): boolean => state === 'leader' || state === 'follower';
export const votersOf = (members: readonly Member[]): Member[] => members.filter(({ state }) => state !== 'joining');

/** Returns how many more members may be lost; negative without a quorum. */
export function toleranceOf(members: readonly Member[]): number {
  const voters = votersOf(members);
  return voters.filter(isHealthy).length - (Math.floor(voters.length / 2) + 1);
}

const refusal = (message: string, next: string): PhotonError => new PhotonError('invalid_argument', message, { next });
const removal = (ip: string): string => commandLine('removeControlPlane', { machine: ip });

/** Throws `invalid_argument` unless most members are healthy. */
export function requireQuorum(members: readonly Member[]): void {
  if (toleranceOf(members) < 0)
    throw refusal(
      'the store has no quorum',
      'Start its lost machines. If they are lost permanently, restore a backup: docs/guides/disaster-recovery.md',
    );
}

/**
 * Returns the addresses that must join the control plane, in order: a member that has not finished joining comes first.
 * Empty if all `named` ones are members already. Throws `invalid_argument` without a quorum, for an unhealthy member,
 * or if the result is not three or five machines.
 */
export function planAdd(members: readonly Member[], named: readonly string[]): string[] {
  requireQuorum(members);
  const voters = votersOf(members).map(({ ip }) => ip);
  const unfit = members.find(
    (member) => !isHealthy(member) && (voters.includes(member.ip) || !named.includes(member.ip)),
  );
  if (unfit?.state === 'joining')
    throw refusal(`${unfit.ip} has not finished joining`, `Add it again, or remove it: ${removal(unfit.ip)}`);
  if (unfit)
    throw refusal(`the member ${unfit.ip} is not healthy`, `Repair it, or remove it first: ${removal(unfit.ip)}`);
  // etcd accepts only one member without a vote.
  const joining = [...new Set([...members.map(({ ip }) => ip), ...named])].filter((ip) => !voters.includes(ip));
  const size = voters.length + joining.length;
  if (joining.length === 0 && members.some(({ isEmbedded }) => isEmbedded))
    throw refusal(
      'this cluster has the embedded store',
      `Name two or four other machines: ${commandLine('addControlPlane', { machines: ['MACHINE', 'MACHINE'] })}`,
    );
  if (joining.length > 0 && size !== 3 && size !== 5)
    throw refusal(
      `the control plane would have ${size} machines, but needs three or five`,
      'To replace a machine, remove it first',
    );
  return joining;
}

/** Checks that a member may be removed, and returns the voting members that stay. Throws `invalid_argument`. */
export function planRemove(members: readonly Member[], ip: string): Member[] {
  requireQuorum(members);
  const staying = votersOf(members).filter((member) => member.ip !== ip);
  if (staying.length === 0) throw refusal(`${ip} has the only copy of the store`, 'Add two machines first');
  const lost = staying.filter((member) => !isHealthy(member)).map((member) => member.ip);
  if (toleranceOf(staying) < 0)
    throw refusal(`without ${ip} the store would lose its quorum`, `Repair or remove ${lost.join(' and ')} first`);
  return staying;
}

const seriesOf = (version: string): string => version.split('.', 2).join('.');

/**
 * Checks that etcd in the `added` versions may join the members, and returns a warning about flaws. Throws
 * `invalid_argument`.
 */
export function checkVersions(added: readonly string[], members: readonly Member[]): Trouble[] {
  if (added.length === 0) return [];
  const ancient = added.find((version) => /^([0-2]\.|3\.[0-3]\.)/.test(version));
  if (ancient !== undefined) throw refusal(`etcd ${ancient} is too old`, `Name etcd ${fixedEtcd} with --etcd FILE`);
  const all = [...members.flatMap(({ isEmbedded, version }) => (isEmbedded ? [] : (version ?? []))), ...added];
  const series = [...new Set(all.map(seriesOf))];
  if (series.length > 1)
    throw refusal(`the members would mix etcd ${series.join(' and ')}`, `Name etcd ${series[0]} with --etcd FILE`);
  const flawed = [...new Set(all.filter(isFlawed))];
  if (flawed.length === 0) return [];
  const message = `etcd ${flawed.join(', ')} has known flaws: a compromised node can bypass its permissions`;
  return [warning(message, `update to etcd ${fixedEtcd}: docs/guides/control-plane.md#update-etcd`)];
}

/** Checks a machine that gets a member. `hasEtcdUnit`: the unit of etcd's own package is enabled or runs. */
export function planMember(facts: MachineFacts, hasEtcdUnit: boolean): Planned<MachineChange> {
  // The member takes the port of the embedded store.
  const listeners = facts.listeners.filter(
    ({ owner }) => owner !== 'photoncloud-chainfire.service' && owner !== 'etcd.service',
  );
  const programs = ['photoncloud-etcd', 'photoncloud-controller'] as const;
  const planned = planMachine({ ...facts, listeners }, { programs, isIngress: false });
  const troubles = planned.troubles.filter(({ result }) => result === 'fail');
  const { controller, store, storePeers } = installPorts;
  if (hasEtcdUnit)
    troubles.push(
      failure(
        `etcd.service uses the ports ${store} and ${storePeers}`,
        'if it has no data of yours: systemctl disable --now etcd',
      ),
    );
  if (facts.firewall && facts.firewall.name !== 'ufw')
    troubles.push(
      warning(
        `${facts.firewall.name} is active`,
        `let it accept the TCP port ${controller}, and ${store} and ${storePeers} from the cluster's nodes`,
      ),
    );
  return { troubles, changes: planned.changes.filter(({ change }) => change === 'open_firewall') };
}

/** Returns the environment variables of an etcd member. `members`: the addresses of all members when it joins. */
export function etcdSettings(ip: string, members: readonly string[], peerName: string): Record<string, string> {
  const tls = (prefix: string): Record<string, string> => ({
    [`${prefix}_CERT_FILE`]: `${etcdPaths.tls}/${storeFiles.cert}`,
    [`${prefix}_KEY_FILE`]: `${etcdPaths.tls}/${storeFiles.key}`,
    [`${prefix}_TRUSTED_CA_FILE`]: `${etcdPaths.tls}/${storeFiles.ca}`,
    [`${prefix}_CLIENT_CERT_AUTH`]: 'true',
  });
  return {
    ETCD_NAME: ip,
    ETCD_DATA_DIR: etcdPaths.data,
    ETCD_LISTEN_CLIENT_URLS: clientUrl(ip),
    ETCD_ADVERTISE_CLIENT_URLS: clientUrl(ip),
    ETCD_LISTEN_PEER_URLS: peerUrl(ip),
    ETCD_INITIAL_ADVERTISE_PEER_URLS: peerUrl(ip),
    ETCD_INITIAL_CLUSTER: members.map((member) => `${member}=${peerUrl(member)}`).join(),
    // A member that has lost its data must not start an empty store, which has no permissions.
    ETCD_INITIAL_CLUSTER_STATE: 'existing',
    ...tls('ETCD'),
    ...tls('ETCD_PEER'),
    // Nodes, services and users have certificates of the same CA.
    ETCD_PEER_CERT_ALLOWED_CN: peerName,
    ETCD_ENABLE_GRPC_GATEWAY: 'false',
    // Twice the defaults, as apps share the machine's processors and disk.
    ETCD_HEARTBEAT_INTERVAL: '200',
    ETCD_ELECTION_TIMEOUT: '2000',
    ETCD_PRE_VOTE: 'true',
    ETCD_SNAPSHOT_COUNT: '10000',
    ETCD_LOGGER: 'zap',
    ETCD_LOG_LEVEL: 'warn',
  };
}

/** The parts of controller.toml that differ between machines. */
export interface ControllerFile {
  cluster: { cluster_id: string; endpoints: string[] };
  api?: { listen?: string; names?: string[]; store_endpoints?: string[]; passphrase_file?: string };
  health?: { listen?: string };
}

/** Where a machine that joins keeps the passphrase of the CA, if it has one. */
export const passphraseFile = `${installPaths.settings}/ca-passphrase`;

/**
 * Copies the settings of another controller, with the addresses of this machine. The health endpoint keeps a loopback
 * or wildcard address, and takes another port if its own is in use. `place`: this machine's place in the WireGuard
 * mesh, if any.
 */
export function controllerFileFor(
  other: ControllerFile,
  ip: string,
  portsInUse: readonly number[],
  place?: MeshPlace,
): ControllerFile {
  const { names: _names, store_endpoints: _endpoints, ...api } = other.api ?? {};
  const health = (other.health?.listen ?? `127.0.0.1:${installPorts.controllerHealth}`).replace(
    /^(?!127\.|0\.)[\d.]+:/,
    `${ip}:`,
  );
  const isInUse = portsInUse.some((port) => health.endsWith(`:${port}`));
  return {
    ...other,
    api: {
      ...api,
      listen: `${ip}:${installPorts.controller}`,
      ...(place && apiInMesh(place)),
      ...(api.passphrase_file !== undefined && { passphrase_file: passphraseFile }),
    },
    health: { listen: isInUse ? health.replace(/(?<!\d)\d+$/, String(installPorts.otherControllerHealth)) : health },
  };
}
