// Containers that run a command for a running app, in place of Docker's EXEC. Pure.
// Guarantees: such a container has the app's image, user, variables, mounts, network and processes, and no right that
// the app lacks. Files outside of mounts are its own. None starts for an instance that leaves or is refused.
import { driverOf } from '#model/core/drivers.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { containerCheckOf } from '#plan/apps/health/container-check.ts';
import type { EarlyCheckTarget } from '#plan/apps/health/probing.ts';
import { runKey } from '#plan/apps/health/readiness-and-crashes.ts';
import { isEnding, type LocalInstance } from '#plan/core/node/local-instance.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';
import type { Unit, UnitSpec } from '#plan/core/unit.ts';
import { joinedResolvConfOf } from '#plan/network/names/resolv-conf.ts';
import { unitSpecOf } from './next-step.ts';

/** The options that a container beside the app has too. With a GPU, NVIDIA's runtime would write files to it. */
const sharedOptions: ReadonlySet<string> = new Set(
  'cpu_shares cpuset device_cgroup_rules devices files group_add ipc pid privileged shm_bytes ulimits unset_env working_dir'.split(
    ' ',
  ),
);

/** Returns the running container of an instance, if another one may start beside it. */
export function joinableUnitOf(work: LocalInstance): Unit | undefined {
  const unit = work.unit.known ? work.unit.value : undefined;
  const isCurrent = unit?.state === 'running' && unit.labels.revision === (work.assignment.revision ?? '');
  return isCurrent && !isEnding(work) && !work.refusal ? unit : undefined;
}

/**
 * Returns the spec of a container that runs `command` beside `unit`. `purpose`: unique among those of one run of the
 * unit.
 */
export function besideSpecOf(
  snapshot: NodeSnapshot,
  work: LocalInstance,
  unit: Unit,
  purpose: string,
  command: string[],
): UnitSpec {
  const app = unitSpecOf(snapshot, work, undefined);
  const {
    check: _check,
    dns: _dns,
    publications: _all,
    publish: _port,
    publishExtra: _ports,
    resolvConf: _file,
    ...own
  } = app;
  const options = Object.entries(app.container ?? {}).filter(([name]) => sharedOptions.has(name));
  const join = { service: app.labels.service, network: true, pid: app.container?.pid !== 'host' };
  const name = `beside-${sha256Hex(`${runKey(unit)}/${purpose}`).slice(0, 16)}`;
  return {
    ...own,
    labels: { ...app.labels, instance: name },
    order: name,
    command,
    args: [],
    joined: unit.id,
    ...joinedResolvConfOf({ ...work.assignment.run, join }, unit),
    // It has no tmpfs of the app.
    sandbox: { ...app.sandbox, readOnlyRoot: false },
    container: { ...Object.fromEntries(options), join, attached: true },
  };
}

/** A container takes the engine much more work than a check in the app's own. */
const minPauseMs = 2000;

/**
 * Returns the check that the agent runs itself until an app passes for the first time; undefined if the engine checks
 * soon enough. The pause grows with the age of the app, as a check that needs a file of the app's own container never
 * passes there.
 */
export function earlyCheckOf(snapshot: NodeSnapshot, work: LocalInstance): EarlyCheckTarget | undefined {
  const unit = joinableUnitOf(work);
  const driver = driverOf(work.assignment);
  const check = containerCheckOf(work.assignment);
  const { late } = unit?.health ?? {};
  if (!unit || !late || !driver || !check || work.memory.probe?.ready) return undefined;
  const ageMs = Math.abs(snapshot.nowMs - (unit.startedAt ?? snapshot.nowMs));
  return {
    type: 'beside',
    driver,
    spec: besideSpecOf(snapshot, work, unit, 'check', late.command),
    timeoutMs: late.timeoutMs,
    pauseMs: Math.max(minPauseMs, check.startIntervalMs, ageMs / 2),
  };
}
