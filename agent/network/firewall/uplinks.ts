// Finds the bridges that lead to other machines. All others have only containers and virtual machines of this one.
// Guarantees: an unreadable file shows no such bridge.
import { readdir, readFile } from 'node:fs/promises';
import { networkInterfaces } from 'node:os';

/** Names that rules can quote, except those that Docker makes from the id of a network: a node can have hundreds. */
const candidate = /^(?!br-[0-9a-f]{12}$)[\w.-]+$/;
const defaultRoutes = { route: /^(\S+)\t0{8}\t/gm, ipv6_route: /^0{32} 00 .* (\S+)$/gm };

const entriesOf = (path: string): Promise<string[]> => readdir(`/sys/class/net/${path}`).catch(() => []);

/** Returns the bridges with a default route, or with a network card among their ports. */
export async function uplinkBridges(): Promise<string[]> {
  const found: string[] = [];
  for (const name of Object.keys(networkInterfaces())) {
    if (candidate.test(name) && (await isUplinkBridge(name))) found.push(name);
  }
  return found;
}

/**
 * Checks whether an interface is a bridge that leads to other machines: it has ports, and either a default route or a
 * network card among them. An interface named `br-…` without a list of ports (`brif` in sysfs) counts too.
 */
async function isUplinkBridge(name: string): Promise<boolean> {
  // The kernel lists no ports for a bridge of Open vSwitch, or for a VLAN of a bridge, so any could be a card.
  const files = await entriesOf(name);
  if (!files.includes('brif')) return files.length > 0 && name.startsWith('br-');

  const ports = await entriesOf(`${name}/brif`);
  if (ports.length === 0) return false;
  return (await hasDefaultRoute(name)) || (await Promise.all(ports.map(isCard))).includes(true);
}

/** Checks whether an IPv4 or IPv6 default route uses this interface. */
export async function hasDefaultRoute(name: string): Promise<boolean> {
  for (const [file, pattern] of Object.entries(defaultRoutes)) {
    const routes = await readFile(`/proc/net/${file}`, 'utf8').catch(() => '');
    if ([...routes.matchAll(pattern)].some(([, device]) => device === name)) return true;
  }
  return false;
}

/** Checks whether a port is a network card, or a VLAN or bond, which have lower interfaces. */
export async function isCard(port: string): Promise<boolean> {
  return (await entriesOf(port)).some((entry) => entry === 'device' || entry.startsWith('lower_'));
}
