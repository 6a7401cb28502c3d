// Finds the ports of the machine that a service is about to take. Pure.
// Guarantees: a port that is in use at that time gets no rules and no sidecar, so the program there keeps its clients. A port that a
// sidecar's configuration names, or that a started app has, is not new: a program that takes it later is an impostor.
import { appAbilitiesOf, driverOf } from '#model/core/drivers.ts';
import type { Assignment } from '#model/core/generated.ts';
import { knownUnits } from '#plan/core/node/engines.ts';
import { listens } from '#plan/apps/instances/task.ts';
import type { SidecarPort } from '#plan/network/firewall/rules.ts';
import { controlAddress, hostPort, localAddress, needsMesh, portOf } from '#plan/network/addresses/service-addresses.ts';
import { instanceKey, instanceName, meshKey, type NewPort, type NodeSnapshot } from '#plan/core/node/snapshot.ts';

/** The ports of a process. `isFixed`: those of `host_port`, or the allocated ones. */
export function appPortsOf(assignment: Assignment, isFixed: boolean): SidecarPort[] {
  const { app, extra_ports: extra = [], run } = assignment;
  // The port of an app without ports was never checked, and may be that of another program.
  if (!app || !listens(assignment) || run?.network === 'host') return [];
  const ports = [{ host_port: run?.host_port, app_port: app.port }, ...extra].filter((one) => (one.host_port !== undefined) === isFixed);
  return ports.map(({ app_port: port }) => ({ address: app.addr, port }));
}

/** The control port of a service, and those of its `upstreams`. */
export function localPortsOf(snapshot: NodeSnapshot, { mesh, service }: Assignment): SidecarPort[] {
  const [address, control] = [localAddress(snapshot, service), controlAddress(snapshot, service)];
  if (address === undefined) return [];
  const ports = [...(control === undefined ? [] : [portOf(control)]), ...(mesh.upstreams ?? []).map(({ bind }) => bind)];
  return ports.map((port) => ({ address, port }));
}

/** Whether the configuration of a service's sidecar has this address as a local port. */
export function isConfigured({ mesh }: Pick<NodeSnapshot, 'mesh'>, service: string, address: string): boolean {
  const file = mesh.files.get(service) ?? '';
  return file.includes(`control_addr = "${address}"`) || file.includes(`bind = "${address}"`);
}

/** The ports that the agent must check for `portsInUse`. */
export function newPortsOf(snapshot: NodeSnapshot): NewPort[] {
  const withSidecar = [...snapshot.assignments, ...snapshot.leaving].filter((one) => needsMesh(snapshot, one));
  const ports = withSidecar.flatMap((one) => [
    ...localPortsOf(snapshot, one)
      .filter(({ address, port }) => !isConfigured(snapshot, one.service, hostPort(address, port)))
      .map((port) => ({ ...port, key: meshKey(one.service) })),
    ...(awaitsStart(snapshot, one) ? appPortsOf(one, false).map((port) => ({ ...port, key: instanceKey(instanceName(one)) })) : []),
  ]);
  return [...new Map(ports.map((one) => [`${one.key} ${one.port} ${one.address}`, one])).values()];
}

function awaitsStart(snapshot: NodeSnapshot, assignment: Assignment): boolean {
  const driver = driverOf(assignment);
  if (driver === undefined || appAbilitiesOf(assignment)?.hasOwnNetwork || snapshot.engines[driver]?.known === false) return false;
  const { instance_id: id, service } = assignment;
  return !knownUnits(snapshot, driver).some(
    ({ labels, state }) => labels.instance === id && labels.service === service && state !== 'created',
  );
}

/** The addresses that an instance or a sidecar does not get, because they are in use. `key`: that of its actions. */
export function addressesInUse({ portsInUse = [] }: Pick<NodeSnapshot, 'portsInUse'>, key: string): string[] {
  return portsInUse.filter((one) => one.key === key).map(({ address, port }) => hostPort(address, port));
}

/** The addresses of a service's sidecar at which another process listens. */
export function takenAddresses(
  snapshot: Pick<NodeSnapshot, 'portsInUse'> & { mesh: Pick<NodeSnapshot['mesh'], 'served'> },
  service: string,
): string[] {
  return [...(snapshot.mesh.served.get(service)?.taken ?? []), ...addressesInUse(snapshot, meshKey(service))];
}
