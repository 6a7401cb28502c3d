// The parts of a service with `subsets`, which have names of their own: each subset, and each slot.
import type { Service } from '#model/core/generated.ts';
import { type Refuse, refuseDuplicates } from '#model/core/problem.ts';
import { meshModeOf } from './defaults.ts';
import { extraPortsOf } from './ports.ts';

/** The environment variable with the slot of an instance, from 0. */
export const slotVariable = 'PHOTONCLOUD_SLOT';

/** Each caller keeps a connection to each instance. */
const maxReplicas = 16;
/** Each name takes a virtual address for each port. */
const maxAddresses = 128;

/** Returns the host name of a subset or a slot. It begins with the service, so that no other service can have it. */
export function partHost(service: string, part: string | number): string {
  return `${service}.${part}.mesh`;
}

/** Checks whether a part is the number of a slot: the name of a subset begins with a letter. */
export function isSlot(part: string): boolean {
  return /^\d+$/.test(part);
}

/** Checks that sidecars can run the checks of the subsets, and that each slot can have a name. */
export function checkSubsets(service: Service, refuse: Refuse): void {
  const { mode, ports, protocol, replicas = 1, routes = [], run, subsets } = service;
  if (!subsets) return;
  const mainPort = ports[protocol];
  const refuseAll = (why: string): void => refuse('$.subsets', subsets, 'subsets', why);
  if (!run || meshModeOf(service) === 'none')
    return refuseAll('need run, and a sidecar, which checks each instance; leave them out');
  if (mainPort === undefined) return refuseAll('need a port; set protocol and ports, or expose in a compose file');
  if (mode === 'global' || replicas > maxReplicas) refuseAll(`need a fixed number of replicas, at most ${maxReplicas}`);
  const protocolByPort = new Map([
    [mainPort, protocol],
    ...extraPortsOf(service).map((port) => [port.port, port.protocol] as const),
  ]);
  // The service itself, each subset and each slot has a host name.
  const nameCount = 1 + subsets.length + Math.min(replicas, maxReplicas);
  if (nameCount * protocolByPort.size > maxAddresses)
    refuseAll(`need an address for each subset and slot at each port, at most ${maxAddresses}; declare fewer ports`);
  for (const [at, { expect, path, port = mainPort, send }] of subsets.entries()) {
    const refuseSubset = (why: string): void => refuse(`$.subsets[${at}]`, subsets[at], 'subsets', why);
    if ((send === undefined) !== (expect === undefined) || (send === undefined) === (path === undefined))
      refuseSubset('needs one check: path, or send with expect');
    else if (!protocolByPort.has(port))
      refuseSubset(`needs a declared port; add ${port} to extra_ports, or to expose in a compose file`);
    // The text could be a request with a forged `x-photoncloud-peer`.
    else if (send !== undefined && protocolByPort.get(port) !== 'tcp')
      refuseSubset(`can send text only to a port with protocol tcp; use path`);
  }
  const names = subsets.map(({ name }, at) => ({ name, path: `$.subsets[${at}].name` }));
  refuseDuplicates(names, ({ name }) => name, refuse, 'is the same name');
  for (const [at, { port }] of routes.entries())
    if (port !== undefined && port !== mainPort)
      refuse(
        `$.routes[${at}].port`,
        port,
        'subsets',
        'is open only to the service itself, which has subsets; leave it out',
      );
}
