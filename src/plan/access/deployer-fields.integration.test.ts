// Classes every field that a deployer can write, so that a new one cannot be forgotten. For a service, the class is
// also measured: the test changes each field, and checks what the change needs of a grant.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Service } from '#model/core/generated.ts';
import { idFields, keyOf } from '#model/core/keys.ts';
import { type Kind, kinds } from '#model/core/kinds.ts';
import { resolveSchema, type Schema, schemaOf } from '#model/validation/schema.ts';
import { gapAfter } from '#plan/apps/services/grant-changes.ts';
import { requestGap, workloadOfService } from '#plan/grants/grants.ts';
import { nothingReserved } from '#plan/grants/reserved.ts';
import { Owners } from './owners.ts';
import { whyForbidden } from './authorize.ts';

type Class = 'harmless' | 'executes' | 'access';

/**
 * `executes`: it decides what runs with granted access, or on which machine. `access`: it can ask for host access, or
 * for what a grant reserves.
 */
const classes: Partial<Record<Kind, Partial<Record<Class, string>>>> = {
  service: {
    access: `run.driver run.user run.env_file run.volumes.source run.volumes.read_only run.volumes.external
      run.sandbox.cap_add run.devices.source run.gpus run.privileged run.network run.pid run.image stack aliases fixed_addresses
      run.external_networks.name run.volumes.driver_opts.type run.volumes.driver_opts.device run.volumes.driver_opts.o
      run.join.service run.ipc run.sandbox.unconfined run.publish.address run.publish.host_port routes.listen routes.port run.image_volumes
      routes.protocol
      run.device_cgroup_rules run.volumes.relabel run.post_start.privileged run.cloud_metadata run.unit run.guest_address run.host_port extra_ports.host_port`,
    executes: `kind protocol ports.http ports.grpc ports.tcp extra_ports.port extra_ports.protocol mesh_mode
      placement.roles placement.constraints health.type health.command health.path pre_stop.path
      run.command run.digest run.pinned_image run.build.script run.args run.env run.unset_env run.volumes.target run.volumes.local run.stop_signal
      run.volumes.file run.volumes.origin run.volumes.content run.volumes.must_exist run.volumes.per_slot run.restart_policy
      run.volumes.replicated run.volumes.previous_content run.volumes.driver_opts.password_env
      run.volumes.pool run.volumes.size_bytes
      run.volume_paths run.secrets.name run.secrets.version run.secrets.env run.secrets.target run.secrets.mode run.secrets.uid
      run.secrets.gid run.secrets.on_change run.secrets.signal run.secrets.variables
      run.container_name run.hostname run.domainname run.dns run.dns_search run.dns_options run.tty run.stdin_open run.cpu_shares
      run.cpuset run.memory_reservation_bytes run.log_file_bytes run.log_files run.tmpfs.options run.devices.permissions
      run.external_networks.aliases run.external_networks.address
      run.publish.port run.publish.protocol run.attached run.join.network run.join.pid
      run.stop_timeout_s run.sandbox.no_new_privileges run.sandbox.pids_limit run.sandbox.read_only_root run.sandbox.strict run.working_dir
      run.files.path run.files.content run.files.mode run.tmpfs.path run.tmpfs.size_bytes run.ipv6 run.internal run.isolated run.shm_bytes run.ulimits.name
      run.ulimits.soft run.ulimits.hard run.sysctls run.init run.extra_hosts run.group_add run.labels run.devices.target
      run.post_start.command run.post_start.user run.post_start.working_dir run.post_start.env
      run.sandbox.cap_drop backup.dump backup.load backup.before backup.after`,
    // `name` chooses the grant. Routes and upstreams are calls, which a deployer may allow by policies anyway.
    harmless: `run.by_deployer name mtls_required metadata mode replicas restart after after_started drain_s resources.cpu_millicores resources.memory_bytes
      subsets.name subsets.port subsets.path subsets.send subsets.expect
      networks udp_ports databases.server databases.env databases.name
      placement.preferences.constraint placement.preferences.weight
      health.start_interval_s placement.spread placement.max_per_node health.interval_s health.timeout_s health.healthy_after health.unhealthy_after
      health.max_status health.start_period_s health.restart_after_s pre_stop.timeout_s update.order update.max_unavailable update.max_surge
      update.min_ready_s update.deadline_s update.auto_rollback update.paused update.verify routes.host routes.path routes.tls routes.tls_secret upstreams.service
      upstreams.port upstreams.bind traffic.timeout_ms traffic.try_timeout_ms traffic.retries traffic.max_requests traffic.queue_ms
      traffic.prefer_local traffic.peer_id disconnect.replace_after_s disconnect.stop_after_s recover.max_age_s
      job.parallelism job.retries job.deadline_s job.stops
      job.keep schedule.cron schedule.time_zone schedule.concurrency schedule.paused schedule.start_within_s
      routes.redirect.to routes.redirect.keep_path routes.redirect.permanent routes.strip_prefix routes.request_headers
      routes.response_headers routes.hsts.max_age_s routes.hsts.include_subdomains routes.hsts.preload routes.allow
      routes.forward_auth.service routes.forward_auth.port routes.forward_auth.path routes.forward_auth.copy_headers
      routes.basic_auth routes.max_body_bytes routes.compress routes.sticky routes.unavailable_page
      backup.enabled backup.schedule backup.time_zone backup.target backup.verify backup.point_in_time backup.before_update backup.stop backup.pause backup.include backup.exclude
      backup.keep.last backup.keep.hourly backup.keep.daily backup.keep.weekly backup.keep.monthly
      update.follow.schedule update.follow.time_zone returned_to.revision returned_to.after_number
      update.canary promoted.revision promoted.after_number stopped`,
  },
  'job-run': {
    // The controller checks the grant before each task: `src/plan/apps/services/grants.test.ts`.
    executes: 'service revision',
    harmless: `run_id trigger scheduled_at created_at desired state ending started_at deadline ended_at exit_code message tasks.index
      tasks.state tasks.attempts tasks.instance_id tasks.node_id tasks.exit_code tasks.reason tasks.reason_code tasks.reason_details
      tasks.retry_at`,
  },
  'backup-request': {
    harmless:
      'service request_id task server slot snapshot created_at results.slot results.snapshot results.problem results.warning ended_at',
  },
  'stack-backup': {
    // A deployer writes only these: `src/plan/backups/access.test.ts`.
    harmless: 'stack backup_id trigger created_at pause',
    executes: `before started_at deployment deployment_uid retention_days parts.service parts.slot parts.sources parts.databases
      parts.saved.id parts.saved.target parts.saved.at parts.problem ended_at problem phase phase_since is_instant why_apart paused_ms`,
  },
  'database-change': {
    harmless: `service stack request_id upgrade.image upgrade.previous_volume cancelled was_cancelled phase since message outcome problem output
      rotation.databases.name rotation.databases.stack rotation.databases.adding rotation.databases.switching rotation.databases.removing
      rotation.done rotation.written_to rotation.written_at`,
    executes: `restore.at restore.move_id restore.from restore.database restore.snapshot restore.from_database
      restore.is_trusted restore.may_be_replaced restore.restored_at upgrade.has_grants`,
  },
  stack: {
    // Only through a deployment, which checks the grant of each service. The record refuses the commands of `backup`.
    executes: `source.template.catalog source.template.name source.template.commit source.template.hosts.host
      source.template.hosts.service source.template.hosts.port source.template.base_domain
      variables.version variables.names variables.of_operators inherits
      deployments.version deployments.previous_images deployments.changed_specs source.git.url source.git.ref source.git.path source.git.files
      source.git.env_files source.git.profiles source.git.routes.host source.git.routes.service source.git.routes.port
      source.git.generates source.git.rehearses source.git.previews.limit source.git.previews.data_from
      source.git.host_key source.git.request source.git.paused.by source.git.paused.at source.git.paused.cause overrides
      deployment traefik_routes
      clone.of clone.backup clone.awaits_data clone.problem clone.by_operator clone.replaced_hosts clone.allows_internet
      clone.trusted_databases clone.is_disposable clone.pull_request clone.created_for`,
    harmless: `cancelled by_deployer stack backup.enabled backup.schedule backup.time_zone backup.target backup.keep.last backup.keep.hourly
      backup.keep.daily backup.keep.weekly backup.keep.monthly backup.verify backup.point_in_time backup.before_update backup.stop backup.pause backup.dump
      backup.load backup.before backup.after backup.include backup.exclude deployments.number deployments.created_at
      deployments.created_by deployments.origin.rolled_back deployments.origin.type deployments.origin.machine deployments.origin.directory
      deployments.origin.commit deployments.origin.subject deployments.origin.template deployments.origin.to deployments.state
      deployments.services deployments.dropped deployments.built_images deployments.sets_backup revisions deployments.origin.author
      deployments.origin.started_at backup_overrides.schedule backup_overrides.max_age_s`,
  },
  deployment: {
    // The controller writes its records with the roles of its author, and so a deployer's `grants` give nothing.
    executes: `created_by roles.role roles.stack services policies converted version jobs grants later_revisions
      previous_images previous.deployment previous.settings previous.secrets settings`,
    harmless: `stack number uid created_at origin.type origin.machine origin.directory origin.commit origin.author origin.started_at
      origin.subject origin.template origin.to origin.rolled_back changed replaced dropped dropped_policies
      unused_secrets uses_data rehearses awaits_images backs_up is_written built_images sets_backup defaults`,
  },
  policy: {
    harmless: 'policy_id environment source_service target_service mtls_required mode access stack updated_at',
  },
};

function listed(kind: Kind): Record<string, string> {
  const entries = Object.entries(classes[kind] ?? {});
  return Object.fromEntries(entries.flatMap(([name, fields]) => fields.split(/\s+/).map((field) => [field, name])));
}

/** The fields of an object, or of the objects in a list; undefined for any other value. */
function fieldsOf(given: Schema): [string, Schema][] | undefined {
  const schema = resolveSchema(given);
  return schema.items ? fieldsOf(schema.items) : schema.properties && Object.entries(schema.properties);
}

function pathsOf(schema: Schema, path = ''): string[] {
  return fieldsOf(schema)?.flatMap(([name, part]) => pathsOf(part, path === '' ? name : `${path}.${name}`)) ?? [path];
}

/**
 * A value with all fields. `variant` chooses among alternatives; the field at `changed` gets another value than without
 * it.
 */
function sampleOf(given: Schema, variant: number, changed: string | undefined, path = ''): unknown {
  const schema = resolveSchema(given);
  if (schema.items) return [sampleOf(schema.items, variant, changed, path)];
  // It would hide the other fields of a volume.
  if (path === 'run.volumes.driver_opts' && variant % 5 > 0) return undefined;
  const fields = fieldsOf(schema);
  if (fields) {
    const values = fields.map(([name, part]) => [
      name,
      sampleOf(part, variant, changed, path === '' ? name : `${path}.${name}`),
    ]);
    return Object.fromEntries(values.filter(([, value]) => value !== undefined));
  }
  const step = path === changed ? 1 : 0;
  // With as many drivers as protocols, containers would get only one protocol.
  if (path === 'run.driver') return (variant + step) % 2 === 0 ? 'docker' : 'process';
  // Both of its values need the same access.
  if (path === 'run.volumes.relabel') return step === 0 ? undefined : 'shared';
  if (schema.enum)
    return schema.enum.length === 1 && step === 1 ? undefined : schema.enum[(variant + step) % schema.enum.length];
  // `run.privileged` would hide it.
  if (path === 'run.post_start.privileged') return step === 1;
  if (schema.type === 'boolean') return (variant + step) % 2 === 0;
  if (path === 'run.image' && variant % 2 === 0) return `localhost:${1 + step}/app`;
  // Its ports on loopback would hide those of `run.publish`.
  if (path === 'run.unit' && variant % 3 > 0) return undefined;
  if (path === 'routes.listen') return 54 - step;
  if (path === 'run.publish.address') return step === 0 ? '127.0.0.1' : '10.0.0.1';
  if (schema.type === 'object') return { name: `value${step}` };
  return schema.type === 'string' ? `${variant < 6 ? '/' : ''}${path}.${step}` : 1 + step;
}

function measure(path: string): Class {
  const lacks = Array.from({ length: 12 }, (_, variant) => {
    const [before, after] = [undefined, path].map((changed) => sampleOf(schemaOf('service'), variant, changed)) as [
      Service,
      Service,
    ];
    return [[before, after] as const, [after, before] as const].map(([granted, changed]) => {
      const reserved = { ...nothingReserved, callers: [`${changed.stack}-granted`] };
      const { access, spec = '' } = workloadOfService(granted, reserved);
      const grant = { service: granted.name, access, spec_sha256: spec, placement: granted.placement ?? {} };
      const records = { grant, before: granted, after: changed, reserved, revisions: [], registered: [] };
      return gapAfter({ ...records, laterRevisions: false, hasUntrustedInput: true, othersSecrets: [] })?.lacks;
    });
  }).flat();
  if (lacks.includes('access')) return 'access';
  return lacks.some((lack) => lack !== undefined) ? 'executes' : 'harmless';
}

const deployer = { name: 'dora', roles: [{ role: 'deployer' }] } as const;
const facts = { clusterId: 'c', owners: new Owners() };
const writable = (Object.keys(kinds) as Kind[]).filter(
  (kind) =>
    !whyForbidden(
      deployer,
      { type: 'write', key: keyOf('c', kind, ...idFields(kind).map(() => 'x')), before: undefined, after: '' },
      facts,
    ),
);

test('every field of every kind that a deployer can write has a class', () => {
  assert.deepEqual(writable.toSorted(), Object.keys(classes).sort());
  for (const kind of writable) assert.deepEqual(pathsOf(schemaOf(kind)).sort(), Object.keys(listed(kind)).sort(), kind);
});

test('a change of each field of a service needs what its class says: nothing, a renewed grant, or more access', () => {
  assert.deepEqual(
    Object.fromEntries(pathsOf(schemaOf('service')).map((path) => [path, measure(path)])),
    listed('service'),
  );
});

test('a deployer cannot open all ports of a granted container by putting it into a stack', () => {
  const granted: Service = {
    name: 'shop-db',
    protocol: 'tcp',
    ports: { tcp: 5432 },
    run: { image: 'db', privileged: true },
  };
  const { access, spec = '' } = workloadOfService(granted, nothingReserved);
  const changed = { ...granted, stack: 'shop' };
  const gap = requestGap(
    { service: granted.name, access, spec_sha256: spec },
    changed,
    workloadOfService(changed, nothingReserved),
  );
  assert.equal(gap?.lacks, 'spec');
});
