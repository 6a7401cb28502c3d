// Converts the engine's description of a container to a Unit. Pure.
import type Docker from 'dockerode';
import { withoutPassword } from '#agent/drivers/docker/api/errors.ts';
import { volumePrefixOf } from '#model/volumes/slot-volumes.ts';
import { maxStartIntervalS } from '#plan/apps/health/container-check.ts';
import type { Subnet } from '#plan/core/subnet.ts';
import type { Unit, UnitState } from '#platform/ports.ts';
import type { CheckFailure, UnitHealth } from '#plan/core/unit.ts';
import { labelsOf, resolvConfTarget } from './container-spec.ts';
import { writtenBy } from './mounts.ts';
import { reachableAddress } from './networks.ts';

const states: Record<string, UnitState> = {
  created: 'created',
  running: 'running',
  paused: 'running',
  restarting: 'running',
};

/** Returns the endpoints of a container without those on external networks. */
function ownEndpointsOf({
  HostConfig: host,
  NetworkSettings: { Networks: networks },
}: Docker.ContainerInspectInfo): Docker.NetworkInfo[] {
  const own = networks?.[host.NetworkMode ?? ''];
  return own ? [own] : Object.values(networks ?? {});
}

/** Returns the address that the container has at each start; undefined if the engine chooses one. */
export function fixedAddressOf(found: Docker.ContainerInspectInfo): string | undefined {
  for (const { IPAMConfig } of ownEndpointsOf(found)) {
    const { IPv4Address: address } = (IPAMConfig ?? {}) as { IPv4Address?: string };
    if (address) return address;
  }
  return undefined;
}

/** Returns the id of the container whose namespaces it joins. */
export function joinedId({ HostConfig: host }: Docker.ContainerInspectInfo): string | undefined {
  return [host.NetworkMode, host.PidMode].find((mode) => mode?.startsWith('container:'))?.split(':')[1];
}

const healthStates = ['starting', 'healthy', 'unhealthy'] as const;
/** Docker's default for both the interval and the timeout. */
const defaultMs = 30_000;
const nanosPerMs = 1_000_000;

/**
 * Returns the health of a running container; undefined if it has no health check. `note` is from the output of a passed
 * check. `late` has the command that the agent may run itself during the start, if the engine would wait long.
 */
function healthOf({ State, Config }: Docker.ContainerInspectInfo): UnitHealth | undefined {
  const { Health: health, StartedAt } = State;
  const state = healthStates.find((state) => state === health?.Status);
  if (!health || !state) return undefined;
  const last = health.Log?.at(-1);
  // The engine keeps the results of previous starts.
  const failed = last && last.ExitCode !== 0 && Date.parse(last.Start) >= Date.parse(StartedAt);
  const timeoutMs = (Config.Healthcheck?.Timeout ?? 0) / nanosPerMs || defaultMs;
  const [, note] = (last?.ExitCode === 0 && /^note: ([ -~]{1,60})/.exec(last.Output)) || [];
  const command = state === 'starting' ? lateCommandOf(Config) : undefined;
  return {
    state,
    failures: health.FailingStreak,
    ...(failed && { failure: failureOf(last, timeoutMs) }),
    ...(note !== undefined && { note }),
    ...(command && { late: { command, timeoutMs } }),
  };
}

/** Returns the health command of a container whose engine waits a long interval for it, even during the start. */
function lateCommandOf(
  config: Docker.ContainerInspectInfo['Config'] & { Shell?: string[] | null },
): string[] | undefined {
  const { Interval: interval = 0, StartInterval: early, Test: [kind, ...words] = [] } = config.Healthcheck ?? {};
  if (early || (interval / nanosPerMs || defaultMs) <= 1000 * maxStartIntervalS) return undefined;
  if (kind === 'CMD-SHELL') return [...(config.Shell ?? ['/bin/sh', '-c']), ...words];
  return kind === 'CMD' && words.join() !== '' ? words : undefined;
}

type CheckResult = NonNullable<Docker.ContainerInspectInfo['State']['Health']>['Log'][number];

function failureOf({ ExitCode, Output, Start, End }: CheckResult, timeoutMs: number): CheckFailure {
  if (ExitCode > 0) return { exitCode: ExitCode, output: Output };
  return { output: Output, ...(Date.parse(End) - Date.parse(Start) >= timeoutMs && { timeoutMs }) };
}

/**
 * Converts a container to a Unit. `host`: subnets of this machine. `oomKills`: from events, as its description has no
 * count.
 */
export function unitOf(found: Docker.ContainerInspectInfo, host: readonly Subnet[], oomKills = 0): Unit {
  const state = states[found.State.Status] ?? 'exited';
  // The agent fixes an address only on bridges that this machine has.
  const address = fixedAddressOf(found) ?? reachableAddress(ownEndpointsOf(found), host);
  const resolvConf = found.HostConfig.Mounts?.find(({ Target }) => Target === resolvConfTarget)?.Source;
  const dns = (found.HostConfig.Dns ?? []) as string[];
  const joined = joinedId(found);
  const startedAt = Date.parse(found.State.StartedAt);
  const endedAt = Date.parse(found.State.FinishedAt);
  const health = state === 'running' ? healthOf(found) : undefined;
  const imageVolumes = found.HostConfig.Mounts?.map(({ Source }) => Source).filter(
    (source) => volumePrefixOf(source) !== undefined,
  );
  return {
    id: found.Id,
    labels: labelsOf(found.Config.Labels),
    state,
    // The engine reports "never" as a date in year 1.
    ...(startedAt > 0 ? { startedAt } : {}),
    ...(state === 'exited' && endedAt > 0 ? { endedAt } : {}),
    ...(state === 'exited'
      ? { exitCode: found.State.ExitCode, oomKills: Math.max(oomKills, found.State.OOMKilled ? 1 : 0) }
      : {}),
    ...(state === 'running' && oomKills > 0 && { oomKills }),
    ...(found.State.Error ? { error: withoutPassword(found.State.Error) } : {}),
    ...(state === 'running' && found.State.Pid > 0 ? { pid: found.State.Pid } : {}),
    ...(address === undefined ? {} : { address }),
    ...(found.HostConfig.NetworkMode === 'host' && { hasHostNetwork: true as const }),
    ...(joined === undefined ? {} : { joined }),
    ...(resolvConf === undefined ? {} : { resolvConf }),
    ...(dns.length === 0 ? {} : { dns }),
    ...(imageVolumes?.length && { imageVolumes }),
    written: writtenBy(found).map(({ source }) => source),
    ...(health && { health }),
  };
}
