// The address that moves between the ingress nodes.
import { addressKindOf, isNumericHost } from '#model/core/address.ts';
import type { ClusterMeta } from '#model/core/generated.ts';
import type { Refuse } from '#model/core/problem.ts';
import { isInServiceRange, parseServiceRange, serviceRangeOf } from '#model/network/service-range.ts';
import { anyMeshOf } from '#model/network/wireguard.ts';

/** Returns the floating address of a cluster; undefined in a trial restore (drill), as the original still uses it. */
export function floatingAddressOf(meta: ClusterMeta | undefined): string | undefined {
  return meta?.restore?.is_drill ? undefined : meta?.floating_address;
}

/** Refuses a floating address that is not unicast, or that lies in the service range or the WireGuard mesh. */
export function checkFloatingAddress(meta: ClusterMeta, refuse: Refuse): void {
  const { floating_address: address } = meta;
  if (address === undefined || !isNumericHost(address)) return;
  const ranges = [serviceRangeOf(meta), parseServiceRange(anyMeshOf(meta) ?? '')];
  if (addressKindOf(address) !== 'unicast')
    refuse(
      '$.floating_address',
      address,
      'address',
      `must be an IPv4 address that clients can reach; found ${address}`,
    );
  else if (ranges.some((range) => range && isInServiceRange(range, address)))
    refuse(
      '$.floating_address',
      address,
      'address',
      `must be outside service_range and the WireGuard mesh; found ${address}`,
    );
}
