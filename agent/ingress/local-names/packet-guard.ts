// Decides which packets of multicast DNS the agent reads. Its socket listens at all addresses, and any neighbour can
// send to it.
// Guarantees: admits only senders in the subnet of the local network. Reading takes at most a tenth of the agent's
// time.
import type { RemoteInfo } from 'node:dgram';
import { isInSubnet } from '#plan/ingress/node/local-names-interface.ts';
import { processorMs } from '#platform/time/clock.ts';

/** In ms. */
interface Times {
  monotonic(): number;
  /** Returns the processor time used, so that a busy machine drops no packet. */
  used(): number;
}

const ownTimes: Times = { monotonic: () => performance.now(), used: processorMs };

const timeShare = 0.1;
const burstMs = 300;
/** Of Ethernet. A larger packet may have only one record (RFC 6762, section 17). */
const maxBytes = 1500;
const headerBytes = 12;
const flagsAt = 2;
const truncatedFlag = 2;

/** Returns a function that calls `read` if it admits the packet. */
export function packetGuard(
  subnet: string,
  times = ownTimes,
): (packet: Buffer, sender: Pick<RemoteInfo, 'address' | 'port'>, read: () => void) => void {
  // The time until which earlier reads have used up the budget.
  let paidAtMs = 0;
  return (packet, { address, port }, read) => {
    const nowMs = times.monotonic();
    if (paidAtMs - nowMs > burstMs / timeShare) return;
    // An answer to port 0 would be an unhandled rejection in ciao, which ends the agent.
    if (port === 0 || packet.length < headerBytes || packet.length > maxBytes || !isInSubnet(address, subnet)) return;
    // ciao would collect truncated queries without a limit, and answer them outside of this budget.
    packet.writeUInt8(packet.readUInt8(flagsAt) & ~truncatedFlag, flagsAt);
    const usedMs = times.used();
    read();
    paidAtMs = Math.max(paidAtMs, nowMs) + (times.used() - usedMs) / timeShare;
  };
}
