// Allocates the ports of an instance's sidecar on its node.
import { calledName } from '#model/core/address.ts';
import type { Assignment, Run, Service } from '#model/core/generated.ts';
import { meshModeOf } from '#model/network/defaults.ts';
import { hasEveryPort } from '#model/network/ports.ts';
import { reservedService } from '#model/network/rules.ts';
import { needsSidecars } from '#plan/network/policies/local-calls.ts';
import { exceededPorts } from './node-shares.ts';
import { holdShared, localAddressOf, mayShare, type NodeUse, type SharedPorts, sharedPorts } from './node-usage.ts';

/**
 * Returns the sidecar part of an assignment. Allocates the control port and the upstream binds that the service lacks
 * on the node.
 */
export function allocateSidecar(
  use: NodeUse,
  service: Pick<
    Service,
    'name' | 'kind' | 'mesh_mode' | 'mtls_required' | 'run' | 'stack' | 'subsets' | 'traffic' | 'upstreams'
  >,
  meshPort: number | undefined,
  run: Run | undefined,
): Assignment['mesh'] {
  if (meshModeOf(service) === 'none') return { mode: 'none' };
  const addr = localAddressOf(use, service.name, run);
  const shared = sharedPorts(use, service.name);
  // Caddy calls only the ports of routes; a control port leads to every service.
  const hasControl = service.name !== reservedService;
  if (hasControl && (shared.control === undefined || use.ports.isAvoided(shared.control)))
    shared.control = allocateShared(use, shared, addr) ?? shared.control;
  const upstreams: NonNullable<Assignment['mesh']['upstreams']> = [];
  for (const { bind: fixed, port, service: name } of service.upstreams ?? []) {
    const called = { service: name, ...(port !== undefined && { port }) };
    // A running instance gets new upstreams without a placement. `upstreamsBeyondShare` names those that it lacks.
    if (run && !shared.upstreams.has(calledName(called)) && exceededPorts(use, service.stack, 1)) continue;
    const bind = upstreamBind({ use, shared, addr, service: service.name }, calledName(called), fixed);
    if (bind !== undefined) upstreams.push({ ...called, bind });
  }
  return {
    mode: 'agent',
    ...(needsSidecars(service) && { needs_sidecars: true }),
    ...(meshPort !== undefined && { bind: { addr: use.node.ip, port: meshPort } }),
    ...(run && hasEveryPort({ ...service, run }) && { every_port: true }),
    ...(hasControl && shared.control !== undefined && { control: shared.control }),
    upstreams,
  };
}

function allocateShared(use: NodeUse, shared: SharedPorts, addr: string): number | undefined {
  const port = use.ports.allocate(addr, use.range);
  if (port !== undefined) holdShared(use, shared, addr, port, true);
  return port;
}

interface Caller {
  use: NodeUse;
  shared: SharedPorts;
  /** Address of its local ports. */
  addr: string;
  service: string;
}

/**
 * Reserves and returns the local port for a called service: the fixed one, else the present one unless another process
 * uses it, else a new one. If that fails, it returns the present one, if any.
 */
function upstreamBind(
  { use, shared, addr, service }: Caller,
  called: string,
  fixed: number | undefined,
): number | undefined {
  const present = shared.upstreams.get(called);
  const reusable =
    present !== undefined && !(fixed === undefined && use.ports.isAvoided(present)) ? present : undefined;
  const preferred = fixed ?? reusable;
  let bind: number | undefined;
  if (preferred !== undefined && mayShare(use, service, addr, preferred)) {
    holdShared(use, shared, addr, preferred);
    bind = preferred;
  } else if (fixed === undefined) bind = allocateShared(use, shared, addr);
  if (bind === undefined) return present;
  shared.upstreams.set(called, bind);
  return bind;
}
