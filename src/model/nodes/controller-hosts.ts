// Finds the machine on which a controller runs.
import { isIp } from '#model/core/address.ts';
import type { Controller } from '#model/core/generated.ts';

const addressesIn = (urls: readonly string[]): string[] =>
  urls.map((url) => URL.parse(url)?.hostname ?? '').filter((host) => isIp(host));

/**
 * Returns the IP addresses of a controller's machine, from the URLs of its API. If those have only host names, it uses
 * the controller's first store endpoint: on a member of the store, that is its own machine.
 */
export function hostsOfController({ api, endpoints }: Pick<Controller, 'api' | 'endpoints'>): string[] {
  return addressesIn(addressesIn(api).length > 0 ? api : endpoints.slice(0, 1));
}
