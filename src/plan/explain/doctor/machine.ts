// Checks settings of this machine that would stop its workloads, or expose them.
import { reasonOf } from '#model/explain/reasons.ts';
import { isRuncFixed } from '#plan/grants/runc.ts';
import type { MachineFacts } from './facts.ts';
import { checkFindings, troubleOf, troublesOf } from './finding.ts';
import { type Finding, isKnown } from '#plan/core/finding.ts';

/** Checks the data directory, the kernel, Docker's settings and the agent's unit. */
export function checkMachine({ dockerd, isolation, migrates, unit, volatile }: MachineFacts): Finding[] {
  const kept = troublesOf(volatile, (value) => [value ? troubleOf(reasonOf('data_in_memory')) : undefined]);
  const handedOn = troublesOf(migrates, (value) => [
    value === false ? troubleOf(reasonOf('connections_reset')) : undefined,
  ]);
  return [
    ...checkFindings('data_dir', kept, 1, 'data_dir is on a disk'),
    ...checkFindings(
      'waiting_connections',
      handedOn,
      isKnown(migrates) && migrates.value === undefined ? 0 : 1,
      'a change of routes resets no connection',
    ),
    ...checkDockerd(dockerd, isKnown(isolation) && isolation.value === 'on'),
    ...checkUnit(unit),
  ];
}

/**
 * Checks Docker's settings and versions. `isIsolated`: the agent's rules close the ports of containers, whatever
 * Docker's version.
 */
function checkDockerd(dockerd: MachineFacts['dockerd'], isIsolated: boolean): Finding[] {
  const count = isKnown(dockerd) && !dockerd.value ? 0 : 1;
  const restarts = troublesOf(dockerd, (engine) => [
    engine?.liveRestore === false ? troubleOf(reasonOf('live_restore_off')) : undefined,
  ]);
  const limits = troublesOf(dockerd, (engine) => [
    engine && engine.missingLimits.length > 0
      ? troubleOf(reasonOf('limits_off', { limits: engine.missingLimits }))
      : undefined,
  ]);
  const reach = troublesOf(dockerd, (engine) => [
    engine && !isIsolated && Number.parseInt(engine.version, 10) < 28
      ? troubleOf(reasonOf('ports_exposed', { version: engine.version }))
      : undefined,
  ]);
  const runtime = troublesOf(dockerd, (engine) => [
    engine && !isRuncFixed(engine.runc) ? troubleOf(reasonOf('runc_old', { version: engine.runc })) : undefined,
  ]);
  return [
    ...checkFindings('live_restore', restarts, count, 'containers keep running while dockerd restarts'),
    ...checkFindings('limits', limits, count, 'Docker enforces the resource limits of containers'),
    ...checkFindings(
      'loopback_ports',
      reach,
      count,
      'only this machine reaches ports of apps that are published on loopback',
    ),
    ...checkFindings('runc', runtime, count, 'runc has the fixes for symlinks in the mounts of containers'),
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
