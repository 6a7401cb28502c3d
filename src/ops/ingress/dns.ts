// Checks the DNS of a host name.
// Guarantees: sends only DNS queries, and connects to no address.
import { isHostName } from '#compose/added-routes.ts';
import { isIp } from '#model/core/address.ts';
import { PhotonError } from '#model/core/errors.ts';
import { floatingAddressOf } from '#model/ingress/floating-address.ts';
import { isLocalName } from '#model/ingress/local-names.ts';
import { ingressRole } from '#model/ingress/routes.ts';
import type { OpContext } from '#ops/core/context.ts';
import { readEndpoints } from '#ops/network/endpoints.ts';
import { readValid } from '#ops/store/change.ts';
import { readRecords } from '#ops/store/read.ts';
import { sampleHostOf } from '#plan/explain/doctor/ingress.ts';
import { compareAddresses, type DomainCheck } from '#plan/ingress/dns.ts';

export interface DnsContext extends OpContext {
  /** Returns the addresses of a name; undefined if the DNS has failed. */
  resolveHost: (host: string) => Promise<string[] | undefined>;
}

/** Throws `invalid_argument` unless the text is a host name in lower case, which may begin with a wildcard. */
export function checkHostName(host: string): void {
  if (isHostName(host.replace(/^\*\./, ''))) return;
  throw new PhotonError('invalid_argument', `${JSON.stringify(host)} is not a host name`, {
    expected: 'a name in lower case, without a scheme, a port or a path, such as shop.example.org',
  });
}

/**
 * Looks up a host name, and returns whether it leads to the ingress nodes. Throws `invalid_argument`.
 * @role viewer for stacks
 */
export async function checkDomain(context: DnsContext, { host }: { host: string }): Promise<DomainCheck> {
  checkHostName(host);
  const floating = floatingAddressOf((await readValid(context, 'cluster', [])).record);
  const nodes = (await readRecords(context, 'node')).filter(({ roles }) => roles?.includes(ingressRole));
  const wireguardEndpoints = await readEndpoints(context);
  const ingressAddresses = nodes.flatMap(({ ip, node_id: id }) =>
    [floating ?? [], wireguardEndpoints.get(id) ?? ip].flat(),
  );
  const needsLookup = !isIp(host) && !isLocalName(host) && ingressAddresses.length > 0;
  return compareAddresses(host, needsLookup ? await context.resolveHost(sampleHostOf(host)) : [host], ingressAddresses);
}
