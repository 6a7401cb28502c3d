// Decides whether the addresses of a host name lead to the cluster. Pure.
// Guarantees: names no private address outside the cluster. A name that has only such addresses looks like one that
// does not exist.
import { addressKindOf, normalizedIp } from '#model/core/address.ts';
import { isLocalName } from '#model/ingress/local-names.ts';

/** What the DNS says about a host name. */
export interface DomainCheck {
  /**
   * `cluster`: all of its addresses are those of ingress nodes, and public. `private`: the same, but one is private.
   * `elsewhere`: it has others too, or a public one that may be a load balancer. `missing`: it has neither kind.
   * `unknown`: the DNS has failed, or was not asked.
   */
  state: 'cluster' | 'private' | 'elsewhere' | 'missing' | 'unknown';
  /** What was found, and what to do. */
  message: string;
}

/** fc00::/7, 10/8, 100.64/10, 172.16/12, 192.168/16 and 198.18/15. */
const privateAddress =
  /^(f[cd]|(10|100\.(6[4-9]|[7-9]\d|1[01]\d|12[0-7])|172\.(1[6-9]|2\d|3[01])|192\.168|198\.1[89])\.)/;

const isPublic = (address: string): boolean => addressKindOf(address) === 'unicast' && !privateAddress.test(address);

/**
 * Compares the addresses of a name with `own`, those of the ingress nodes. `found`: undefined if the DNS has failed.
 */
export function compareAddresses(
  host: string,
  found: readonly string[] | undefined,
  own: readonly string[],
): DomainCheck {
  if (own.length === 0) return { state: 'unknown', message: `no node has the role ingress, so none serves ${host}` };
  if (isLocalName(host))
    return {
      state: 'unknown',
      message: `${host} was not checked: a name in .local needs no DNS record. To test it, open it on the local network of an ingress node`,
    };
  if (!found)
    return {
      state: 'unknown',
      message: `could not look up ${host}: the DNS server has failed or timed out. Check it again later`,
    };
  const normalized = (all: readonly string[]): string[] => [
    ...new Set(all.flatMap((address) => normalizedIp(address) ?? [])),
  ];
  const ingressAddresses = normalized(own);
  const { inside = [], outside = [] } = Object.groupBy(normalized(found), (address) =>
    ingressAddresses.includes(address) ? 'inside' : 'outside',
  );
  const publicOutside = outside.filter(isPublic).join(', ');
  const suggestedTarget = ingressAddresses.some(isPublic)
    ? ingressAddresses.filter(isPublic).join(', ')
    : `${ingressAddresses.join(', ')}, or to the router that forwards ports 80 and 443 there`;
  if (publicOutside !== '')
    return {
      state: 'elsewhere',
      message: `${host} resolves to ${publicOutside}, not to an ingress node. Unless that is your load balancer, point it to ${suggestedTarget}`,
    };
  if (inside.length > 0 && outside.length > 0)
    return {
      state: 'elsewhere',
      message: `${host} resolves to an ingress node, but also to another address. Remove that DNS record`,
    };
  const privateInside = inside.filter((address) => !isPublic(address)).join(', ');
  if (privateInside !== '')
    return {
      state: 'private',
      message: `${host} resolves to ${privateInside}, a private address of an ingress node. Clients on the internet and a public CA can't reach it there`,
    };
  if (inside.length > 0) return { state: 'cluster', message: `${host} resolves to ${inside.join(', ')}` };
  return {
    state: 'missing',
    message: `${host} has no public address, and none of an ingress node. Add a DNS record that points to ${suggestedTarget}`,
  };
}
