// The real local networks. A responder's library is loaded only when the node announces a name.
import { access, readFile } from 'node:fs/promises';
import { networkInterfaces } from 'node:os';
import { hasDefaultRoute, isCard, uplinkBridges } from '#agent/network/firewall/uplinks.ts';
import type { MachineInterface } from '#plan/ingress/node/local-names-interface.ts';
import type { LocalNetwork } from '#agent/core/local-network.ts';
import { succeeds } from '#platform/promises.ts';

const ethernet = 1;
const multicastFlag = 0x10_00;

const exists = (path: string): Promise<boolean> => succeeds(access(path));
const numberIn = async (name: string, file: string): Promise<number> =>
  Number(await readFile(`/sys/class/net/${name}/${file}`, 'utf8').catch(() => ''));

/** Lists the machine's interfaces with IPv4 addresses, except bridges without an uplink. */
async function interfaces(): Promise<MachineInterface[]> {
  const bridges = await uplinkBridges();
  const found: MachineInterface[] = [];
  for (const [name, addresses = []] of Object.entries(networkInterfaces())) {
    const cidrs = addresses.flatMap(({ cidr, family }) => (family === 'IPv4' && cidr) || []);
    if (cidrs.length === 0 || ((await exists(`/sys/class/net/${name}/bridge`)) && !bridges.includes(name))) continue;
    const hasMulticast =
      (await numberIn(name, 'type')) === ethernet && ((await numberIn(name, 'flags')) & multicastFlag) !== 0;
    const isEthernet = hasMulticast && !(await exists(`/sys/class/net/${name}/tun_flags`));
    found.push({ name, cidrs, isEthernet, hasCard: await isCard(name), hasDefaultRoute: await hasDefaultRoute(name) });
  }
  return found;
}

export const localNetwork: LocalNetwork = {
  interfaces,
  hasAvahi: async () => {
    const pid = Number(await readFile('/run/avahi-daemon/pid', 'utf8').catch(() => ''));
    return pid > 0 && (await exists(`/proc/${pid}`));
  },
  open: async (lan, withAvahi) =>
    withAvahi
      ? (await import('./avahi.ts')).openAvahi(lan, await numberIn(lan.name, 'ifindex'))
      : (await import('./ciao.ts')).openCiao(lan),
};
