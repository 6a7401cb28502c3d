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
 * Renders the output rules for containers on the host network, which must come before any rule about users. Such a
 * container may connect to its own sidecar's ports; its other connections go to `strangersChain`, the chain for callers
 * without a service. The sidecar's connections to its app get `calledMark`, for the input chain.
 */
export function hostOutputRules(
  services: readonly HostService[],
  sidecarUid: number,
  strangersChain: string,
): string[] {
  return services.flatMap(({ appPorts, cgroup, sidecarPorts }) => [
    ...sidecarPorts.map((port) => `${inCgroup(cgroup)} ${toPort(port)} accept`),
    // The kernel keeps the cgroup's id, not its path: with the id in the text, a new cgroup of the same name gets new
    // rules.
    `${inCgroup(cgroup)} goto ${strangersChain} comment "cgroup ${cgroup.id}"`,
    ...appPorts.map((port) => `meta skuid ${sidecarUid} ${toPort(port)} meta mark set meta mark | ${calledMark}`),
  ]);
}

/**
 * Renders the input rules for containers on the host network. Such a container can't accept calls at the ports of a
 * sidecar or a process, which `guardedPorts` match. And the sidecar's calls to its app, which have `calledMark`, are
 * reset unless the listener is in the container's cgroup.
 */
export function hostInputRules(services: readonly HostService[], guardedPorts: readonly string[]): string[] {
  const fromSidecar = `iifname "lo" meta mark & ${calledMark} != 0`;
  return [
    ...services.flatMap(({ cgroup }) => guardedPorts.map((ports) => `${ports} ${inCgroup(cgroup)} drop`)),
    ...services.flatMap(({ appPorts, cgroup }) =>
      appPorts.map((port) => `${fromSidecar} ${toPort(port)} ${inCgroup(cgroup)} accept`),
    ),
    ...services.flatMap(({ appPorts }) =>
      appPorts.map((port) => `${fromSidecar} ${toPort(port)} reject with tcp reset`),
    ),
  ];
}

/**
 * Bit of the connection mark for these containers' connections to virtual addresses. The lower bits number the
 * services.
 */
const callerMark = 0x0200_0000;

/**
 * Renders output rules that mark each connection from a container on the host network to a virtual address (`range`)
 * with the index of its service. `hostSourceRules` reads the mark after routing, when the cgroup is no longer known.
 */
export function hostMarkRules(services: readonly HostService[], range: string): string[] {
  return services.map(({ cgroup }, at) => `${inCgroup(cgroup)} ip daddr ${range} ct mark set ${callerMark + at}`);
}

/**
 * Renders SNAT rules that give each connection marked by `hostMarkRules` the virtual address of its service as the
 * source, as loopback identifies no service. `services` must have the same order there. `toSidecar` matches the
 * connections to the sidecar.
 */
export function hostSourceRules(services: readonly HostService[], toSidecar: string): string[] {
  return services.map(
    ({ caller }, at) => `${toSidecar} ct mark ${callerMark + at} snat ip to ${caller?.address ?? strangerAddress}`,
  );
}
