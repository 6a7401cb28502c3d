// Fills in the defaults of calls and networks.
import { abilitiesOf } from '#model/core/drivers.ts';
import type * as t from '#model/core/generated.ts';

/** Each Docker has these networks. No container is attached to them besides its own bridge. */
export const builtInNetworks: readonly string[] = ['bridge', 'host', 'none'];

/** Returns the networks that a service joins; none outside of a stack. */
export function joinedNetworksOf({ networks, stack }: Pick<t.Service, 'networks' | 'stack'>): readonly string[] {
  return stack === undefined ? [] : (networks ?? [`${stack}_default`]);
}

export type ResolvedTraffic = Required<NonNullable<t.Service['traffic']>>;

/**
 * Returns the settings with which sidecars call a service. By default one attempt may take as long as the whole call.
 */
export function trafficSettingsOf(service: { traffic?: t.Service['traffic'] }): ResolvedTraffic {
  const traffic = service.traffic ?? {};
  const timeout_ms = traffic.timeout_ms ?? 60_000;
  return {
    timeout_ms,
    try_timeout_ms: traffic.try_timeout_ms ?? timeout_ms,
    retries: traffic.retries ?? 1,
    max_requests: traffic.max_requests ?? 1024,
    queue_ms: traffic.queue_ms ?? 1000,
    prefer_local: traffic.prefer_local ?? false,
    peer_id: traffic.peer_id ?? false,
  };
}

/** Returns the mesh mode of a service: `agent` if its instances have a sidecar, else `none`. */
export function meshModeOf({
  kind,
  mesh_mode: mode,
  run,
}: Pick<t.Service, 'kind' | 'mesh_mode' | 'run'>): 'agent' | 'none' {
  return mode ?? (kind === 'job' && run && abilitiesOf(run).isModule ? 'none' : 'agent');
}

/** For the bridges that find no room in the range of their node, unless `docker.network_pool` is set. */
export const defaultNetworkPool = '10.210.0.0/16';
