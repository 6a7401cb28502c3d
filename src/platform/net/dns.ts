// Asks this machine's DNS servers for the addresses of a name, without search domains and without /etc/hosts.
import dns from 'node:dns/promises';

/**
 * Returns the IPv4 and IPv6 addresses of a name; undefined if the servers fail, or do not respond within a few seconds.
 */
export async function resolveHost(host: string): Promise<string[] | undefined> {
  const resolver = new dns.Resolver({ timeout: 2000, tries: 2 });
  resolver.setServers(dns.getServers());
  const answers = await Promise.all(
    [resolver.resolve4(host), resolver.resolve6(host)].map((asking) =>
      asking.catch(({ code }: NodeJS.ErrnoException) =>
        code === dns.NOTFOUND || code === dns.NODATA ? [] : undefined,
      ),
    ),
  );
  const addresses = answers.flatMap((answer) => answer ?? []);
  return addresses.length > 0 || !answers.includes(undefined) ? addresses : undefined;
}
