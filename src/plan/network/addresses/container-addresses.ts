// Chooses the address of each container on its service's bridge, and finds where this machine reaches an app. Pure.
// Guarantees: an address is chosen before its container exists, and stays as long as the container. It is never that of
// the bridge or of another container there, running or not. If the engine refuses it as in use, another one is chosen.
import { addressOfNumber, numberOfAddress } from '#model/core/address.ts';
import { appAbilitiesOf } from '#model/core/drivers.ts';
import { knownUnits, networkDriverOf } from '#plan/core/node/engines.ts';
import type { Assignment, InstancePort } from '#model/core/generated.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { isLeaving, type LocalInstance } from '#plan/core/node/local-instance.ts';
import { containerNetworkOf, needsMesh } from './service-addresses.ts';
import { instanceKey, type NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { parseSubnet, addressCountOf } from '#plan/core/subnet.ts';
import type { Unit, UnitNetwork } from '#plan/core/unit.ts';
import { instanceIn } from '#plan/core/node/sidecar-config.ts';

type Seen = Pick<NodeSnapshot, 'engines' | 'networks' | 'waits'> & { mesh: Pick<NodeSnapshot['mesh'], 'files'> };

/**
 * Returns the addresses of this node's containers, by instance. Instances without a bridge on this machine have none.
 */
export function containerAddresses(snapshot: Seen, work: readonly LocalInstance[]): Map<string, string> {
  const containers = work.filter(({ assignment }) => appAbilitiesOf(assignment)?.hasOwnNetwork);
  const found = new Map<string, string>();
  // Also of containers whose assignment is unreadable.
  const taken = new Set(knownUnits(snapshot, networkDriverOf(snapshot)).flatMap(({ address }) => address ?? []));
  const take = (name: string, address: string | undefined): void => {
    if (address === undefined) return;
    found.set(name, address);
    taken.add(address);
  };
  const planned: LocalInstance[] = [];
  for (const instance of containers) {
    if (!instance.unit.known)
      take(instance.name, instance.memory.address ?? configuredAddress(snapshot, instance.assignment));
    else if (instance.unit.value && !isRefused(snapshot, instance.name, instance.unit.value))
      take(instance.name, instance.unit.value.address);
    else planned.push(instance);
  }
  const open: { name: string; network: UnitNetwork; refused: string | undefined }[] = [];
  for (const instance of planned) {
    const { address } = instance.memory;
    const network = containerNetworkOf(snapshot, instance.assignment);
    const refused = refusedAddress(snapshot, instance.name);
    const stays =
      address !== undefined && address !== refused && !taken.has(address) && (!network || isHostOf(network, address));
    if (stays) take(instance.name, address);
    else if (network?.bridge !== undefined && !isLeaving(instance))
      open.push({ name: instance.name, network, refused });
  }
  for (const { name, network, refused } of open) take(name, freeAddress(network, name, taken, refused));
  return found;
}

/**
 * Returns the address in the sidecar's configuration: all that an agent knows if it started while the engine does not
 * respond.
 */
function configuredAddress({ mesh }: Seen, { service, instance_id, app }: Assignment): string | undefined {
  if (!app) return undefined;
  const [address, port] = instanceIn(mesh.files.get(service), instance_id)?.app_addr.split(':') ?? [];
  // Otherwise it is a published port of this machine.
  return Number(port) === app.container_port && address !== app.addr ? address : undefined;
}

/** Returns the address that the engine refused for this instance, because another container has it. */
function refusedAddress({ waits }: Pick<NodeSnapshot, 'waits'>, name: string): string | undefined {
  const wait = waits.get(instanceKey(name));
  return wait?.code === 'unit_broken' ? wait.facts?.address : undefined;
}

function isRefused(snapshot: Seen, name: string, { address }: Unit): boolean {
  return address !== undefined && address === refusedAddress(snapshot, name);
}

/** Checks whether a container must be replaced because its instance has been given another address. */
export function needsOtherAddress({ memory, unit }: Pick<LocalInstance, 'memory' | 'unit'>): boolean {
  const address = unit.known ? unit.value?.address : undefined;
  return address !== undefined && memory.address !== undefined && memory.address !== address;
}

/**
 * Returns the range of a bridge's addresses for containers; the first and the last address of a subnet are reserved.
 */
function hostRangeOf({ subnet }: UnitNetwork): { first: number; count: number } {
  const { base, prefix } = parseSubnet(subnet) ?? { base: 0, prefix: 32 };
  return { first: base + 1, count: Math.max(0, addressCountOf(prefix) - 2) };
}

function isHostOf(network: UnitNetwork, address: string): boolean {
  const { first, count } = hostRangeOf(network);
  const at = numberOfAddress(address) - first;
  return at >= 0 && at < count && address !== network.gateway;
}

/**
 * Picks a free address; undefined if there is none. The search starts at an address that depends on the instance, so
 * that a new container rarely gets the address of the last one that was removed.
 */
function freeAddress(
  network: UnitNetwork,
  name: string,
  taken: ReadonlySet<string>,
  refused: string | undefined,
): string | undefined {
  const { first, count } = hostRangeOf(network);
  const start =
    refused === undefined
      ? Number.parseInt(sha256Hex(name).slice(0, 8), 16)
      : (numberOfAddress(refused) || first) - first + 1;
  for (let step = 0; step < count; step++) {
    const address = addressOfNumber(first + ((start + step) % count));
    if (address !== network.gateway && address !== refused && !taken.has(address)) return address;
  }
  return undefined;
}

/**
 * Checks whether a container's port is published on this machine, for callers that do not, or not only, use the
 * container's address.
 */
export function isPublished(
  snapshot: NodeSnapshot,
  assignment: Assignment,
  network: UnitNetwork | undefined,
  hostPort: number | undefined,
): boolean {
  return hostPort !== undefined || !needsMesh(snapshot, assignment) || network?.bridge === undefined;
}

/** Where the node reaches an app. */
export interface AppEndpoint {
  addr: string;
  port: number;
  /** How a container is reached: at its own address, through the engine's proxy, or on the host network. */
  container?: 'own' | 'published' | 'host';
}

/** Returns where the agent and the sidecar reach an extra port of the app, given the endpoint of its main port. */
export function extraEndpoint(
  { addr, container }: AppEndpoint,
  { app_port: port, port: inside }: InstancePort,
): AppEndpoint {
  return { addr, port: container === 'own' ? inside : port, ...(container && { container }) };
}

/** What decides where an app is reached. */
export interface ReachedApp extends Pick<LocalInstance, 'unit' | 'memory'> {
  assignment: Pick<Assignment, 'app' | 'extra_ports' | 'managed' | 'protocol' | 'run'>;
}

/**
 * Returns where the agent and the sidecar reach the app; undefined if it has no port, or if the address of its
 * container is not known yet. `network`: only needed before the container exists.
 */
export function appEndpoint({ assignment, unit, memory }: ReachedApp, network?: UnitNetwork): AppEndpoint | undefined {
  const { app } = assignment;
  if (!app) return undefined;
  const { addr, port, container_port: inside } = app;
  if (assignment.run?.network === 'host') return { addr, port, container: 'host' };
  if (!appAbilitiesOf(assignment)?.hasOwnNetwork) return { addr, port };
  const container = unit.known ? unit.value : undefined;
  const address = container ? container.address : memory.address;
  if (address !== undefined) return { addr: address, port: inside, container: 'own' };
  const isReachedByPort =
    container !== undefined || (unit.known && network !== undefined && network.bridge === undefined);
  return isReachedByPort ? { addr, port, container: 'published' } : undefined;
}
