// Which roles read and write each kind of record through the API. authorize.ts applies the rows. Pure.
// Guarantees: a kind without a row does not compile. A role for stacks reads and writes only what a row allows.
import type * as t from '#model/core/generated.ts';
import { holdsGrants } from '#model/databases/marker.ts';
import { isObject, sameJson } from '#model/core/json.ts';
import type { Kind, RecordByKind } from '#model/core/kinds.ts';
import { explain, readReason } from '#model/explain/reasons.ts';
import { reservedService } from '#model/network/rules.ts';
import { claimsContainerName } from '#plan/grants/container-names.ts';
import { servicesOfStep } from '#plan/volumes/rebalance-step.ts';
import { loginIn } from '#plan/secrets/registry-logins.ts';
import { hasRole, type Principal, type UserRole } from './principal.ts';
import type { StackScope } from './stack-scope.ts';
import { cloneRefusal, previewsRefusal } from './clones.ts';
import type { Owners } from './owners.ts';

/** A stored value, which may be invalid. */
export interface Shown {
  ids: Readonly<Record<string, string>>;
  /** Undefined if the record is absent, or no JSON. */
  fields(): Readonly<Record<string, unknown>> | undefined;
}

export interface RecordRule<R> {
  /**
   * Below the prefix of secrets: the role for the cluster that reads it; by default none does. Elsewhere every such
   * role reads.
   */
  toRead?: UserRole;
  /** The role that writes it; by default `operator`. `none`: only the controller. */
  toWrite?: UserRole | 'none';
  /** The role for the cluster that deletes it, if `toWrite` is not enough. */
  toDelete?: 'operator';
  /** What this change does that needs the role `operator` for the cluster; undefined if `toWrite` is enough. */
  needsOperator?(after: R, before: R | undefined): string | undefined;
  /** The same for the role `admin`. */
  needsAdmin?(after: R, before: R | undefined): string | undefined;
  /** What the record is, if only an operator for the cluster may write, replace or delete it. */
  onlyForOperators?(record: R): string | undefined;
  /** Why this user may not write this record, whatever the role is; undefined if the user may. */
  authorRefusal?(principal: Principal, after: R, stored: { before: R | undefined; owners: Owners }): string | undefined;
  /** The name of the user who may read and delete the record with any role. */
  ownerOf?(record: R): string | undefined;
  /** Whether a role for these stacks reads the record. */
  isSeen?(scope: StackScope, record: Shown): boolean;
  /** The record without what it says about other stacks. */
  redact?(scope: StackScope, record: R): R;
  /**
   * Why a role for these stacks may not make this change of a record that it sees; undefined if it may. It needs
   * `toWrite` too.
   * Without `after`, the record is deleted.
   */
  changeRefusal?(scope: StackScope, after: R | undefined, before: R | undefined): string | undefined;
}

const clusterWide = {};
const seenByAll = { isSeen: () => true };
const seenWithService = { isSeen: (scope: StackScope, { ids }: Shown) => scope.hasService(ids['service']) };
/** For a record that outlives its service, whose name another stack may take. */
const seenWithStack = {
  isSeen: (scope: StackScope, shown: Shown) =>
    shown.fields() ? scope.hasStack(shown.fields()?.['stack']) : seenWithService.isSeen(scope, shown),
};
/** Callers of routes: their records list all routed services. */
const seenWithInstance = {
  isSeen: (scope: StackScope, shown: Shown) =>
    shown.ids['service'] === reservedService || seenWithService.isSeen(scope, shown),
};

export const recordRules: { [K in Kind]: RecordRule<RecordByKind[K]> } = {
  // Invitations lead to the addresses in these two, and the page there reads their secret.
  cluster: {
    ...seenByAll,
    needsAdmin: ({ dashboard_host: host }, before) =>
      host && host !== before?.dashboard_host ? 'sets dashboard_host' : undefined,
  },
  controller: {
    ...seenByAll,
    toWrite: 'admin',
    redact: (scope, record) => ({
      ...record,
      ...(record.frozen && { frozen: record.frozen.filter(({ stack }) => scope.hasStack(stack)) }),
    }),
  },
  history: seenByAll,
  ca: seenByAll,
  'master-keys': seenByAll,
  liveness: seenByAll,
  'node-certificate': seenByAll,
  node: { ...seenByAll, redact: redactNode },
  ingress: { ...seenByAll, redact: redactIngress },
  calls: {
    ...seenByAll,
    redact: (scope, seen) => ({
      ...seen,
      calls: seen.calls.filter((call) => scope.hasService(call.source) || scope.hasService(call.target)),
      ...(seen.refused && { refused: seen.refused.filter((call) => scope.hasService(call.source)) }),
    }),
  },
  'tls-report': {
    ...seenByAll,
    redact: (scope, report) => ({ ...report, hosts: report.hosts.filter(hasHost(scope)) }),
  },

  service: {
    toWrite: 'deployer',
    needsOperator: (after, before) =>
      claimsContainerName(before, after)
        ? 'sets run.container_name, or changes the placement of a service with it'
        : undefined,
    isSeen: (scope, shown) =>
      shown.fields() ? scope.hasStack(shown.fields()?.['stack']) : scope.hasService(shown.ids['name']),
    changeRefusal: (scope, after, before) => after && scope.serviceRefusal(after, before),
  },
  policy: {
    toWrite: 'deployer',
    isSeen: (scope, shown) => {
      const { source_service: source, target_service: target } = shown.fields() ?? {
        source_service: shown.ids['policy_id'],
      };
      return scope.hasService(source) || scope.hasService(target) || (source === '*' && target === '*');
    },
    changeRefusal: (scope, after, before) =>
      before && !scope.hasPolicy(before)
        ? 'it belongs to the cluster, or to another stack'
        : after && scope.policyRefusal(after),
  },
  'job-run': { ...seenWithService, toWrite: 'deployer', changeRefusal: () => undefined },
  volume: { ...seenWithService, changeRefusal: (scope, after, before) => after && scope.volumeRefusal(after, before) },
  // No deployer writes one: sidecars connect to the address that it names.
  instance: {
    ...seenWithInstance,
    redact: redactInstance,
    changeRefusal: (scope, after, before) =>
      after || !scope.hasService(before?.service)
        ? 'an instance names an address, which needs the role for the cluster'
        : undefined,
  },
  assignment: { ...seenWithInstance, redact: redactAssignment },
  'run-spec': seenWithService,
  'volume-order': {
    isSeen: (scope, shown) => {
      const volumes: unknown = shown.fields()?.['volumes'];
      return (
        Array.isArray(volumes) && volumes.length > 0 && volumes.every((volume) => scope.hasService(volume?.service))
      );
    },
  },
  move: { ...seenWithService, redact: redactMove },
  rebalance: {
    ...seenByAll,
    redact: (scope, record) => ({
      ...record,
      steps: record.steps.filter((step) => servicesOfStep(step).every((name) => scope.hasService(name))),
    }),
  },
  backup: seenWithStack,
  archive: seenWithStack,
  'backup-request': { ...seenWithService, toWrite: 'deployer', changeRefusal: () => undefined },
  // Restores and clones trust its parts, and the retention keeps what it names.
  'stack-backup': {
    toWrite: 'deployer',
    toDelete: 'operator',
    needsOperator: (after, before) =>
      !before && isBackupRequest(after) ? undefined : 'does more than request the backup of a stack',
    isSeen: (scope, { ids }) => scope.hasStack(ids['stack']),
    changeRefusal: () => undefined,
  },
  // The controller changes the records of the stacks that it names.
  'database-change': {
    toWrite: 'deployer',
    needsOperator: (after, before) =>
      after.restore && !sameJson(after, { ...before, cancelled: true }) ? 'restores a database' : undefined,
    onlyForOperators: (change) => (holdsGrants(change) ? 'an upgrade with host access' : undefined),
    isSeen: (scope, shown) =>
      seenWithService.isSeen(scope, shown) && (!shown.fields() || hasStacksOf(scope, shown.fields() ?? {})),
    changeRefusal: (scope, after) =>
      !after || hasStacksOf(scope, after) ? undefined : 'it would change records outside your stacks',
  },
  'backup-target': seenByAll,
  catalog: seenByAll,
  grant: seenWithService,
  'service-status': seenWithService,
  'call-target': seenWithService,
  'instance-report': seenWithService,
  revision: seenWithService,
  'job-output': seenWithService,
  'service-certificate': seenWithService,
  'issued-certificate': seenWithService,
  'service-address': { isSeen: (scope, shown) => scope.hasService(shown.fields()?.['service']) },
  'revoked-certificate': { isSeen: (scope, shown) => isAbout(scope, shown.fields()?.['subject']) },
  quota: { isSeen: (scope, { ids }) => scope.hasStack(ids['stack']) },
  stack: {
    toWrite: 'deployer',
    authorRefusal: cloneRefusal,
    needsOperator: (after, before) => {
      if (!sameJson(after.inherits, before?.inherits)) return 'decides which defaults a stack inherits';
      const keepsVariables = !after.variables?.of_operators || sameJson(after.variables, before?.variables);
      return keepsVariables ? undefined : 'sets variables.of_operators';
    },
    isSeen: (scope, { ids }) => scope.hasStack(ids['stack']),
    changeRefusal: (_scope, after, before) => previewsRefusal(after?.source?.git, before?.source?.git),
  },
  deployment: {
    toWrite: 'deployer',
    authorRefusal: deploymentRefusal,
    isSeen: (scope, { ids }) => scope.hasStack(ids['stack']),
    changeRefusal: () => undefined,
  },
  'deployment-status': { toWrite: 'none', isSeen: (scope, { ids }) => scope.hasStack(ids['stack']) },
  // An operator approves the commit that it names.
  'stack-status': { toWrite: 'none', isSeen: (scope, { ids }) => scope.hasStack(ids['stack']) },
  takeover: { isSeen: (scope, { ids }) => scope.hasStack(ids['stack']) },
  event: {
    isSeen: (scope, shown) =>
      scope.hasService(shown.ids['kind'] === 'service' ? shown.ids['id'] : shown.fields()?.['service']),
  },
  // A login for all stacks holds for these too.
  secret: {
    isSeen: (scope, { ids: { name = '', scope: secretScope = '' } }) =>
      scope.hasStack(secretScope) || (secretScope === '_' && !!loginIn({ name, scope: secretScope })),
  },
  // Only the controller's chain writes them, so that the actor is true.
  'audit-record': {
    toWrite: 'none',
    isSeen: (scope, shown) => isAbout(scope, shown.fields()?.['subject']),
  },
  'audit-head': { toWrite: 'none' },

  // A listed certificate is a login with any name and role, and outlives the credential of its writer.
  'client-certificate': { toWrite: 'admin' },
  'api-request': { toWrite: 'none' },
  user: { toRead: 'operator', toWrite: 'none' },
  credential: { toWrite: 'none' },
  'login-budget': { toWrite: 'none' },
  oidc: { toRead: 'operator', toWrite: 'admin' },
  // Only an operator adds a device: it reaches the routes of all stacks, past the firewall of the site.
  peer: { ownerOf: ({ owner, type }) => (type === 'device' ? owner?.user : undefined) },
  'container-range': clusterWide,
  reboot: clusterWide,
  'node-report': clusterWide,
  'order-report': clusterWide,
  'alert-channel': clusterWide,
  'alert-state': clusterWide,
  'join-token': clusterWide,
  'waiting-machine': clusterWide,
  'secret-value': { toRead: 'operator' },
};

/**
 * Checks whether a subject belongs to the scope's stacks. Examples: `service/web`, `secret/shop/key`, a service's
 * SPIFFE id.
 */
function isAbout(scope: StackScope, subject: unknown): boolean {
  const [, kind = '', id] = /^(?:spiffe:\/\/photoncloud\/[^/]+\/)?([a-z-]+)\/([^/ ]+)/.exec(String(subject)) ?? [];
  if (kind === 'secret') return scope.hasStack(id) && String(subject).startsWith(`secret/${id}/`);
  if (['quota', 'stack', 'deployment', 'takeover', 'stack-backup'].includes(kind)) return scope.hasStack(id);
  return (
    ['service', 'grant', 'instance', 'job-run', 'backup-request', 'database-change', 'volume', 'policy'].includes(
      kind,
    ) && scope.hasService(id)
  );
}

/**
 * Returns why a user must not store this deployment, or undefined. The controller writes its records in the name and
 * with the roles that it has.
 */
function deploymentRefusal(principal: Principal, { created_by: author, roles }: t.Deployment): string | undefined {
  if (author !== principal.name) return 'it names another user as its author';
  if (roles.length === 0) return 'it has no role';
  return roles.every(({ role, stack }) => hasRole(principal, role, stack)) ? undefined : 'it has a role that you lack';
}

/** Checks whether the record of a stack's backup has only what a user chooses, and no id that the controller needs. */
function isBackupRequest({
  backup_id: id,
  created_at: _at,
  pause: _pause,
  stack: _stack,
  trigger,
  ...rest
}: t.StackBackup): boolean {
  return /^[0-9a-f]{8}$/.test(id) && (trigger === 'user' || trigger === 'clone') && Object.keys(rest).length === 0;
}

/** Returns whether the stacks include those of a server and of the rotated databases. The record may be invalid. */
function hasStacksOf(scope: StackScope, { rotation, stack }: { stack?: unknown; rotation?: unknown }): boolean {
  const databases = isObject(rotation) && Array.isArray(rotation['databases']) ? rotation['databases'] : [];
  return (
    scope.hasStack(stack) && databases.every((database) => isObject(database) && scope.hasStack(database['stack']))
  );
}

function hasHost(scope: StackScope): (route: { host: string }) => boolean {
  return ({ host }) => scope.holds({ type: 'host name', value: host });
}

function isOwn(scope: StackScope): (record: { service: string }) => boolean {
  return ({ service }) => scope.hasService(service);
}

/**
 * Hides the parts of a node's record that belong to other stacks, including images: the id of a pushed image is enough
 * to run it.
 */
function redactNode(scope: StackScope, node: t.Node): t.Node {
  const { caddy, images, local_names: names, reboot, streams, unrecorded_volumes: unrecorded, volumes } = node;
  const paths = node.previous_bind_mounts;
  const used = new Set(scope.services().map(({ run }) => run?.image));
  return {
    ...node,
    ...(caddy?.unusable_certificates && {
      caddy: { ...caddy, unusable_certificates: caddy.unusable_certificates.filter(hasHost(scope)) },
    }),
    ...(node.conditions && { conditions: node.conditions.flatMap((condition) => redactCondition(scope, condition)) }),
    ...(images && { images: images.filter((id) => used.has(id)) }),
    ...(names?.hosts && {
      local_names: {
        ...names,
        hosts: Object.fromEntries(Object.entries(names.hosts).filter(([host]) => hasHost(scope)({ host }))),
      },
    }),
    ...(reboot && { reboot: { ...reboot, ready: {} } }),
    ...(streams && {
      streams: Object.fromEntries(Object.entries(streams).filter(([, service]) => scope.hasService(service))),
    }),
    ...(volumes && { volumes: volumes.filter((name) => scope.hasVolume(name)) }),
    ...(node.marked_volumes && { marked_volumes: node.marked_volumes.filter((name) => scope.hasVolume(name)) }),
    ...(paths && { previous_bind_mounts: paths.filter((path) => scope.hasVolume(path)) }),
    ...(unrecorded && { unrecorded_volumes: unrecorded.filter((name) => scope.hasVolume(name)) }),
  };
}

/** Returns a node's condition without the calls and the usage of other stacks. */
function redactCondition(scope: StackScope, condition: t.Condition): t.Condition[] {
  // The status of a service has its own calls and routes.
  if (condition.reason === 'node_unreachable' || condition.reason === 'route_errors') return [];
  // Its path may be the bind mount of another stack.
  if (condition.reason === 'disk_low') return [];
  const reason = readReason(condition.reason, condition.details);
  if (reason?.code === 'services_cut_off') {
    const services = reason.details.services.filter((service) => scope.hasService(service));
    return services.length === 0 ? [] : [{ ...condition, ...explain('services_cut_off', { services }) }];
  }
  if (reason?.code !== 'memory_exhausted') return [condition];

  const users = reason.details.users.filter((text) => scope.hasService(text.split(' ')[0]));
  const killed = scope.hasService(reason.details.killed) ? reason.details.killed : undefined;
  return [{ ...condition, ...explain('memory_exhausted', { users, killed }) }];
}

function redactMove(scope: StackScope, move: t.Move): t.Move {
  const { slots, volumes } = move;
  return {
    ...move,
    ...(slots && { slots: slots.filter(isOwn(scope)) }),
    ...(volumes && { volumes: volumes.filter((name) => scope.hasVolume(name)) }),
  };
}

function redactIngress(scope: StackScope, table: t.IngressTable): t.IngressTable {
  const { announces, https, routes, secrets } = table;
  return {
    ...table,
    routes: routes.filter(isOwn(scope)),
    ...(announces && { announces: announces.filter((host) => hasHost(scope)({ host })) }),
    ...(https && { https: { ...https, hosts: https.hosts.filter(hasHost(scope)) } }),
    ...(secrets && { secrets: secrets.filter((secret) => scope.hasStack(secret.scope)) }),
  };
}

function redactInstance(scope: StackScope, instance: t.ServiceInstance): t.ServiceInstance {
  const { local_ports: ports, service } = instance;
  if (service !== reservedService || !ports?.upstreams) return instance;
  return { ...instance, local_ports: { ...ports, upstreams: ports.upstreams.filter(isOwn(scope)) } };
}

function redactAssignment(scope: StackScope, assignment: t.Assignment): t.Assignment {
  const { mesh, service } = assignment;
  if (service !== reservedService) return assignment;
  const { streams, upstreams } = mesh;
  const own = {
    ...(upstreams && { upstreams: upstreams.filter(isOwn(scope)) }),
    ...(streams && { streams: streams.filter(isOwn(scope)) }),
  };
  return { ...assignment, mesh: { ...mesh, ...own } };
}
