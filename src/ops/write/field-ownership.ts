// Defines the owner of each field in records with several writers. ctl changes only the operator's fields.
// Guarantees: desiredRecord never deletes or changes a field of a controller or agent, nor a field that this version
// does not know.
import type { Author } from '#plan/grants/authors.ts';
import { revisionOf } from '#model/apps/revision.ts';
import type { Service } from '#model/core/generated.ts';
import type { AnyRecord, Kind, RecordByKind } from '#model/core/kinds.ts';
import { schemaOf } from '#model/validation/schema.ts';
import { timestamp } from '#model/core/time.ts';
import { sameJson } from '#model/core/json.ts';

/**
 * `operator`: a document that omits the field removes it. `kept`: a document that omits the field keeps it. `first`:
 * the controller's, but a document may restore it if it is missing. `controller`, `agent`: a document can't change it.
 * `upgrade`, `install`: the same.
 */
type Owner = 'operator' | 'kept' | 'first' | 'controller' | 'agent' | 'upgrade' | 'install' | 'deployment';

/** The owner of each field; a missing field does not compile. In all other kinds, every field is the operator's. */
const owners: {
  [K in 'cluster' | 'node' | 'instance' | 'job-run' | 'stack']: Readonly<Record<keyof RecordByKind[K], Owner>>;
} = {
  cluster: {
    cluster_id: 'operator',
    environment: 'operator',
    created_at: 'kept',
    uid: 'first',
    epoch: 'kept',
    restore: 'kept',
    format: 'upgrade',
    service_range: 'kept',
    container_range: 'kept',
    network: 'install',
    container_network: 'kept',
    wireguard_range: 'install',
    operator_networks: 'kept',
    hardened: 'kept',
    mesh_access: 'kept',
    acme: 'kept',
    ingress: 'kept',
    dns_certificates: 'controller',
    base_domain: 'kept',
    dashboard_host: 'operator',
    floating_address: 'kept',
    backup: 'kept',
    checked_recovery_key: 'kept',
    log_forwarding: 'kept',
    maintenance_window: 'kept',
    last_maintenance: 'controller',
    timings: 'kept',
  },
  node: {
    node_id: 'operator',
    ip: 'operator',
    hostname: 'kept',
    roles: 'operator',
    state: 'controller',
    labels: 'operator',
    last_heartbeat: 'agent',
    machine_id: 'agent',
    intent: 'kept',
    leave_data: 'kept',
    move_options: 'kept',
    reboot: 'controller',
    joined_from: 'operator',
    source_ip: 'controller',
    app_addr: 'operator',
    port_range: 'operator',
    capacity: 'kept',
    arch: 'kept',
    system: 'agent',
    devices: 'agent',
    conditions: 'agent',
    ingress_revision: 'agent',
    caddy: 'agent',
    streams: 'agent',
    local_names: 'agent',
    floating: 'agent',
    os_update: 'agent',
    wireguard: 'agent',
    drivers: 'agent',
    container_engine: 'agent',
    has_userns_remap: 'agent',
    policy: 'agent',
    trusted_cas: 'agent',
    images: 'agent',
    pools: 'agent',
    marked_volumes: 'agent',
    previous_bind_mounts: 'agent',
    lost_backups: 'agent',
    volumes: 'agent',
    unrecorded_volumes: 'controller',
    volumes_epoch: 'agent',
    api_port: 'agent',
  },
  instance: {
    instance_id: 'operator',
    service: 'operator',
    node_id: 'operator',
    ip: 'operator',
    port: 'operator',
    mesh_port: 'controller',
    extra_ports: 'controller',
    state: 'agent',
    version: 'operator',
    registered_at: 'kept',
    last_heartbeat: 'agent',
    slot: 'controller',
    revision: 'controller',
    desired: 'controller',
    pinned: 'controller',
    held: 'controller',
    reason: 'agent',
    reason_code: 'agent',
    reason_details: 'agent',
    started: 'agent',
    restarts: 'agent',
    container_id: 'agent',
    container_address: 'agent',
    container_port: 'agent',
    listening_ports: 'agent',
    subset: 'agent',
    secret_versions: 'agent',
    health_note: 'agent',
    verify: 'agent',
    fence_s: 'agent',
    has_image_volumes: 'agent',
    written_volumes: 'agent',
    unwritable_mounts: 'agent',
    copies: 'agent',
    databases: 'agent',
    image_digest: 'agent',
    has_no_port: 'controller',
    local_ports: 'controller',
    granted_for: 'controller',
    job: 'controller',
    exit_code: 'agent',
    ended_at: 'agent',
  },
  'job-run': {
    service: 'operator',
    run_id: 'operator',
    trigger: 'kept',
    scheduled_at: 'controller',
    created_at: 'kept',
    desired: 'kept',
    state: 'controller',
    ending: 'controller',
    revision: 'controller',
    started_at: 'controller',
    deadline: 'controller',
    ended_at: 'controller',
    exit_code: 'controller',
    message: 'controller',
    tasks: 'controller',
  },
  stack: {
    stack: 'operator',
    backup: 'operator',
    source: 'deployment',
    variables: 'deployment',
    inherits: 'kept',
    clone: 'deployment',
    overrides: 'deployment',
    backup_overrides: 'deployment',
    traefik_routes: 'deployment',
    deployment: 'deployment',
    cancelled: 'deployment',
    deployments: 'deployment',
    revisions: 'deployment',
    by_deployer: 'deployment',
  },
};

type Fields = Record<string, unknown>;

/** The record that a document leads to. */
export interface Desired {
  record: AnyRecord;
  /** Notes for the operator: fields of the document that are ignored. */
  notes: string[];
}

/** What a write needs besides the document and the current record. */
export interface WriteFacts {
  /** Wall clock, ms. Becomes the `updated_at` of a changed policy. */
  nowMs: number;
  /** The instance has no assignment, so the operator sets its state. */
  unattended: boolean;
  author?: Author;
}

/**
 * Merges a document into the current record: takes the operator's fields from the document and keeps all others.
 * Returns the record to write, with a note for each field of the document that is ignored.
 */
export function desiredRecord(
  kind: Kind,
  document: AnyRecord,
  current: AnyRecord | undefined,
  facts: WriteFacts,
): Desired {
  const desired = { ...(document as unknown as Fields) };
  const notes: string[] = [];
  if (kind === 'node') moveDrainToIntent(desired, current as Fields | undefined, notes);
  if (kind === 'service' && current) keepRollout(desired, current as unknown as Fields);
  if (kind === 'grant' && current) keepImage(desired, current as unknown as Fields);
  // The fields of a stack name versions of secrets, which a document of another cluster does not bring.
  if (current || kind === 'stack') {
    const existing = (current ?? {}) as Fields;
    for (const name of new Set([...Object.keys(existing), ...Object.keys(desired)])) {
      const owner = ownerOf(kind, name, facts);
      // The document decides the operator's fields, the `kept` ones that it sets, and a `first` one that is missing.
      if (owner === 'operator' || (owner === 'kept' && Object.hasOwn(desired, name))) continue;
      if (owner === 'first' && !Object.hasOwn(existing, name)) continue;
      if (Object.hasOwn(desired, name) && !sameJson(desired[name], existing[name]))
        notes.push(`$.${name} is ignored: ${whyIgnored(owner)}`);
      if (Object.hasOwn(existing, name)) desired[name] = existing[name];
      else delete desired[name];
    }
  }
  if (kind === 'policy') setUpdatedAt(desired, current as Fields | undefined, facts.nowMs);
  const record = completed(kind, desired, facts.nowMs) as unknown as AnyRecord;
  if (kind !== 'service' || !current) return { record, notes };
  return { record: withPinOfRestart(record as Service, current as Service, facts.author), notes };
}

/**
 * Returns the desired service with the `pinned_image` that `rollout restart --keep-image` has set, unless the document
 * changes the revision anyway. For a service of a stack, the deployment decides that.
 */
function withPinOfRestart(desired: Service, current: Service, author: Author | undefined): Service {
  // A reviewer's document removes `by_deployer`, so it must not keep an image that a deployer may have pinned.
  if (author === 'reviewer' && current.run?.by_deployer) return desired;

  const pin = current.run?.pinned_image;
  // An invalid record may lack its ports.
  if (pin === undefined || !current.ports || !desired.run || desired.stack !== undefined) return desired;
  const pinned = { ...desired, run: { pinned_image: pin, ...desired.run } };
  return revisionOf(pinned) === revisionOf(current) ? pinned : desired;
}

function whyIgnored(owner: ReturnType<typeof ownerOf>): string {
  if (owner === 'deployment') return 'only a deployment changes it';
  if (owner === 'install') return 'it is chosen when the cluster is installed';
  return owner === 'upgrade'
    ? 'only an upgrade changes it'
    : `it belongs to the ${owner === 'first' ? 'controller' : owner}`;
}

/** Defaults for required fields that a document may omit. */
const requiredDefaults: Partial<Record<Kind, (nowMs: number, fields: Fields) => Fields>> = {
  cluster: (nowMs) => ({ created_at: timestamp(nowMs) }),
  instance: () => ({ state: 'starting' }),
  // A job or a queue worker has no callers.
  service: (_nowMs, { kind, ports, protocol, run }) =>
    kind === 'job' || (run !== undefined && ports === undefined && protocol === undefined)
      ? { ports: {}, protocol: 'tcp' }
      : {},
  'job-run': (nowMs) => ({ trigger: 'operator', created_at: timestamp(nowMs) }),
};

/** Adds the defaults for required fields. */
export function completed(kind: Kind, fields: Fields, nowMs: number): Fields {
  return { ...requiredDefaults[kind]?.(nowMs, fields), ...fields };
}

/**
 * Returns the fields of a record that an operator can set: a concurrent change to them is a conflict. With a
 * `document`, leaves out the `kept` fields that it omits: the controller may fill in those, such as a node's `arch`.
 */
export function operatorPart(kind: Kind, record: AnyRecord, facts: WriteFacts, document?: AnyRecord): Fields {
  const fields = Object.entries(record as unknown as Fields).filter(([name]) => {
    const owner = ownerOf(kind, name, facts);
    return owner === 'operator' || (owner === 'kept' && (!document || name in document));
  });
  return Object.fromEntries(fields);
}

/** Returns the owner of a top-level field. */
export function ownerOf(kind: Kind, name: string, facts: WriteFacts): Owner | 'newer version' {
  if (!schemaOf(kind).properties?.[name]) return 'newer version';
  if (kind === 'instance' && name === 'state' && facts.unattended) return 'kept';
  const shared: Partial<Record<Kind, Readonly<Record<string, Owner>>>> = owners;
  return shared[kind]?.[name] ?? 'operator';
}

/** Turns a manual `state: draining` into `intent: draining`, because the controller owns `state`. */
function moveDrainToIntent(desired: Fields, current: Fields | undefined, notes: string[]): void {
  if (desired['state'] !== 'draining' || current?.['state'] === 'draining' || desired['intent'] !== undefined) return;
  desired['intent'] = 'draining';
  notes.push('$.state: draining becomes $.intent: draining, because $.state belongs to the controller');
}

/**
 * Keeps the values that `rollout pause`, `rollout restart`, `rollout undo` and `rollout promote` wrote, unless the
 * document sets them.
 */
function keepRollout(desired: Fields, current: Fields): void {
  // Jobs have none of these fields.
  if (desired['kind'] === 'job') return;
  for (const name of ['restart', 'returned_to', 'promoted'])
    if (desired[name] === undefined && current[name] !== undefined) desired[name] = current[name];
  const update = desired['update'] as Fields | undefined;
  const paused = (current['update'] as Fields | undefined)?.['paused'];
  if (update?.['paused'] === undefined && paused !== undefined) desired['update'] = { ...update, paused };
}

/** Keeps the image that the controller added to a grant, while the grant is for the same spec. */
function keepImage(desired: Fields, { image, spec_sha256: spec }: Fields): void {
  if (desired['image'] === undefined && image !== undefined && desired['spec_sha256'] === spec)
    desired['image'] = image;
}

/** Sets `updated_at` of a changed policy if the document omits it: among policies of equal rank, the newest wins. */
function setUpdatedAt(desired: Fields, current: Fields | undefined, nowMs: number): void {
  if (desired['updated_at'] !== undefined) return;
  const { updated_at: before, ...rest } = current ?? {};
  desired['updated_at'] = current && before !== undefined && sameJson(rest, desired) ? before : timestamp(nowMs);
}
