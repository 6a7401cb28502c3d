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

type AddressSnapshot = Pick<NodeSnapshot, 'engines' | 'networks' | 'waits'> & {
  mesh: Pick<NodeSnapshot['mesh'], 'files'>;
};

/**
 * Returns the IP address of each of this node's containers on its service's bridge, by instance name. An existing
 * container keeps its address, unless the engine has refused that as in use. Any other instance keeps the address that
 * was chosen for it if that is still usable, or else gets a free one. An instance gets no new address if it is being
 * removed, or has no bridge on this machine.
 */
export function containerAddresses(
  snapshot: AddressSnapshot,
  instances: readonly LocalInstance[],
): Map<string, string> {
  const containers = instances.filter(({ assignment }) => appAbilitiesOf(assignment)?.hasOwnNetwork);
  const addressByInstance = new Map<string, string>();
  // Also of containers whose assignment is unreadable.
  const inUse = new Set(knownUnits(snapshot, networkDriverOf(snapshot)).flatMap(({ address }) => address ?? []));
  const assign = (name: string, address: string | undefined): void => {
    if (address === undefined) return;
    addressByInstance.set(name, address);
    inUse.add(address);
  };

  const toCreate: LocalInstance[] = [];
  for (const instance of containers) {
    const { assignment, memory, name, unit } = instance;
    // While the engine does not respond, the last known address holds.
    if (!unit.known) assign(name, memory.address ?? configuredAddress(snapshot, assignment));
    else if (unit.value && !hasRefusedAddress(snapshot, name, unit.value)) assign(name, unit.value.address);
    else toCreate.push(instance);
  }

  const needingAddress: { name: string; network: UnitNetwork; refused: string | undefined }[] = [];
  for (const instance of toCreate) {
    const { address } = instance.memory;
    const network = containerNetworkOf(snapshot, instance.assignment);
    const refused = refusedAddress(snapshot, instance.name);
    const isFree = address !== undefined && address !== refused && !inUse.has(address);
    if (isFree && (!network || isHostOf(network, address))) assign(instance.name, address);
    else if (network?.bridge !== undefined && !isLeaving(instance))
      needingAddress.push({ name: instance.name, network, refused });
  }

  for (const { name, network, refused } of needingAddress) assign(name, freeAddress(network, name, inUse, refused));
  return addressByInstance;
}

/**
 * Returns a container's address from the saved configuration of its sidecar; undefined if that has none. An agent that
 * has started while the engine does not respond has no other source.
 */
function configuredAddress({ mesh }: AddressSnapshot, { service, instance_id, app }: Assignment): string | undefined {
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

function hasRefusedAddress(snapshot: AddressSnapshot, name: string, { address }: Unit): boolean {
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

/** Checks whether a container may have this address: it is a host address of the subnet, and not the gateway. */
function isHostOf(network: UnitNetwork, address: string): boolean {
  const { first, count } = hostRangeOf(network);
  const at = numberOfAddress(address) - first;
  return at >= 0 && at < count && address !== network.gateway;
}

/**
 * Picks a free address on a bridge; undefined if there is none. The search starts after the address that the engine has
 * `refused`, if any. Otherwise it starts at a hash of the instance's `name`, so that a new container rarely gets the
 * address of the last one that was removed.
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
 * Checks whether a container's port must be published on the machine: if a host port is requested, or if no sidecar
 * reaches the container at its own address, because it has no sidecar or this machine does not see its bridge.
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
  /** How a container or a guest is reached: at its own address, through the engine's proxy, or on the host network. */
  container?: 'own' | 'published' | 'host';
}

/**
 * Returns where the agent and the sidecar reach an extra port of the app, given the endpoint of its main port: the
 * container's port at the container's own address, and otherwise the port on the machine.
 */
export function extraEndpoint(
  { addr, container }: AppEndpoint,
  { app_port: port, port: containerPort }: InstancePort,
): AppEndpoint {
  return { addr, port: container === 'own' ? containerPort : port, ...(container && { container }) };
}

/** What decides where an app is reached. */
export interface ReachedApp extends Pick<LocalInstance, 'unit' | 'memory'> {
  assignment: Pick<Assignment, 'app' | 'extra_ports' | 'managed' | 'protocol' | 'run'>;
}

/**
 * Returns where the agent and the sidecar reach an app. A container on a bridge is reached at its own address if this
 * machine has a way to it, and otherwise at its published port. Returns undefined if the app has no port, or if the
 * address of its container is not known yet. `network` is needed only before the container exists.
 */
export function appEndpoint({ assignment, unit, memory }: ReachedApp, network?: UnitNetwork): AppEndpoint | undefined {
  const { app } = assignment;
  if (!app) return undefined;
  const { addr, port, container_port: containerPort } = app;
  if (assignment.run?.network === 'host') return { addr, port, container: 'host' };
  const guestAddress = assignment.run?.guest_address;
  if (guestAddress !== undefined) return { addr: guestAddress, port: containerPort, container: 'own' };
  if (!appAbilitiesOf(assignment)?.hasOwnNetwork) return { addr, port };
  const container = unit.known ? unit.value : undefined;
  const address = container ? container.address : memory.address;
  if (address !== undefined) return { addr: address, port: containerPort, container: 'own' };

  const isBridgeUnreachable = unit.known && network !== undefined && network.bridge === undefined;
  const isReachedByPort = container !== undefined || isBridgeUnreachable;
  return isReachedByPort ? { addr, port, container: 'published' } : undefined;
}
