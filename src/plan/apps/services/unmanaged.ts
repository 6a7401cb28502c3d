// Services without a valid `run`: unmanaged ones, whose instances an operator registers; broken and ungranted ones,
// whose instances stay as they are.
// Guarantees: only the operator deletes an instance that no agent runs; a broken service ends no instance.
import { drainSecondsOf, replicasOf } from '#model/apps/defaults.ts';
import { meshModeOf } from '#model/network/defaults.ts';
import { extraPortsOf } from '#model/network/ports.ts';
import type { Entry, InvalidRecord } from '#model/store/entry.ts';
import type { InstancePort, Service, ServiceInstance } from '#model/core/generated.ts';
import { type Explained, explainedFields, explainReason, readReason } from '#model/explain/reasons.ts';
import { registeredAccessOf, workloadOfAssignment } from '#plan/grants/grants.ts';
import { loopbackAccessOf, routeAccessOf } from '#plan/grants/host-access.ts';
import { neverHadAgent } from '#plan/nodes/node-health.ts';
import { sharedPorts } from '#plan/placement/node-usage.ts';
import { grantWait } from './grants.ts';
import { appAddressOf, unmanagedAssignment, withLocalPorts } from './assignments.ts';
import { planAction, remove, replace } from '#plan/core/cluster/context.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { sameJson } from '#model/core/json.ts';
import { deleteEnded, endInstance } from './ending.ts';
import {
  hasReason,
  type InstanceView,
  servicePartsOf,
  type ServiceParts,
} from '#plan/apps/instances/instance-views.ts';
import { endOrphan, decideOrphan, restoreOrphan } from './orphans.ts';
import { keepUpToDate } from './sync-assignments.ts';
import { invalidCondition, invalidReason, type ServiceReport } from '#plan/core/cluster/status.ts';

/**
 * Plans a service without `run`: registers its instances with their agents, and ends those that PhotonCloud had
 * started.
 */
export function planUnmanaged(context: PlanContext, entry: Entry<Service>): ServiceReport {
  const service = entry.record;
  const parts = servicePartsOf(context, service.name, 0);
  const waits = new Map<InstanceView, Explained>();
  const refreshable: InstanceView[] = [];
  for (const view of parts.instances) {
    if (view.isEnding || view.gone || view.staysAsIs) continue;
    // Also a pinned one: a deployer chose its port, and it would count as registered there.
    if (view.assignment?.record.managed === true || view.record.revision !== undefined)
      endInstance(context, view, 'run was removed from its service', drainSecondsOf(service));
    else {
      const access = registeredAccessOf(service, { instance: view.record, node: view.node.entry?.record });
      const wait = grantWait(context, service.name, { access: [...new Set([...access, ...routeAccessOf(service)])] });
      if (wait) waits.set(view, wait);
      else if (view.node.health === 'alive') register(context, service, view, access);
      else resume(context, view);
      // Only `register` gives an assignment more access, so that the agent can check it.
      if (!wait && view.assignment && sameJson(view.assignment.record.host_access ?? [], access))
        refreshable.push(view);
    }
  }
  for (const wait of waits.values()) context.blocked.push({ key: entry.key, ...wait });
  for (const orphan of parts.orphans) endOrphan(context, orphan, drainSecondsOf(service));
  deleteEnded(context, parts, (view) => !view.assignment);
  keepUpToDate(context, entry, { ...parts, instances: refreshable }, undefined);
  return {
    ...countReady(parts),
    revision: undefined,
    rollout: undefined,
    imageDigest: undefined,
    blocked: [...waits.values(), ...parts.instances.filter((view) => !waits.has(view)).flatMap(whyCallsAreRefused)],
    conditions: [],
  };
}

/** Returns why its node passes no calls to a registered instance. */
function whyCallsAreRefused({ isEnding, record }: InstanceView): Explained[] {
  const reason = isEnding ? undefined : readReason(record.reason_code, record.reason_details);
  return reason?.code === 'policy_refused' || reason?.code === 'grant_missing' ? [explainReason(reason)] : [];
}

/**
 * Ends calls to the registered instances whose present ports have no grant, whatever a deployer has made of their
 * service. Returns whether it planned anything.
 */
export function withdrawUngranted(context: PlanContext, name: string): boolean {
  const instances = context.snapshot.tables.instances.get(name)?.values() ?? [];
  if ([...instances].every(({ record }) => record.revision !== undefined)) return false;
  const before = context.actions.length;
  for (const view of servicePartsOf(context, name, 0).instances) {
    if (view.isEnding || view.gone || view.staysAsIs) continue;
    const { assignment, entry, record } = view;
    if (assignment ? assignment.record.managed : record.state !== 'ready' || record.revision !== undefined) continue;
    const wait = presentWait(context, view);
    if (wait?.reason !== 'grant_missing') continue;
    const writes = [
      replace(entry, { ...record, state: 'unhealthy', ...explainedFields(wait) }),
      ...(assignment ? [remove(assignment)] : []),
    ];
    planAction(context, 'instance_grant', entry.key, 'no grant covers its loopback ports', writes);
  }
  return context.actions.length > before;
}

/**
 * Returns why a registered instance must not have the ports that it has now. Those that only its service names do not
 * count yet.
 */
function presentWait(context: PlanContext, { assignment, node, record }: InstanceView): Explained | undefined {
  const service = context.snapshot.tables.services.get(record.service)?.record;
  const extra = (record.extra_ports ?? []).map(({ app_port: port }) => port);
  const access = new Set(loopbackAccessOf(record.ip, record.port, extra));
  if (assignment)
    for (const needed of workloadOfAssignment(assignment.record, context.reserved).access) access.add(needed);
  else if (service && !service.run)
    for (const needed of registeredAccessOf(
      { ...service, extra_ports: [], upstreams: [] },
      { instance: record, node: node.entry?.record },
    ))
      access.add(needed);
  return grantWait(context, record.service, { access: [...access].sort() });
}

/** Undoes `withdrawUngranted` for an instance whose state no agent reports. */
function resume(context: PlanContext, view: InstanceView): void {
  if (
    !hasReason(view.record, 'grant_missing') ||
    (view.node.entry && !neverHadAgent(view.node)) ||
    presentWait(context, view)
  )
    return;
  const { reason: _text, reason_code: _code, reason_details: _details, ...rest } = view.record;
  planAction(context, 'instance_grant', view.entry.key, 'its loopback ports are granted', [
    replace(view.entry, { ...rest, state: 'ready' }),
  ]);
}

function countReady(parts: ServiceParts): Pick<ServiceReport, 'desired' | 'ready' | 'updated'> {
  const running = parts.instances.filter((view) => !view.isEnding && !view.gone);
  const ready = running.filter((view) => view.ready).length;
  return { desired: running.length, ready, updated: ready };
}

/** Returns the extra ports of a registered instance: its app listens where the service says. */
function registeredPorts(service: Service, { extra_ports: before = [] }: ServiceInstance): InstancePort[] {
  return extraPortsOf(service).map((extraPort) => {
    const own =
      meshModeOf(service) === 'none' ? undefined : before.find(({ port }) => port === extraPort.port)?.mesh_port;
    return {
      ...extraPort,
      app_port: extraPort.host_port ?? extraPort.port,
      ...(own !== undefined && { mesh_port: own }),
    };
  });
}

/** Assigns a registered instance to the agent of its node, which runs its sidecar and its probe. */
function register(context: PlanContext, written: Service, view: InstanceView, access: string[]): void {
  const { record, assignment } = view;
  const node = view.node.entry?.record;
  if (!node) return;
  // A sidecar listens at the node's address. At any other, callers would reach another program at its port.
  const service: Service = record.ip === node.ip ? written : { ...written, mesh_mode: 'none' };
  const mode = meshModeOf(service);
  const addr = appAddressOf({ node }, mode);
  const app = assignment?.record.app;
  const sameApp = app?.addr === addr && app.port === record.port && assignment?.record.protocol === service.protocol;
  const sameMesh = assignment?.record.mesh.mode === mode && assignment.record.mesh.bind?.port === record.mesh_port;
  const extra = registeredPorts(service, record);
  const sameExtra = sameJson(extra, record.extra_ports ?? []) && sameJson(extra, assignment?.record.extra_ports ?? []);
  const had = assignment?.record.host_access ?? [];
  if (assignment && !assignment.record.managed && sameApp && sameMesh && sameExtra && sameJson(had, access)) return;
  const use = context.fleet().use(view.node.id);
  if (!use) return;
  // An upstream that loses its `bind` would keep the granted port, even after the grant is revoked.
  const { upstreams } = sharedPorts(use, service.name);
  for (const [called, bind] of upstreams) if (had.includes(`loopback:${bind}`)) upstreams.delete(called);
  const meshPort = mode === 'none' ? undefined : (record.mesh_port ?? use.ports.allocate(use.node.ip, use.range));
  if (mode === 'agent' && meshPort === undefined) return;
  for (const port of mode === 'none' ? [] : extra) {
    const own = port.mesh_port ?? use.ports.allocate(use.node.ip, use.range);
    if (own === undefined) return;
    port.mesh_port = own;
  }
  const { extra_ports: _before, ...rest } = record;
  const meshed: ServiceInstance = {
    ...rest,
    ...(meshPort !== undefined && { mesh_port: meshPort }),
    ...(extra.length > 0 && { extra_ports: extra }),
  };
  const next = unmanagedAssignment(use, service, meshed, access);
  const instance = withLocalPorts(meshed, next);
  const key = context.key('assignment', record.node_id, record.service, record.instance_id);
  const write = assignment ? replace(assignment, next) : { key, record: next, expect: 0 };
  const writes = sameJson(record, instance) ? [write] : [replace(view.entry, instance), write];
  planAction(context, 'assignment_write', key, 'it was registered on a node with an agent', writes);
}

/** Plans a service with a broken record: its instances stay as they are, and its status reports the problem. */
export function planBroken(context: PlanContext, name: string, broken: InvalidRecord): ServiceReport {
  context.blocked.push({ key: broken.key, ...explainReason(invalidReason(broken)) });
  // The run of a task records its end, but not before the service is fixed.
  const report = planFrozen(context, name, (view) => !view.gone || view.record.job !== undefined);
  return { ...report, conditions: [invalidCondition(broken)] };
}

/**
 * Plans a service that requests more than its grant or its size limit allows: nothing of that is applied, and its
 * status reports why.
 */
export function planUngranted(context: PlanContext, { key, record }: Entry<Service>, wait: Explained): ServiceReport {
  context.blocked.push({ key, ...wait });
  return { ...planFrozen(context, record.name, () => false), desired: replicasOf(record), updated: 0, blocked: [wait] };
}

/** Plans a service whose instances stay as they are. `isKept`: ending instances whose records stay too. */
function planFrozen(context: PlanContext, name: string, isKept: (view: InstanceView) => boolean): ServiceReport {
  const parts = servicePartsOf(context, name, 0);
  for (const orphan of parts.orphans) if (decideOrphan(context, orphan) === 'restore') restoreOrphan(context, orphan);
  deleteEnded(context, parts, isKept);
  const before = context.snapshot.tables.statuses.get(name)?.record;
  const counts = countReady(parts);
  return {
    ...counts,
    desired: before?.desired ?? counts.desired,
    revision: before?.revision,
    rollout: before?.rollout,
    imageDigest: before?.image_digest,
    blocked: [],
    ...(before?.next_run_at !== undefined && { nextRunAt: before.next_run_at }),
    conditions: [],
  };
}
