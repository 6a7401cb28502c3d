// Sends single frames between network namespaces, and observes which packets arrive.
import assert from 'node:assert/strict';
import { type HostNet, inNet } from '#e2e/harness/net.ts';

/** Sends a frame on the interface with this index. 17 is AF_PACKET. */
const frameSender = `($index, $frame) = @ARGV; socket(S, 17, 3, 0) or die $!;
  send(S, pack("H*", $frame), 0, pack("Sxxix12", 17, $index)) or die $!`;

/** Returns the MAC address of a host's interface. */
export async function macOf({ netns }: HostNet, device: string): Promise<string> {
  const listing = await inNet(netns, 'ip', 'link', 'show', device);
  return /ether (\S+)/.exec(listing)?.[1] ?? assert.fail(listing);
}

/** Sends a frame, given in hex. On virtual cables, the kernel delivers it before this returns. */
export async function sendFrame({ netns }: HostNet, device: string, frame: string): Promise<void> {
  const index = Number.parseInt(await inNet(netns, 'ip', 'link', 'show', device));
  await inNet(netns, 'perl', '-e', frameSender, String(index), frame);
}

/** Checks whether a packet that matches an nftables condition passes the firewall of a host while `send` runs. */
export async function isCounted({ netns }: HostNet, condition: string, send: () => Promise<unknown>): Promise<boolean> {
  const counter = `table inet counted { chain in { type filter hook input priority 200; ${condition} counter; }; }`;
  await inNet(netns, 'nft', counter);
  await send();

  const listing = await inNet(netns, 'sh', '-ec', 'nft list table inet counted; nft delete table inet counted');
  return !listing.includes('packets 0 ');
}
