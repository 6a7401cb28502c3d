// Converts Podman's description of a container to Docker's. Pure.
import type Docker from 'dockerode';
import { parseJsonObject } from '#model/core/json.ts';
import { type Requested, requestedLabel } from './spec.ts';

type Container = Docker.ContainerInspectInfo;
type Health = NonNullable<Container['State']['Health']>;

const nanosPerMs = 1_000_000;
/** Podman keeps no more results. */
const keptChecks = 5;
/** Each check starts a new process of Podman, which is late on a busy machine. */
const lateMs = 10_000;
/** As Docker reports a container that ran when its machine stopped. */
const lostExitCode = 255;

/** Returns the settings that the agent requested for a container; undefined for that of another program. */
export function requestedOf({ Config: config }: Container): Requested | undefined {
  const requested = parseJsonObject(config.Labels?.[requestedLabel]) as Partial<Requested> | undefined;
  return requested?.HostConfig && (requested as Requested);
}

/** Converts Podman's description of a container into the one that Docker would give. */
export function asDockerDescribes(found: Container, nowMs: number): Container {
  const { HostConfig = found.HostConfig, NetworkingConfig: config, StdinOnce = false } = requestedOf(found) ?? {};
  const networks = Object.entries(found.NetworkSettings.Networks ?? {}).map(([name, network]) => [
    name,
    { ...network, IPAMConfig: config?.EndpointsConfig?.[name]?.IPAMConfig },
  ]);
  const { Health: _, ...state } = stateOf(found.State);
  const health = state.Running ? healthOf(found, nowMs) : undefined;
  return {
    ...found,
    HostConfig,
    Config: { ...found.Config, StdinOnce },
    NetworkSettings: {
      ...found.NetworkSettings,
      Networks: Object.fromEntries(networks) as Container['NetworkSettings']['Networks'],
    },
    State: { ...state, ...(health && { Health: health }) },
  };
}

/** Converts Podman's state of a container into the state that Docker would report. */
function stateOf(state: Container['State']): Container['State'] {
  if (state.Status === 'stopping') return { ...state, Status: 'running', Running: true };
  const startedAt = Date.parse(state.StartedAt);
  const endedAt = Date.parse(state.FinishedAt);
  if (state.Status !== 'created' || !(startedAt > 0)) return state;
  // After a boot, Podman calls it new. A task would then run a second time.
  return {
    ...state,
    Status: 'exited',
    ...(endedAt < startedAt && { ExitCode: lostExitCode, FinishedAt: '0001-01-01T00:00:00Z' }),
  };
}

/** Returns how long one check of Podman may take in all; undefined if the container has none. */
export function healthLimitMs({ Config: { Healthcheck: check } }: Container): number | undefined {
  return check?.Test && check.Test[0] !== 'NONE' ? (check.Timeout ?? 0) / nanosPerMs + lateMs : undefined;
}

/**
 * Returns the health as Docker would. Podman counts no check that hangs, and no failure in the start period even after
 * a pass, so this adds both to the failing streak. Undefined if the container has no health check.
 */
function healthOf({ Config: config, State: state }: Container, nowMs: number): Health | undefined {
  const { Interval = 0, Retries: retries = 1, StartPeriod = 0, Test: test, Timeout = 0 } = config.Healthcheck ?? {};
  if (!state.Health || !test || test[0] === 'NONE') return undefined;
  const startedAt = Date.parse(state.StartedAt);
  const log = (state.Health.Log ?? []).filter(({ Start }) => Date.parse(Start) >= startedAt);
  const status = log.length === 0 ? 'starting' : state.Health.Status;
  const failuresInLog = log.length - 1 - log.findLastIndex(({ ExitCode }) => ExitCode === 0);
  const podmanStreak = Math.min(state.Health.FailingStreak, failuresInLog < keptChecks ? failuresInLog : Infinity);
  const endedFailures =
    status === 'healthy' ? Math.max(podmanStreak, failuresInLog < keptChecks ? failuresInLog : retries) : podmanStreak;
  const graceEnd = status === 'starting' ? startedAt + StartPeriod / nanosPerMs : 0;
  const silentSince = Math.max(Date.parse(log.at(-1)?.End ?? state.StartedAt), graceEnd);
  const hungChecks = Math.max(0, Math.floor((nowMs - silentSince - lateMs) / ((Interval + Timeout) / nanosPerMs)));
  const Start = new Date(silentSince).toISOString();
  const End = new Date(nowMs).toISOString();
  return {
    Status: endedFailures + hungChecks >= retries ? 'unhealthy' : status,
    FailingStreak: endedFailures + hungChecks,
    Log: hungChecks === 0 ? log : [...log, { Start, End, ExitCode: -1, Output: 'it has not ended within its timeout' }],
  };
}

/**
 * Returns /etc/hosts as Docker writes it on a bridge. Podman adds all names of the machine, which would hide those of
 * services.
 */
export function hostsOf(found: Container): string {
  const {
    Gateway: gateway,
    GlobalIPv6Address: six,
    IPAddress: four,
  } = Object.values(found.NetworkSettings.Networks)[0] ?? {};
  const extra = ((requestedOf(found)?.HostConfig.ExtraHosts ?? []) as string[]).map((line) => {
    const [name, address] = line.split(/:(.*)/, 2);
    return `${address === 'host-gateway' ? gateway : address}\t${name}`;
  });
  const own = [four, six].flatMap((address) => (address ? `${address}\t${found.Config.Hostname}` : []));
  return `${['127.0.0.1\tlocalhost', '::1\tlocalhost ip6-localhost ip6-loopback', ...extra, ...own].join('\n')}\n`;
}
