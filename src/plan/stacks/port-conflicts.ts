// Decides whether a service could get the ports that it publishes. Pure.
// Guarantees: refuses only if one of them is in use on every node that may run the service, and stays in use after the
// deployment.
import { isGlobal, replicasOf } from '#model/apps/defaults.ts';
import { normalizedIp } from '#model/core/address.ts';
import type { IngressTable, Node, Service, ServiceInstance } from '#model/core/generated.ts';
import { isHttpRoute, streamName, streamsOf } from '#model/ingress/routes.ts';
import { isSamePort, type MachinePort, machinePortsOf } from '#model/network/publish.ts';
import { mayRun, type PlaceFacts } from './paths.ts';

export interface PortFacts extends Pick<PlaceFacts, 'nodes' | 'volumes'> {
  /** All services of the cluster, as they are after the deployment. */
  services: readonly Service[];
  instances: readonly ServiceInstance[];
  /** By node. */
  tables: ReadonlyMap<string, IngressTable>;
}

interface Conflict {
  node: string;
  port: MachinePort;
  /** Absent for the reverse proxy. */
  service?: string;
}

/** Returns the ports with a number that a service publishes; none if it has no instances. */
export function fixedPortsOf(service: Service): readonly MachinePort[] {
  const runs = service.kind !== 'job' && (isGlobal(service) || replicasOf(service) > 0);
  return runs ? machinePortsOf(service.run) : [];
}

const nodesFor = (service: Service, facts: PortFacts): Node[] =>
  facts.nodes.filter((node) => mayRun(service, node, facts));

/** Returns the ports at which the Caddy of a node listens, unless the deployment removes its last route. */
function caddyPortsOf({ caddy, node_id: id }: Node, { services, tables }: PortFacts): MachinePort[] {
  const { dashboard, floating, routes = [] } = tables.get(id) ?? {};
  const isKept = (name: string): boolean =>
    services.some((service) => service.name === name && service.routes?.some(isHttpRoute));
  // If Caddy listens without a visible route, it has those of stacks that the user may not see.
  const isNeeded = dashboard || floating || routes.length === 0 || routes.some(({ service }) => isKept(service));
  if (!caddy || !isNeeded) return [];

  return caddy.listen.flatMap((address) => {
    const [, host = '', port] = /^\[?(.*?)\]?:(\d+)$/.exec(address) ?? [];
    const addr = host === '' ? '0.0.0.0' : normalizedIp(host);
    return port === undefined || addr === undefined ? [] : { addr, port: Number(port), protocol: 'tcp' as const };
  });
}

/** Returns the ports that a service has on a node: those of its TCP and UDP routes, and those that it publishes. */
function portsOn(node: Node, service: Service, facts: PortFacts): MachinePort[] {
  const streams = streamsOf(service).filter(({ stream }) => node.streams?.[streamName(stream)] === service.name);
  const routed = streams.map(({ stream }) => ({ addr: '0.0.0.0', port: stream.listen, protocol: stream.protocol }));
  const published = fixedPortsOf(service);
  if (published.length === 0) return routed;

  const allowed = nodesFor(service, facts);
  const isHere = allowed.length === 1 || hasInstanceOn(node, service, facts);
  return allowed.includes(node) && isHere ? [...routed, ...published] : routed;
}

function hasInstanceOn({ node_id: id }: Node, { name }: Service, { instances }: PortFacts): boolean {
  return instances.some(
    ({ desired = 'running', node_id: node, service }) => service === name && node === id && desired === 'running',
  );
}

/** Returns the first of these ports that Caddy or another service uses on the node. */
function conflictOn(node: Node, ports: readonly MachinePort[], rivals: readonly Service[], facts: PortFacts) {
  const among = (used: readonly MachinePort[]): MachinePort | undefined =>
    ports.find((port) => used.some((other) => isSamePort(port, other)));
  const caddyPort = among(caddyPortsOf(node, facts));
  if (caddyPort) return { node: node.node_id, port: caddyPort };

  for (const rival of rivals) {
    const port = among(portsOn(node, rival, facts));
    if (port) return { node: node.node_id, port, service: rival.name };
  }
  return undefined;
}

/**
 * Returns why no node has the ports of a service free, and what to do. `stored`: its record before the deployment.
 */
export function portRefusal(
  service: Service,
  stored: Service | undefined,
  facts: PortFacts,
): { message: string; next: string } | undefined {
  if (fixedPortsOf(service).length === 0) return undefined;
  const rivals = facts.services.filter(({ name }) => name !== service.name);
  const conflicts: Conflict[] = [];
  for (const node of nodesFor(service, facts)) {
    const conflict = conflictOn(node, newPortsOn(node, service, stored, facts), rivals, facts);
    if (!conflict) return undefined;
    conflicts.push(conflict);
  }
  const [first, ...others] = conflicts;
  if (!first) return undefined;

  const { port, protocol } = first.port;
  const user = first.service === undefined ? 'the reverse proxy' : `service/${first.service}`;
  const elsewhere = others.length > 0 ? ', and no other node that may run it has its ports free' : '';
  const route = `To serve it at a domain, remove the port from "ports", and add to the service: x-photoncloud: { routes: [{ host: DOMAIN, port: ${containerPortOf(service, first.port)} }] }`;
  return {
    message: `port ${port}${protocol === 'udp' ? '/udp' : ''} is in use by ${user} on ${first.node}${elsewhere}`,
    next: first.service === undefined ? `${route}. Or publish another port` : 'Publish another port, or free this one',
  };
}

function containerPortOf({ run }: Service, { port }: MachinePort): number {
  return run?.publish?.find(({ host_port: published }) => published === port)?.port ?? port;
}

/** Leaves out the ports that the stored service may have on the node: then Caddy or the other service waits for it. */
function newPortsOn(node: Node, service: Service, stored: Service | undefined, facts: PortFacts): MachinePort[] {
  const before = stored && mayRun(stored, node, facts) ? fixedPortsOf(stored) : [];
  return fixedPortsOf(service).filter((port) => !before.some((own) => own.addr === port.addr && isSamePort(own, port)));
}
