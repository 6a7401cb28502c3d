// Finds the machine on which a controller runs.
import { isIp } from '#model/core/address.ts';
import type { Controller } from '#model/core/generated.ts';

const addressesIn = (urls: readonly string[]): string[] =>
  urls.map((url) => URL.parse(url)?.hostname ?? '').filter((host) => isIp(host));

/**
 * Returns the addresses of a controller's machine. That of a member of the store is also in its first endpoint, if its
 * API has only names.
 */
export function hostsOfController({ api, endpoints }: Pick<Controller, 'api' | 'endpoints'>): string[] {
  return addressesIn(addressesIn(api).length > 0 ? api : endpoints.slice(0, 1));
}
