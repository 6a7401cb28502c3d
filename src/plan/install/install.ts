// Decides what `install` changes: on a new machine everything, later only what is missing.
// Guarantees: never creates a cluster over the files of another one, and never replaces a file with settings.
import { commandLine } from '#model/core/advice.ts';
import {
  installPaths,
  installPorts,
  type UnitProgram,
  unitProgramNames,
  unitPrograms,
} from '#model/install/installation.ts';
import type { Trouble } from '#plan/core/finding.ts';
import { networkIn, subnetText } from '#plan/core/subnet.ts';
import type { ClusterFiles, MachineFacts } from './facts.ts';
import { describeHardening, type HardeningChange } from './hardening.ts';
import { describeMachineChange, failure, type MachineChange, type Planned, planMachine } from './machine-checks.ts';
import { freeRange, serviceRanges } from './ranges.ts';
import { type MeshPlace, type WireguardFacts, wireguardTroubles } from './wireguard.ts';
import { endpointAt } from '#model/network/wireguard.ts';

export type ClusterChange =
  | { change: 'create_cluster'; serviceRange: string }
  | { change: 'start_wireguard'; place: MeshPlace }
  | { change: 'restore_cluster'; hasJoined: boolean }
  | { change: 'create_users' | 'join' | 'create_recovery_key' | 'harden_cluster' }
  | { change: 'harden_machine'; step: HardeningChange }
  | { change: 'write_settings' | 'start_unit'; program: UnitProgram }
  | { change: 'give_access'; user: string };
export type InstallChange = MachineChange | ClusterChange;

export interface InstallRequest {
  clusterId: string;
  /** Of this machine. */
  ip: string;
  isIngress: boolean;
  /** Absent: the first free one. */
  serviceRange?: string | undefined;
  /** Absent if the cluster has no WireGuard mesh. `isUp`: its unit is enabled and has run. */
  mesh?: { place: MeshPlace; facts: WireguardFacts; isUp: boolean } | undefined;
  /** The time of the backup to restore; absent: none. */
  backupAt?: string | undefined;
  /** What hardens this machine, or repairs that. */
  hardening?: Planned<HardeningChange> | undefined;
  /** Whether the record of the cluster must become hardened, if this machine has its CA. */
  hardensCluster?: boolean;
}

/** Plans the changes that make this machine a new, restored or repaired installation, and lists what prevents them. */
export function planInstall(facts: MachineFacts, files: ClusterFiles, request: InstallRequest): Planned<InstallChange> {
  const { configured } = facts;
  const isRestore = request.backupAt !== undefined;
  // A restore stops all programs.
  const running = isRestore ? [] : facts.running;
  const isUnused = !files.hasStore && !configured.includes('photoncloud-agent');
  const isNew = isRestore || (isUnused && (files.hasUnfinishedStore || !files.hasKeys));
  const hostsStore = isNew || files.hasStore;
  const required: Partial<Record<UnitProgram, boolean>> = {
    'photoncloud-chainfire': hostsStore,
    'photoncloud-controller': hostsStore,
    'photoncloud-agent': hostsStore,
  };
  const programs = unitProgramNames.filter((program) => required[program] === true || configured.includes(program));
  const mustJoin = hostsStore && !files.hasJoined;
  // The store of a killed run may still listen.
  const listeners = facts.listeners.filter(({ port }) => !files.hasUnfinishedStore || port !== installPorts.store);
  const machine = planMachine(
    { ...facts, listeners },
    { programs, isIngress: mustJoin && request.isIngress, isInMesh: !!request.mesh },
  );
  const mesh = planMesh(facts, request, isNew);
  const newCluster = isRestore ? planRestore(facts, files) : planCluster(facts, request);
  const cluster = isNew ? newCluster : { troubles: checkFiles(facts, files), changes: [] };
  const controlPlanePrograms = programs.filter((program) => program !== 'photoncloud-agent');
  const startIfStopped = (program: UnitProgram): ClusterChange[] =>
    programs.includes(program) && !running.includes(program) ? [{ change: 'start_unit', program }] : [];

  const { hardening = { changes: [], troubles: [] } } = request;

  const changes: InstallChange[] = [
    ...machine.changes,
    ...hardening.changes.map((step) => ({ change: 'harden_machine', step }) as const),
    ...mesh.changes,
    ...cluster.changes,
    ...(controlPlanePrograms.length > 0 && (isNew || !files.hasUsers) ? [{ change: 'create_users' } as const] : []),
    ...controlPlanePrograms
      .filter((program) => !configured.includes(program))
      .map((program) => ({ change: 'write_settings', program }) as const),
    ...controlPlanePrograms.flatMap(startIfStopped),
    ...(request.hardensCluster && (isNew || files.hasCa) ? [{ change: 'harden_cluster' } as const] : []),
    ...(mustJoin ? [{ change: 'join' } as const] : []),
    ...startIfStopped('photoncloud-agent'),
    ...((isNew || files.hasCa) && files.userWithoutAccess !== undefined
      ? [{ change: 'give_access', user: files.userWithoutAccess } as const]
      : []),
    // Last, so that the key is at the end of the output.
    ...(!isRestore && (isNew || (files.hasCa && !files.hasRecoveryKey))
      ? [{ change: 'create_recovery_key' } as const]
      : []),
  ];
  return { troubles: [...machine.troubles, ...hardening.troubles, ...mesh.troubles, ...cluster.troubles], changes };
}

function planMesh({ networks }: MachineFacts, { mesh }: InstallRequest, isNew: boolean): Planned<ClusterChange> {
  if (!mesh) return { troubles: [], changes: [] };
  const { facts, isUp, place } = mesh;
  const changes: ClusterChange[] = isNew || !isUp ? [{ change: 'start_wireguard', place }] : [];
  return { troubles: wireguardTroubles(facts, networks, place.range), changes };
}

/** Plans a new cluster with the requested range of service addresses, or the first free one. An overlap fails. */
function planCluster({ networks }: MachineFacts, { serviceRange: named }: InstallRequest): Planned<ClusterChange> {
  const serviceRange = named ?? freeRange(serviceRanges, networks) ?? serviceRanges[0];
  const used = networkIn(serviceRange, networks);
  const message =
    used && `the range of services ${serviceRange} overlaps the network ${subnetText(used)} of this machine`;
  return {
    troubles: message === undefined ? [] : [failure(message, 'choose another with --service-range')],
    changes: [{ change: 'create_cluster', serviceRange }],
  };
}

/** Plans an install from a backup. An existing store, an interrupted install or a member of etcd prevents it. */
function planRestore(
  { configured }: MachineFacts,
  { hasJoined, hasStore, hasUnfinishedStore }: ClusterFiles,
): Planned<ClusterChange> {
  const replace = `to replace it: systemctl stop photoncloud-chainfire; mv ${installPaths.store} ${installPaths.store}.old (of a mount point, move its content)`;
  const { settings } = unitPrograms['photoncloud-etcd'];
  const leave = `restore on another machine. If most members are lost permanently, continue here, with this machine's volumes: ${commandLine('uninstall')}; mv ${settings} ${settings}.old`;
  const troubles = [
    hasStore &&
      failure(`this machine has a store: ${installPaths.store}`, `to continue with it, omit --restore; ${replace}`),
    hasUnfinishedStore &&
      failure(
        'an install was interrupted on this machine',
        `delete its files: ${commandLine('uninstall', { purge: true })}`,
      ),
    configured.includes('photoncloud-etcd') && failure('this machine is a member of etcd', leave),
  ];
  return {
    troubles: troubles.filter((trouble) => trouble !== false),
    changes: [{ change: 'restore_cluster', hasJoined }],
  };
}

/**
 * Checks that a machine has both the CA and the store of its cluster. An empty store in place of a lost one would hide
 * the loss.
 */
function checkFiles({ configured }: MachineFacts, { hasCa, hasStore }: ClusterFiles): Trouble[] {
  const advice = `restore its backup: ${commandLine('install', { restore: 'FILE' })} (see ${installPaths.controller}/backups). To delete the cluster instead: ${commandLine('uninstall', { purge: true })}`;
  if (hasStore && !hasCa) return [failure(`the CA of this cluster is missing: ${installPaths.ca}`, advice)];
  if (!hasStore && (configured.length === 0 || configured.includes('photoncloud-chainfire')))
    return [
      failure(
        `${installPaths.settings} has the files of a cluster, but its store is missing: ${installPaths.store}`,
        advice,
      ),
    ];
  return [];
}

/** Describes a change of the installation for the operator. */
export function describeChange(change: InstallChange, { backupAt, clusterId, ip, isIngress }: InstallRequest): string {
  switch (change.change) {
    case 'create_cluster':
      return `create the cluster ${clusterId} at ${ip}, with its CA and its store; services get addresses in ${change.serviceRange}`;
    case 'restore_cluster':
      return `restore the cluster ${clusterId} at ${ip}, with its CA and its store, from the backup of ${backupAt}`;
    case 'start_wireguard':
      return `start the WireGuard interface, with ${change.place.address} in ${change.place.range}; other machines dial ${endpointAt(change.place.endpoint)}`;
    case 'create_recovery_key':
      return 'create the recovery key, for daily backups';
    case 'harden_machine':
      return describeHardening(change.step);
    case 'harden_cluster':
      return 'harden the cluster: new apps get a strict sandbox, and machines that join are hardened too';
    case 'create_users':
      return 'create users for the store and the controller';
    case 'write_settings':
      return `write ${unitPrograms[change.program].settings}`;
    case 'start_unit':
      return `start ${change.program}.service`;
    case 'join':
      return `join this machine as ${isIngress ? 'an ingress node' : 'a node'}`;
    case 'give_access':
      return `give the user ${change.user} the role operator, in ~/.config/photoncloud`;
    default:
      return describeMachineChange(change);
  }
}
