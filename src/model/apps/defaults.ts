// Fills in the defaults of a service: its health check, its rollouts, its replicas, its drain and its dependencies.
import type * as t from '#model/core/generated.ts';
import { claimedPortsOf, type PortsSpec } from '#model/network/ports.ts';
import { machinePortsOf } from '#model/network/publish.ts';
import { dataVolumes, writesSharedStorage } from '#model/volumes/mounts.ts';
import { hasExternalAddress } from './run.ts';

/**
 * `restart_after_s` has no default: without it an unhealthy instance keeps running. `max_status` is only for `http`.
 */
export type ResolvedHealth = t.Health &
  Required<Omit<t.Health, 'restart_after_s' | 'start_interval_s' | 'command' | 'max_status'>>;

/**
 * Returns the health check of a service with its defaults; without a `protocol`, it has no port to probe. For a gRPC
 * probe, `path` is the name of the gRPC service; '' checks the whole server.
 */
export function healthOf(
  service: Pick<t.Service, 'health'> & { protocol: t.Service['protocol'] | undefined },
): ResolvedHealth {
  const health = service.health ?? {};
  const type = health.type ?? (health.command ? 'command' : (service.protocol ?? 'none'));
  // Nothing says that the app has a page at `/`, so only an error of the server counts against it.
  const maxStatus = health.max_status ?? (health.type === undefined && health.path === undefined ? 499 : 399);
  return {
    type,
    ...(health.command && { command: health.command }),
    path: health.path ?? (type === 'http' ? '/' : ''),
    ...(type === 'http' && { max_status: maxStatus }),
    interval_s: health.interval_s ?? 5,
    // A command also needs time to start, and Docker allows this much.
    timeout_s: health.timeout_s ?? (type === 'command' ? 30 : 2),
    healthy_after: health.healthy_after ?? 1,
    unhealthy_after: health.unhealthy_after ?? 3,
    start_period_s: health.start_period_s ?? 30,
    ...(health.start_interval_s !== undefined && { start_interval_s: health.start_interval_s }),
    ...(health.restart_after_s !== undefined && { restart_after_s: health.restart_after_s }),
  };
}

/**
 * Returns the health check for instances of a revision. If the service or the revision checks by command, the
 * revision's check stays, because a command is part of the container: only `restart_after_s` follows the service.
 */
export function healthOfRevision(service: t.Health | undefined, revision: t.Health | undefined): t.Health | undefined {
  if (!service?.command && !revision?.command) return service;
  const { restart_after_s: _previous, ...kept } = revision ?? {};
  return { ...kept, ...(service?.restart_after_s !== undefined && { restart_after_s: service.restart_after_s }) };
}

export type ResolvedUpdate = Required<Omit<NonNullable<t.Service['update']>, 'follow'>>;

/**
 * Returns a service's update settings with defaults. Default order: stop-first if old and new can't run side by side
 * (fixed host port, writable local volume, sole writer of shared storage, joined network) or `max_surge` is 0, else
 * start-first. A writable local volume, a shared one with `stop_after_s`, a fixed published port and a fixed address on
 * an external network always force stop-first, with one instance unavailable.
 */
export function updateSettingsOf(
  service: PortsSpec & Pick<t.Service, 'disconnect' | 'mode' | 'replicas' | 'subsets' | 'update'>,
  hasImageVolumes = false,
): ResolvedUpdate {
  const update = service.update ?? {};
  const hasData = hasImageVolumes || dataVolumes(service.run).length > 0;
  // With subsets, the name of a slot leads to one instance.
  const mustStopFirst =
    hasData ||
    (service.disconnect?.stop_after_s !== undefined && writesSharedStorage(service.run)) ||
    service.subsets !== undefined ||
    hasExternalAddress(service.run) ||
    machinePortsOf(service.run).length > 0;
  const overridesStartFirst = mustStopFirst && update.order === 'start-first';
  const maxSurge = update.max_surge ?? 1;
  const asksForOverlap = update.max_unavailable === 0 || (update.canary ?? 0) > 0;
  const prefersStopFirst =
    mustStopFirst ||
    (hasSoleWriter(service) && !asksForOverlap) ||
    claimedPortsOf(service).length > 0 ||
    service.run?.join?.network === true ||
    service.run?.unit !== undefined;
  const defaultOrder = prefersStopFirst || maxSurge === 0 ? 'stop-first' : 'start-first';
  const order = overridesStartFirst ? 'stop-first' : (update.order ?? defaultOrder);
  const maxUnavailable = update.max_unavailable ?? (order === 'stop-first' ? 1 : 0);
  return {
    order,
    max_unavailable: overridesStartFirst ? Math.max(1, maxUnavailable) : maxUnavailable,
    max_surge: maxSurge,
    min_ready_s: update.min_ready_s ?? 0,
    deadline_s: update.deadline_s ?? 600,
    auto_rollback: update.auto_rollback ?? false,
    verify: update.verify ?? true,
    canary: update.canary ?? 0,
    paused: update.paused ?? false,
  };
}

/** Checks whether a service has one replica, which writes to shared storage. */
export function hasSoleWriter({ mode, replicas = 1, run }: Pick<t.Service, 'mode' | 'replicas' | 'run'>): boolean {
  return replicas === 1 && mode !== 'global' && writesSharedStorage(run);
}

/** Returns the number of instances of a managed service. */
export function replicasOf(service: Pick<t.Service, 'replicas' | 'stopped'>): number {
  return service.stopped ? 0 : (service.replicas ?? 1);
}

/** Checks whether a service runs one instance on each node, and not `replicas` of them. False if it is stopped. */
export function isGlobal({ mode, stopped }: Pick<t.Service, 'mode' | 'stopped'>): boolean {
  return mode === 'global' && !stopped;
}

/** Returns the services that new instances wait for, until they are ready or until they have started. */
export function dependenciesOf({ after = [], after_started: started = [], run }: Dependent): string[] {
  return [...new Set([...after, ...started, ...(run?.join ? [run.join.service] : [])])];
}

/** The fields that name the services that a service waits for. */
type Dependent = Pick<t.Service, 'after' | 'after_started' | 'run' | 'stack'>;

/** Returns the field that makes a service wait for the service `name`. */
export function dependencyFieldOf({ after, run }: Dependent, name = ''): 'after' | 'after_started' | 'run.join' {
  if (after?.includes(name)) return 'after';
  return run?.join?.service === name ? 'run.join' : 'after_started';
}

/** Returns the state that the controller requests for an instance. */
export function desiredOf(instance: Pick<t.ServiceInstance, 'desired'>): NonNullable<t.ServiceInstance['desired']> {
  return instance.desired ?? 'running';
}

/** Returns how many seconds a draining instance may keep its connections. */
export function drainSecondsOf(service: Pick<t.Service, 'drain_s'>): number {
  return service.drain_s ?? 30;
}
