// Renders the rules for containers on the host network. Pure.
// Guarantees: such a container is known by the cgroup of its service, never by its user: it may run as root, and change
// to any user. It gets neither the trust in root nor the identity of a process. Raw sockets pass all of these rules.
import type { Cgroup, HostService } from '#plan/core/node/firewall-rules.ts';
import { toPort } from './syntax.ts';

/** The source at the sidecar of a local caller without a service. */
export const strangerAddress = '127.0.0.1';
/** Bit of the packet mark for a sidecar's connections to these apps. */
const calledMark = '0x04000000';

/**
 * Renders a match for packets of a socket in the cgroup: the sender's in an output chain, the receiver's in an input
 * chain.
 */
export function inCgroup({ path }: Pick<Cgroup, 'path'>): string {
  return `socket cgroupv2 level 1 "${path}"`;
}

/**
 * Renders rules for the output chain, before any rule about users. The rules of `strangers` decide on all other
 * connections of these containers.
 */
export function hostOutputRules(services: readonly HostService[], sidecarUid: number, strangers: string): string[] {
  return services.flatMap(({ appPorts, cgroup, sidecarPorts }) => [
    ...sidecarPorts.map((port) => `${inCgroup(cgroup)} ${toPort(port)} accept`),
    // The kernel keeps the cgroup's id, not its path: with the id in the text, a new cgroup of the same name gets new
    // rules.
    `${inCgroup(cgroup)} goto ${strangers} comment "cgroup ${cgroup.id}"`,
    ...appPorts.map((port) => `meta skuid ${sidecarUid} ${toPort(port)} meta mark set meta mark | ${calledMark}`),
  ]);
}

/**
 * Renders rules for the input chain. A container accepts no calls in place of a sidecar or a process, and no other
 * program accepts its calls. `guarded`: conditions for the ports of others.
 */
export function hostInputRules(services: readonly HostService[], guarded: readonly string[]): string[] {
  const called = `iifname "lo" meta mark & ${calledMark} != 0`;
  return [
    ...services.flatMap(({ cgroup }) => guarded.map((ports) => `${ports} ${inCgroup(cgroup)} drop`)),
    ...services.flatMap(({ appPorts, cgroup }) =>
      appPorts.map((port) => `${called} ${toPort(port)} ${inCgroup(cgroup)} accept`),
    ),
    ...services.flatMap(({ appPorts }) => appPorts.map((port) => `${called} ${toPort(port)} reject with tcp reset`)),
  ];
}

/**
 * Bit of the connection mark for these containers' connections to virtual addresses. The lower bits number the
 * services.
 */
const callerMark = 0x0200_0000;

/**
 * Marks each connection to a virtual address with its service, in an output chain: after routing, the cgroup is no
 * longer known.
 */
export function hostMarkRules(services: readonly HostService[], range: string): string[] {
  return services.map(({ cgroup }, at) => `${inCgroup(cgroup)} ip daddr ${range} ct mark set ${callerMark + at}`);
}

/**
 * Renders rules that give marked connections a source, as loopback identifies no service. `accepted`: matches those to
 * the sidecar.
 */
export function hostSourceRules(services: readonly HostService[], accepted: string): string[] {
  return services.map(
    ({ caller }, at) => `${accepted} ct mark ${callerMark + at} snat ip to ${caller?.address ?? strangerAddress}`,
  );
}
