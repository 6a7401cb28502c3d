// Decides whether a route may lead to a port of the instances that run now. Pure.
// Guarantees: no route reaches a port of an instance with host access that no operator has seen, whichever revision its
// service requests.
import type { Assignment } from '#model/core/generated.ts';
import { requestGap, workloadOfAssignment, workloadOfService } from '#plan/grants/grants.ts';
import { portAccess } from '#plan/grants/host-access.ts';
import type { PlanContext } from '#plan/placement/context.ts';

/** The port of a service to which a route leads. Without `port`, it is the main one of each instance. */
interface RouteTarget {
  service: string;
  port?: number | undefined;
  protocol?: 'tcp' | 'udp';
}

/**
 * Checks whether a route would expose a further port of an instance with host access. A deployer may write a confined
 * revision with any route, and the granted instance runs until that revision is ready.
 */
export function exposesFurtherPort(context: PlanContext, { port, protocol, service }: RouteTarget): boolean {
  if (port === undefined) return false;
  const { assignments, grants } = context.snapshot.tables;
  const isExposed = (assignment: Assignment): boolean =>
    assignment.desired === 'running' &&
    assignment.mesh.every_port === true &&
    (protocol === 'udp' || !declares(assignment, port)) &&
    workloadOfAssignment(assignment, context.reserved).access.length > 0;
  const instances = assignments.get(service)?.values();
  if (!instances?.some(({ record }) => isExposed(record))) return false;

  const grant = grants.get(service)?.record;
  const granted = [grant, ...(grant?.previous ?? [])].flatMap((terms) => terms?.access ?? []);
  if (grant?.later_revisions || granted.includes(portAccess(port, protocol))) return false;
  return !hasGrantedRecord(context, service);
}

function declares({ app, extra_ports: extraPorts = [], protocol }: Assignment, port: number): boolean {
  return (protocol !== undefined && app?.container_port === port) || extraPorts.some((extra) => extra.port === port);
}

/** Checks whether a service's record needs its grant, and has it. Its routes were then checked when it was written. */
function hasGrantedRecord(context: PlanContext, name: string): boolean {
  const { grants, invalid, services } = context.snapshot.tables;
  const service = services.get(name)?.record;
  // An invalid record keeps the routes that were published.
  if (!service) return true;

  const workload = workloadOfService(service, context.reserved);
  if (workload.access.length === 0) return false;
  return invalid.has(context.key('grant', name)) || !requestGap(grants.get(name)?.record, service, workload);
}
