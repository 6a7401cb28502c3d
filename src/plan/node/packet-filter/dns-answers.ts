// The rules for the DNS answers that confined processes get from this machine. Pure.
// Guarantees: such an answer reaches only a socket of the service that asked, although a process can send from a loopback address where
// another program has its port, or close its socket before the answer. Queries of other programs at the same ports keep their answers.
import { inCgroup } from './host-network.ts';
import type { Cgroup } from './view.ts';

/** Bit of the connection mark: a confined process has asked. The lowest 24 bits are from the id of its cgroup. */
const askedMark = 0x2000_0000;
/** Bit of the packet mark: the receiver is the service that asked. With it, the tables of other agents on the machine pass the answer. */
const askerMark = 0x0200_0000;
const answers = 'udp sport 53 ct direction reply';

const markOf = ({ id }: Cgroup): number => askedMark + (Number(id) % 0x100_0000);

/** For an output chain before connection tracking. In a zone of its own, a query shares no connection, and so no mark, with another program. */
export function zoneRules(cgroups: readonly Cgroup[]): string[] {
  return cgroups.map((one) => `oifname "lo" udp dport 53 ${inCgroup(one)} ct original zone set ${(Number(one.id) % 65_535) + 1}`);
}

/** For an output chain after connection tracking. */
export function queryRules(cgroups: readonly Cgroup[]): string[] {
  return cgroups.map((one) => `oifname "lo" udp dport 53 ${inCgroup(one)} ct mark set ${markOf(one)}`);
}

/** For an input chain before those with `misledAnswerRule`. */
export function askerRules(cgroups: readonly Cgroup[]): string[] {
  return cgroups.map((one) => `${answers} ct mark ${markOf(one)} ${inCgroup(one)} meta mark set meta mark | ${askerMark}`);
}

/** Passes an answer to the service that asked. */
export const ownAnswerRule = `${answers} meta mark & ${askerMark} != 0 accept`;

/** Also for a table without confined processes: the last one may have ended before its answer. */
export const misledAnswerRule = `${answers} ct mark & 0xff000000 == ${askedMark} meta mark & ${askerMark} == 0 drop`;
