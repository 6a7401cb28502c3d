// Checks settings of this machine that would stop its workloads, or expose them.
import type { Node } from '#model/core/generated.ts';
import { reasonOf } from '#model/explain/reasons.ts';
import { isRuncFixed } from '#plan/grants/runc.ts';
import { checkProxmox } from '#plan/install/proxmox.ts';
import type { MachineFacts } from './facts.ts';
import { checkFindings, troubleOf, troublesOf } from './finding.ts';
import { type Finding, isKnown, type Known } from '#plan/core/finding.ts';

/** Checks the data directory, the kernel, Docker's settings and the agent's unit. */
export function checkMachine({
  dockerd,
  isolation,
  migrates: migratesConnections,
  unit,
  volatile: isDataInMemory,
}: MachineFacts): Finding[] {
  const dataDirTroubles = troublesOf(isDataInMemory, (value) => [
    value ? troubleOf(reasonOf('data_in_memory')) : undefined,
  ]);
  const migrationTroubles = troublesOf(migratesConnections, (value) => [
    value === false ? troubleOf(reasonOf('connections_reset')) : undefined,
  ]);
  return [
    ...checkFindings('data_dir', dataDirTroubles, 1, 'data_dir is on a disk'),
    ...checkFindings(
      'waiting_connections',
      migrationTroubles,
      isKnown(migratesConnections) && migratesConnections.value === undefined ? 0 : 1,
      'a change of routes resets no connection',
    ),
    ...checkDockerd(dockerd, isKnown(isolation) && isolation.value === 'on'),
    ...checkUnit(unit),
  ];
}

/** Checks what this node breaks on a host of Proxmox VE. Empty on other machines. */
export function checkProxmoxHost({ proxmox }: MachineFacts, nodes: Known<readonly Node[]>, nodeId: string): Finding[] {
  if (!proxmox) return [];
  const node = isKnown(nodes) ? nodes.value.find(({ node_id: id }) => id === nodeId) : undefined;
  const isIngress = node?.roles?.includes('ingress') === true;
  const troubles = troublesOf(proxmox, (facts) => (facts ? checkProxmox(facts, isIngress) : []));
  return checkFindings('proxmox', troubles, 1, 'no policy of Docker drops the IPv4 packets of bridged guests');
}

/**
 * Checks Docker's settings and versions. `isIsolated`: the agent's rules close the ports of containers, whatever
 * Docker's version.
 */
function checkDockerd(dockerd: MachineFacts['dockerd'], isIsolated: boolean): Finding[] {
  const engineCount = isKnown(dockerd) && !dockerd.value ? 0 : 1;
  const restarts = troublesOf(dockerd, (engine) => [
    engine?.liveRestore === false ? troubleOf(reasonOf('live_restore_off')) : undefined,
  ]);
  const limits = troublesOf(dockerd, (engine) => [
    engine && engine.missingLimits.length > 0
      ? troubleOf(reasonOf('limits_off', { limits: engine.missingLimits }))
      : undefined,
  ]);
  // Before version 28, Docker lets other machines reach ports that are published on loopback.
  const reach = troublesOf(dockerd, (engine) => [
    engine && !isIsolated && Number.parseInt(engine.version, 10) < 28
      ? troubleOf(reasonOf('ports_exposed', { version: engine.version }))
      : undefined,
  ]);
  const runtime = troublesOf(dockerd, (engine) => [
    engine && !isRuncFixed(engine.runc) ? troubleOf(reasonOf('runc_old', { version: engine.runc })) : undefined,
  ]);
  return [
    ...checkFindings('live_restore', restarts, engineCount, 'containers keep running while dockerd restarts'),
    ...checkFindings('limits', limits, engineCount, 'Docker enforces the resource limits of containers'),
    ...checkFindings(
      'loopback_ports',
      reach,
      engineCount,
      'only this machine reaches ports of apps that are published on loopback',
    ),
    ...checkFindings('runc', runtime, engineCount, 'runc has the fixes for symlinks in the mounts of containers'),
  ];
}

/** Checks that the agent's systemd unit leaves its processes running when the agent restarts. */
function checkUnit(unit: MachineFacts['unit']): Finding[] {
  const troubles = troublesOf(unit, (found) => [
    found && found.killMode !== 'process' && found.killMode !== 'none'
      ? troubleOf(reasonOf('kill_mode', { unit: found.name, mode: found.killMode }))
      : undefined,
  ]);
  return checkFindings(
    'kill_mode',
    troubles,
    isKnown(unit) && !unit.value ? 0 : 1,
    'processes keep running while the agent restarts',
  );
}
