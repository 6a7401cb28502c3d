// The WireGuard configuration of a user's device. The CLI and the dashboard write it, as only they have its key.
import { keepaliveS, wireguardMtu } from './wireguard.ts';

interface Device {
  address: string;
  range: string;
  via: { public_key: string; endpoint: string };
}

/** Returns the configuration for wg-quick and WireGuard's apps. */
export function deviceConfiguration({ address, range, via }: Device, privateKey: string): string {
  return `[Interface]
PrivateKey = ${privateKey}
Address = ${address}/32
MTU = ${wireguardMtu}

[Peer]
PublicKey = ${via.public_key}
Endpoint = ${via.endpoint}
AllowedIPs = ${range}
PersistentKeepalive = ${keepaliveS}
`;
}
