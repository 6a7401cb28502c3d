// Imitates a cloud's metadata service beside a booted machine.
import type { Machine } from './machine.ts';

/** Serves `ok` at `/healthz`, on the ports 80 and 53 of these addresses, behind a cable of its own. */
export async function serveMetadata(machine: Machine, addresses: readonly string[]): Promise<void> {
  const routes = addresses.map((address) =>
    address.includes(':')
      ? `ip -n cloud address add ${address} dev eth0 nodad; ip route add ${address} via fd99::2`
      : `ip -n cloud address add ${address} dev eth0; ip route add ${address} via 192.0.2.2`,
  );
  await machine.must(`ip netns add cloud; ip link add eth-cloud type veth peer eth0 netns cloud
    ip address add 192.0.2.1/30 dev eth-cloud; ip address add fd99::1/64 dev eth-cloud nodad; ip link set eth-cloud up
    ip -n cloud address add 192.0.2.2/30 dev eth0; ip -n cloud address add fd99::2/64 dev eth0 nodad; ip -n cloud link set eth0 up
    ${routes.join('\n')}
    mkdir /srv/cloud; echo ok >/srv/cloud/healthz
    for port in 80 53; do systemd-run --property=NetworkNamespacePath=/run/netns/cloud busybox httpd -f -p $port -h /srv/cloud; done`);
}
