// Applies the reports of a node to its own record and to those of its instances. Pure.
// Guarantees: changes only fields that agents observe. The state of an instance never goes back, except among ready,
// unhealthy and completed.
import type { InstanceReport, Node, NodeReport, ServiceInstance } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { isUnfit } from '#plan/nodes/unfit.ts';
import { mergeConditions } from '#plan/core/conditions.ts';
import { sameJson } from '#model/core/json.ts';
import { observedPart, withListeningPorts } from '#plan/core/observed-instance.ts';
import { suspended } from '#plan/store/suspension.ts';

const stage = { starting: 0, ready: 1, unhealthy: 1, completed: 1, draining: 2, gone: 3 } as const satisfies Record<
  ServiceInstance['state'],
  number
>;

/**
 * Applies a report to an instance's record; returns the same object if nothing changes. `port`: that of its container.
 * A report of an earlier stage than the record's is ignored, except that an unhealthy record takes its other fields.
 */
export function withInstanceReport(record: ServiceInstance, report: InstanceReport, port?: number): ServiceInstance {
  const observed = observedPart(report);
  const isEarlierStage = stage[observed.state] < stage[record.state];
  if (record.state === 'gone' || (isEarlierStage && record.state !== 'unhealthy')) return record;
  const {
    reason: _reason,
    reason_code: _code,
    reason_details: _details,
    container_address: _address,
    container_port: _port,
    subset: _subset,
    health_note: _note,
    verify: _verify,
    fence_s: _fence,
    unwritable_mounts: _unwritable,
    ...rest
  } = record;
  const containerPortField = observed.container_address !== undefined && port !== undefined && { container_port: port };
  // The controller marked it as unhealthy before it was ever ready.
  const next = {
    ...rest,
    ...observed,
    ...containerPortField,
    ...withListeningPorts(record, observed.listening_ports),
    ...(isEarlierStage && { state: record.state }),
  };
  return sameJson(next, record) ? record : next;
}

/**
 * Applies a report, except its address, to a node's record, or returns the same object. `isTaken`: whether a node has
 * this machine id.
 */
export function withNodeReport(
  record: Node,
  report: NodeReport,
  isTaken: (machineId: string) => boolean,
  nowMs: number,
): Node {
  const { api_port, arch, caddy, capacity, conditions = [], devices, drivers, floating, hostname, images } = report;
  const { ingress_revision, machine_id, os_update, policy } = report;
  const {
    api_port: _port,
    caddy: _caddy,
    container_engine: _engine,
    has_userns_remap: _remap,
    devices: _devices,
    system: _system,
    drivers: _drivers,
    images: _images,
    policy: _policy,
    pools: _pools,
    marked_volumes: _marked,
    previous_bind_mounts: _paths,
    lost_backups: _lost,
    ingress_revision: _revision,
    streams: _streams,
    local_names: _names,
    floating: _floating,
    os_update: _update,
    wireguard: _wireguard,
    trusted_cas: _cas,
    conditions: existing = [],
    ...rest
  } = record;
  const isAgentCondition = (type: string): boolean => !controllerConditions.has(type) && type !== 'address_refused';
  // The start of a fault decides when instances move, so it must not depend on the node's clock.
  const dated = conditions.map((condition) =>
    isUnfit({ conditions: [condition] }) ? { ...condition, since: timestamp(nowMs) } : condition,
  );
  const merged = mergeConditions(
    existing,
    dated.filter(({ type }) => isAgentCondition(type)),
    isAgentCondition,
  );
  const next: Node = {
    // The fields before `rest` only fill gaps: the record's values win.
    ...(capacity && { capacity }),
    ...(arch !== undefined && { arch }),
    ...(hostname !== undefined && { hostname }),
    ...(machine_id !== undefined && { machine_id }),
    ...rest,
    ...(drivers && { drivers }),
    ...(report.container_engine !== undefined && { container_engine: report.container_engine }),
    ...(report.has_userns_remap && { has_userns_remap: true }),
    ...(devices && { devices }),
    ...(report.system !== undefined && { system: report.system }),
    ...(images && { images }),
    ...(policy && { policy }),
    ...(report.marked_volumes && { marked_volumes: report.marked_volumes }),
    ...(report.previous_bind_mounts && { previous_bind_mounts: report.previous_bind_mounts }),
    ...(report.lost_backups && { lost_backups: report.lost_backups }),
    ...(report.pools && { pools: report.pools }),
    ...(api_port !== undefined && { api_port }),
    ...(ingress_revision !== undefined && { ingress_revision }),
    ...(caddy && { caddy: knownFieldsOf(caddy) }),
    ...(report.streams && { streams: report.streams }),
    ...(report.local_names && { local_names: report.local_names }),
    ...(floating && { floating: { address: floating.address, state: floating.state, since: floating.since } }),
    ...(os_update && { os_update }),
    ...(report.wireguard && {
      wireguard: { public_key: report.wireguard.public_key, connected: report.wireguard.connected },
    }),
    ...(report.trusted_cas && { trusted_cas: report.trusted_cas }),
    ...(merged.length > 0 && { conditions: merged }),
  };
  // After a reinstallation the machine has a new id. With the id of another node, it could block that node's ports.
  if (machine_id !== undefined && machine_id !== next.machine_id && !isTaken(machine_id)) next.machine_id = machine_id;
  return sameJson(next, record) ? record : next;
}

type CaddyReport = NonNullable<NodeReport['caddy']>;

/** Leaves out the fields that only a newer or a hostile agent reports. */
function knownFieldsOf(caddy: CaddyReport): CaddyReport {
  const { features, listen, unusable_certificates: certificates, unusable_routes: routes } = caddy;
  return {
    listen,
    features,
    ...(certificates && { unusable_certificates: certificates.map(({ host, problem }) => ({ host, problem })) }),
    ...(routes && { unusable_routes: routes }),
  };
}

/** Conditions that the controller writes; all others belong to the agent and stay. */
export const controllerConditions: ReadonlySet<string> = new Set([
  'mass_loss',
  'node_lost',
  'unknown_field',
  'draining',
  'clock_off',
  'in_service_range',
  suspended,
]);
