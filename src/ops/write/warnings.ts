// Checks records against each other: dependency cycles, contradictory limits, data that stays on a node, routes of two
// services, and policies without effect, or with more effect than expected.
// Guarantees: refuses a dependency cycle and upstreams without ports, and only adds notes for other problems. Reads the
// store only if a document needs the check. No note calls a service absent that the user's role may hide.
import { advise, commandFor } from '#model/core/advice.ts';
import type { Change } from './change.ts';
import { changingFilesAdvice } from '#model/backups/words.ts';
import { targetSpecOf } from '#model/network/call-target.ts';
import { dependenciesOf, dependencyFieldOf, replicasOf } from '#model/apps/defaults.ts';
import { calledProtocolOf, extraPortsOf, hasEveryPort } from '#model/network/ports.ts';
import { dataVolumes, shareableVolumes } from '#model/volumes/mounts.ts';
import { timingsOf } from '#model/nodes/defaults.ts';
import { abilitiesOf } from '#model/core/drivers.ts';
import type { Entry } from '#model/store/entry.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { ClusterMeta, MTLSPolicy, Service, ServiceInstance, ServiceStatus, Stack } from '#model/core/generated.ts';
import { explain } from '#model/explain/reasons.ts';
import { adviceOn, nextStep } from '#model/explain/advice.ts';
import { enableDriver } from '#model/nodes/reasons.ts';
import { editCommand } from '#model/core/commands.ts';
import { portForwardCaller, reservedService } from '#model/network/rules.ts';
import { copiesChangingFiles, settingsTablesOf } from '#plan/backups/settings.ts';
import { cycleOf } from '#plan/apps/services/dependencies.ts';
import { passwordWarnings } from '#plan/databases/passwords.ts';
import { duplicateInstancesWarning } from '#plan/nodes/disconnect.ts';
import { missingModuleDriver } from '#plan/placement/filters.ts';
import { describeConflict, settleRoutes } from '#plan/ingress/cluster/routes.ts';
import { dashboardWarningOf } from '#plan/ingress/floating-address.ts';
import { settleStreams, streamClaims } from '#plan/ingress/cluster/streams.ts';
import {
  type AccessQuery,
  decideAccess,
  decideAnonymous,
  describeAccess,
  meshAccessOf,
} from '#plan/network/policies/access-policy.ts';
import { describeRule, type PolicyQuery, resolvePolicy } from '#plan/network/policies/mtls-policy.ts';
import { networkLookup, networksInServices } from '#plan/network/policies/networks.ts';
import { anyService } from '#plan/network/policies/policy-order.ts';
import { leftByUpdate } from '#plan/volumes/left-behind.ts';
import { reservedLocalName, wildcardNote } from '#plan/explain/findings/local-names.ts';
import { compute, type OpContext } from '#ops/core/context.ts';
import { scaledDatabaseNote } from './database-guards.ts';
import { listKind, readEntries, readRecord, readRecords } from '#ops/store/read.ts';
import { describeIncomplete, policiesWith, readSuggestions } from '#ops/network/suggestions.ts';
import { keyIdsOf, recordIn } from '#plan/core/entries.ts';

const serviceOf = (change: Change): Service => change.record as Service;

/** Checks whether a service may exist, and have policies, although the user does not see it. */
function mayBeHidden({ stacks }: OpContext, known: { has(name: string): boolean } | undefined, name: string): boolean {
  return stacks !== undefined && !known?.has(name);
}

/**
 * Checks the changes against each other and against the store, and adds a note for each problem. Throws
 * `invalid_record` for a dependency cycle, and for an upstream without ports.
 */
export async function addWarnings(context: OpContext, changes: readonly Change[], stack?: Stack): Promise<void> {
  const services = changedOfKind(changes, 'service');
  const dependents = services.filter((change) => dependenciesOf(serviceOf(change)).length > 0 || hasUpstreams(change));
  await checkDependencies(context, changes, dependents);
  await checkPorts(context, changes, services);

  for (const change of services) await warnAboutExistingData(context, change);
  for (const change of services) await warnAboutScaledDatabase(context, change);
  await warnAboutSharedVolumes(context, changes, services);
  await warnAboutRoutes(context, changes, services);
  await warnAboutModules(context, services);
  await warnAboutBackups(context, services, stack);

  for (const change of changedOfKind(changes, 'cluster')) {
    await checkProxyProtocol(context, change);
    const warning = dashboardWarningOf(change.base as ClusterMeta | undefined, change.record as ClusterMeta);
    if (warning !== undefined) change.notes.push(warning);
  }

  await warnWithClusterSettings(context, changes);
}

function changedOfKind(changes: readonly Change[], kind: string): Change[] {
  return changes.filter(({ manifest, verdict }) => manifest.kind === kind && verdict !== 'unchanged');
}

function hasUpstreams(change: Change): boolean {
  return (serviceOf(change).upstreams ?? []).length > 0;
}

/** Adds the notes that depend on the record of the cluster, which it reads only if a change needs it. */
async function warnWithClusterSettings(context: OpContext, changes: readonly Change[]): Promise<void> {
  const services = changedOfKind(changes, 'service');
  const stoppingInOutage = services.filter((change) => serviceOf(change).disconnect?.stop_after_s !== undefined);
  const callers = services.filter(hasUpstreams);
  const policies = changedOfKind(changes, 'policy');
  const switchesToDeny = changedOfKind(changes, 'cluster').filter(
    ({ base, record }) => deniesCallsByDefault(record) && !deniesCallsByDefault(base),
  );
  if ([stoppingInOutage, callers, policies, switchesToDeny].every(({ length }) => length === 0)) return;

  const newMeta = changes.find(({ manifest }) => manifest.kind === 'cluster')?.record as ClusterMeta | undefined;
  const meta = newMeta ?? (await readRecord(context, 'cluster', []));
  for (const change of stoppingInOutage) {
    const warning = duplicateInstancesWarning(serviceOf(change), timingsOf(meta).node_grace_s);
    if (warning !== undefined) change.notes.push(`$.disconnect: ${warning}`);
  }

  const newPolicies = policies.map((change) => change.record as MTLSPolicy);
  for (const change of switchesToDeny) await warnAboutClosingMesh(context, change, newPolicies);
  if (policies.length === 0 && callers.length === 0) return;

  const mesh = await readMesh(context, changes, newPolicies, meta);
  for (const change of callers) {
    await context.giveWay?.();
    if (mesh.rules)
      warnAboutRefusedCalls(context, change, { ...mesh.rules, networksOf: mesh.networksOf }, mesh.services);
  }
  for (const change of policies) {
    await context.giveWay?.();
    warnAboutPolicy(context, change, mesh);
  }
}

/** Reads the services and the policies as they will be after the changes. Without `meta`, `rules` is undefined. */
async function readMesh(
  context: OpContext,
  changes: readonly Change[],
  newPolicies: MTLSPolicy[],
  meta: ClusterMeta | undefined,
) {
  const policies = await policiesWith(context, newPolicies);
  const services = await servicesWith(context, changes);
  return {
    services,
    networksOf: networkLookup(networksInServices(services.values())),
    rules: meta && { environment: meta.environment, policies, meshAccess: meshAccessOf(meta) },
  };
}

/** Adds a note for each part of a policy that has no effect, or more effect than the user may expect. */
function warnAboutPolicy(
  context: OpContext,
  change: Change,
  { networksOf, rules, services }: Awaited<ReturnType<typeof readMesh>>,
): void {
  const { notes } = change;
  const policy = change.record as MTLSPolicy;
  const { access, environment, source_service: source, target_service: target } = policy;
  const called = services.get(target);

  if (policy.mode === 'disabled' && policy.mtls_required)
    notes.push('$.mtls_required: true has no effect with mode disabled: these calls are in plaintext');

  for (const name of new Set([source, target])) {
    const isBuiltIn = [anyService, portForwardCaller, reservedService].includes(name);
    const mayExist = services.has(name) || mayBeHidden(context, services, name);
    if (!isBuiltIn && !mayExist) notes.push(`this policy has no effect until the service ${name} exists`);
  }

  if (access !== undefined && source !== portForwardCaller && called?.mesh_mode === 'none')
    notes.push(`$.access has no effect: ${target} has mesh_mode none, so no sidecar checks its callers`);

  const deniesAny = access === 'deny' && [source, target].includes(anyService);
  const networks = deniesAny ? [source, target].flatMap(networksOf) : [];
  if (networks.length > 0)
    notes.push(
      `$.access: deny with '*' refuses no call on the network ${networks.join(' or ')}; for that, name both services`,
    );

  if (!rules) return;
  if (environment !== rules.environment)
    notes.push(`$.environment: a policy for ${environment} has no effect here: this cluster is ${rules.environment}`);
  else if (!mayBeHidden(context, services, target))
    warnAboutAnonymousCallers(change, { ...rules, target, targetService: called && targetSpecOf(called) });
}

/**
 * Throws if a change leaves a service with an upstream that has no ports, or lacks the named port. Adds a note to each
 * service that loses its ports, because it can't be called any more.
 */
async function checkPorts(context: OpContext, changes: readonly Change[], changed: readonly Change[]): Promise<void> {
  const isPortless = (record: Change['base']): boolean =>
    record !== undefined && calledProtocolOf(record as Service) === undefined;
  const portless = changed.filter(({ record }) => isPortless(record));
  for (const change of portless)
    if (
      serviceOf(change).kind !== 'job' &&
      !hasEveryPort(serviceOf(change)) &&
      !serviceOf(change).run?.join?.network &&
      change.base !== undefined &&
      !isPortless(change.base)
    )
      change.notes.push('it no longer has ports, so no other service can call it');
  const hadExtraPorts = changed.some(({ base }) => ((base as Service | undefined)?.extra_ports ?? []).length > 0);
  if (
    portless.length === 0 &&
    !hadExtraPorts &&
    changed.every((change) => (serviceOf(change).upstreams ?? []).length === 0)
  )
    return;
  const servicesAfter = await servicesWith(context, changes);
  const changedNames = new Set(changed.map((change) => serviceOf(change).name));
  for (const [name, caller] of servicesAfter)
    for (const [at, { port, service }] of (caller?.upstreams ?? []).entries()) {
      const target = servicesAfter.get(service);
      if (!changedNames.has(name) && !changedNames.has(service)) continue;
      if (target && port !== undefined && hasEveryPort(target)) continue;
      if (target && port !== undefined && !extraPortsOf(target).some((candidate) => candidate.port === port))
        throw new PhotonError(
          'invalid_record',
          `$.upstreams[${at}]: ${name} can't call port ${port} of ${service}, which does not have it`,
          {
            where: `service/${name}`,
            expected: `one of the extra_ports of ${service}, or no port for its main one`,
          },
        );
      if (!isPortless(target)) continue;
      throw new PhotonError('invalid_record', `$.upstreams[${at}]: ${name} can't call ${service}, which has no ports`, {
        where: `service/${name}`,
        expected: 'a service with protocol and ports',
      });
    }
}

/** Adds a note for each upstream that refuses the service's calls. */
function warnAboutRefusedCalls(
  context: OpContext,
  change: Change,
  query: Omit<AccessQuery, 'target'>,
  known: Awaited<ReturnType<typeof servicesWith>> | undefined,
): void {
  const { name, upstreams = [] } = serviceOf(change);
  for (const { service: target } of upstreams) {
    if (mayBeHidden(context, known, target)) continue;
    const targetService = known?.get(target);
    const { allowed, rule } = decideAccess(
      { ...query, target, targetService: targetService && targetSpecOf(targetService) },
      name,
    );
    if (allowed || targetService?.mesh_mode === 'none') continue;
    change.notes.push(
      `$.upstreams: ${target} refuses calls of ${name}, by ${describeAccess(rule)}; to allow them, apply an MTLSPolicy with access: allow`,
    );
  }
}

/** Adds a note if a target refuses its callers only because they use no certificates. */
function warnAboutAnonymousCallers({ notes }: Change, query: Omit<PolicyQuery, 'source'>): void {
  const { speaks, rule } = resolvePolicy({ ...query, source: anyService });
  const access = decideAnonymous(query);
  if (query.target === anyService || speaks === 'mtls' || access.allowed) return;
  notes.push(
    `${describeRule(rule)} lets callers of ${query.target} use ${speaks}, which does not identify them: all are refused by ${describeAccess(access.rule)}`,
  );
}

const deniesCallsByDefault = (record: Change['base']): boolean =>
  (record as ClusterMeta | undefined)?.mesh_access === 'deny';

/** Adds notes about calls of the last day that a cluster with `mesh_access: deny` refuses. */
async function warnAboutClosingMesh(
  context: OpContext,
  { notes, record }: Change,
  written: readonly MTLSPolicy[],
): Promise<void> {
  const found = await readSuggestions(context, record as ClusterMeta, written);
  const calls = [
    ...found.policies.map(({ policy }) => `${policy.source_service} → ${policy.target_service}`),
    ...found.anonymous.map(({ target }) => `callers without an identity → ${target}`),
  ];
  const count = calls.length;
  const some = calls.slice(0, 10).join(', ');
  if (count > 0)
    notes.push(
      advise`$.mesh_access: deny refuses calls that were seen in the last day: ${some}${count > 10 ? `, and ${count - 10} more` : ''}; to allow them: ${commandFor('suggestMissingPolicies')}`,
    );
  const incomplete = describeIncomplete(found);
  if (incomplete !== undefined) notes.push(`$.mesh_access: ${incomplete}`);
}

/** Returns all services as they are after the changes, and the conflicts: routes that another service gets. */
async function findRouteConflicts(context: OpContext, changes: readonly Change[]) {
  const entries = new Map((await readEntries(context, 'service')).map((entry) => [entry.key, entry]));
  for (const { manifest, record } of changes) {
    const { key, kind } = manifest;
    // The highest store revision makes the change count as the newest write.
    const created = { key, createRevision: Number.MAX_SAFE_INTEGER, lease: '0', unknown: [] };
    if (kind === 'service')
      entries.set(key, {
        ...(entries.get(key) ?? created),
        modRevision: Number.MAX_SAFE_INTEGER,
        record: record as Service,
      });
  }
  const statuses = new Map<string, Entry<ServiceStatus>>();
  for (const found of await listKind(context, 'service-status'))
    if (found.ok) statuses.set(keyIdsOf(found)[0] ?? '', found.entry);
  const all = [...entries.values()];
  const baseDomain = (await readRecord(context, 'cluster', []))?.base_domain;
  return { all, conflicts: (await compute(context, () => settleRoutes(all, statuses, baseDomain))).conflicts };
}

/**
 * Throws `invalid_argument` if a change adds a route that another service has. `leaving`: services that are deleted
 * afterwards.
 */
export async function refuseTakenRoutes(
  context: OpContext,
  changes: readonly Change[],
  leaving: readonly Service[] = [],
): Promise<void> {
  for (const conflict of (await findRouteConflicts(context, changes)).conflicts) {
    const change = changes.find(({ manifest }) => manifest.key === conflict.key);
    if (!change || leaving.some(({ name }) => name === conflict.holder)) continue;
    if ((change.base as Service | undefined)?.routes?.some(({ host }) => host === conflict.claim.host)) continue;
    throw new PhotonError(
      'invalid_argument',
      `${conflict.claim.host} is in use by service/${conflict.holder}; nothing was written`,
      {
        where: change.manifest.name,
        next: 'Choose another host name, or first remove it from that service',
      },
    );
  }
}

/** Adds a note to each changed service that does not get one of its routes. */
async function warnAboutRoutes(
  context: OpContext,
  changes: readonly Change[],
  services: readonly Change[],
): Promise<void> {
  if (!services.some((change) => (serviceOf(change).routes ?? []).length > 0)) return;
  const { all, conflicts } = await findRouteConflicts(context, changes);
  for (const conflict of conflicts) {
    const change = services.find(({ manifest }) => manifest.key === conflict.key);
    const advice = adviceOn(conflict.owner ? 'host_taken' : 'route_conflict', {
      edit: editCommand('service', conflict.claim.service),
    });
    change?.notes.push(advise`$.routes[${conflict.at}]: ${describeConflict(conflict)}; ${advice}`);
  }
  await warnAboutStreams(context, all, services);
  await warnAboutLocalNames(context, services);
}

/** Adds a note for each route whose host is a `.local` wildcard, or the name of a node that cannot announce it. */
async function warnAboutLocalNames(context: OpContext, services: readonly Change[]): Promise<void> {
  const local = services.flatMap((change) =>
    (serviceOf(change).routes ?? []).flatMap(({ host = '' }, at) =>
      host.endsWith('.local') ? [{ at, change, host }] : [],
    ),
  );
  if (local.length === 0) return;
  const nodes = await readRecords(context, 'node');
  for (const { at, change, host } of local) {
    const reserved = reservedLocalName(host, nodes);
    const note = reserved ? advise`${reserved.message}; ${adviceOn('local_name_reserved')}` : wildcardNote(host);
    if (note !== undefined) change.notes.push(advise`$.routes[${at}]: ${note}`);
  }
}

/** Adds notes about conflicts of TCP and UDP routes. Nodes report which service has a port. */
async function warnAboutStreams(
  context: OpContext,
  all: readonly Entry<Service>[],
  services: readonly Change[],
): Promise<void> {
  const claims = streamClaims(all);
  if (claims.length < 2) return;
  const served = (await readRecords(context, 'node')).map(({ streams }) => streams);
  const holderOf = (name: string) => served.find((streams) => streams?.[name])?.[name];
  const { conflicts } = await compute(context, () => settleStreams(claims, holderOf));
  for (const { at, conflict, key, stream } of conflicts) {
    const advice = adviceOn('route_conflict', { edit: editCommand('service', stream.service) });
    services
      .find(({ manifest }) => manifest.key === key)
      ?.notes.push(advise`$.routes[${at}]: ${conflict.message}; ${advice}`);
  }
}

/** Adds a note to each service that is a WASI module, if no node has the driver for it. */
async function warnAboutModules(context: OpContext, services: readonly Change[]): Promise<void> {
  const modules = services.filter((change) => abilitiesOf(serviceOf(change).run ?? {}).isModule);
  if (modules.length === 0) return;
  const nodes = await readRecords(context, 'node');
  for (const change of modules) {
    const problem = missingModuleDriver(serviceOf(change), nodes);
    if (problem !== undefined) change.notes.push(`$.run.driver: ${problem}; ${enableDriver}`);
  }
}

/**
 * Adds a note to each service whose backups, from this change on, copy files while the app changes them. `stack`: a
 * stack record that the caller writes too.
 */
async function warnAboutBackups(
  context: OpContext,
  services: readonly Change[],
  stack: Stack | undefined,
): Promise<void> {
  if (services.every((change) => dataVolumes(serviceOf(change).run).length === 0)) return;
  const tables = settingsTablesOf(
    (await Promise.all((['cluster', 'stack', 'backup-target'] as const).map((kind) => listKind(context, kind)))).flat(),
  );
  const after = stack ? { ...tables, stacks: new Map([[stack.stack, { record: stack }]]) } : tables;
  for (const { base, notes, record } of services) {
    const service = record as Service;
    const begins = () => copiesChangingFiles(service, after) && !(base && copiesChangingFiles(base as Service, tables));
    if (!(await compute(context, begins))) continue;
    const exception = service.backup?.dump
      ? ''
      : 'PostgreSQL, MariaDB, MySQL and SQLite get their own tools. For other data, ';
    notes.push(`backups: ${exception}${changingFilesAdvice}`);
  }
}

/** Throws if the change turns on the PROXY protocol, and the Caddy of an ingress node lacks it. */
async function checkProxyProtocol(context: OpContext, { base, record }: Change): Promise<void> {
  const [before, after] = [base, record].map((meta) => (meta as ClusterMeta | undefined)?.ingress?.proxy_protocol);
  if (before || !after) return;
  for (const node of await readRecords(context, 'node')) {
    if (node.caddy?.features.includes('proxy_protocol') !== false) continue;
    throw new PhotonError(
      'invalid_record',
      `$.ingress.proxy_protocol: the Caddy of node ${node.node_id} lacks the PROXY protocol`,
      {
        where: 'cluster',
        next: 'install Caddy 2.7 or newer there, or let the load balancer send X-Forwarded-For',
      },
    );
  }
}

/**
 * Adds a note about existing data if a service is applied again, has fewer instances, or no longer uses a volume. Also
 * adds the warnings about its passwords, and sets `change.unusedVolumes`.
 */
async function warnAboutExistingData(context: OpContext, change: Change): Promise<void> {
  const { base, notes, record } = change;
  const before = base as Service | undefined;
  const after = record as Service;
  notes.push(...(await compute(context, () => passwordWarnings(before, after))));
  const [sourcesBefore, sourcesAfter] = [before, after].map((service) =>
    dataVolumes(service?.run).map(({ source }) => source),
  ) as [string[], string[]];
  const hadImageVolumes = before?.run?.image_volumes !== undefined;
  if (sourcesBefore.length === 0 && !hadImageVolumes && (before || sourcesAfter.length === 0)) return;
  const places = await dataOf(context, after.name);
  if (places === undefined) return;
  if (!before) notes.push(advise`it gets its previous data: ${places}; ${toStartWithout}`);
  const leftImageVolumes = hadImageVolumes
    ? leftByUpdate(
        { before, after },
        await readRecords(context, 'volume', [after.name]),
        await readInstances(context, after.name),
      )
    : [];
  const dropped = sourcesBefore.filter((source) => !sourcesAfter.includes(source));
  const unused = [...new Set([...dropped, ...leftImageVolumes.map(({ source }) => source)])];
  change.unusedVolumes = unused;
  if (unused.length > 0) notes.push(unusedDataNote(unused, places));
  else if (before && replicasOf(after) < replicasOf(before))
    notes.push(`$.replicas: the data of removed instances is kept for the next ones: ${places}`);
}

export function unusedDataNote(sources: readonly string[], places: string): string {
  return `$.run.volumes: the data in ${sources.join(', ')} is no longer used, but kept: ${places}`;
}

export async function readInstances(context: OpContext, service: string): Promise<ServiceInstance[]> {
  return readRecords(context, 'instance', [service]);
}

/** Adds a note if a service that holds a database gets further instances. */
async function warnAboutScaledDatabase(context: OpContext, { base, notes, record }: Change): Promise<void> {
  const note = await scaledDatabaseNote(context, base as Service | undefined, record as Service);
  if (note !== undefined) notes.push(note);
}

/**
 * Adds a note to each service that now shares a volume with a service which these documents do not contain, if one of
 * them writes to it.
 */
async function warnAboutSharedVolumes(
  context: OpContext,
  changes: readonly Change[],
  services: readonly Change[],
): Promise<void> {
  const added = services.map((change) => {
    const before = new Set(shareableVolumes((change.base as Service | undefined)?.run));
    return [change, shareableVolumes(serviceOf(change).run).filter((source) => !before.has(source))] as const;
  });
  if (added.every(([, sources]) => sources.length === 0)) return;
  const inDocuments = new Set(
    changes.filter(({ manifest }) => manifest.kind === 'service').map((change) => serviceOf(change).name),
  );
  const others = [...(await servicesWith(context, []))].filter(([name]) => !inDocuments.has(name));
  for (const [change, sources] of added)
    for (const source of sources) {
      await context.giveWay?.();
      const sharing = others.filter(([, service]) => shareableVolumes(service?.run).includes(source));
      const mounts = [serviceOf(change), ...sharing.map(([, service]) => service)].flatMap((service) =>
        dataVolumes(service?.run),
      );
      if (sharing.length > 0 && mounts.some((mount) => mount.source === source))
        change.notes.push(
          `$.run.volumes: ${source} is also used by ${sharing.map(([name]) => name).join(', ')}: they share its data, on the same node; for data of its own, choose another name`,
        );
    }
}

/** The advice after a list of `dataOf`. */
export const toStartWithout = advise`to start without it, an operator deletes its volumes: see ${commandFor('listVolumes')}`;

/** Returns the locations of a service's data, such as `db/0 on node-1`; undefined if it has none. */
export async function dataOf(context: OpContext, service: string): Promise<string | undefined> {
  const places = (await readRecords(context, 'volume', [service])).map(
    ({ node_id: node, slot }) => `${service}/${slot} on ${node}`,
  );
  return places.length === 0 ? undefined : places.join(', ');
}

/** Returns the services in the store and in the changes, by name; undefined for an invalid record. */
async function servicesWith(
  context: OpContext,
  changes: readonly Change[],
): Promise<ReadonlyMap<string, Service | undefined>> {
  const there = (await listKind(context, 'service')).map(
    (found) => [keyIdsOf(found)[0] ?? '', recordIn(found)] as const,
  );
  const changed = changes.filter(({ manifest }) => manifest.kind === 'service').map(serviceOf);
  return new Map([...there, ...changed.map((service) => [service.name, service] as const)]);
}

/**
 * Throws if the changes make a cycle of dependencies, and adds a note for each dependency or upstream that does not
 * exist.
 */
async function checkDependencies(
  context: OpContext,
  changes: readonly Change[],
  dependent: readonly Change[],
): Promise<void> {
  if (dependent.length === 0) return;
  const dependenciesByService = new Map<string, readonly string[]>();
  const known = new Set<string>();
  for (const found of await listKind(context, 'service')) {
    const ids = found.ok ? found.ids : found.invalid.ids;
    known.add(ids['name'] ?? '');
    const record = recordIn(found);
    if (record) dependenciesByService.set(record.name, dependenciesOf(record));
  }
  for (const change of changes) {
    if (change.manifest.kind !== 'service') continue;
    const service = serviceOf(change);
    known.add(service.name);
    dependenciesByService.set(service.name, dependenciesOf(service));
  }
  const isAbsent = (name: string): boolean => !known.has(name) && !mayBeHidden(context, known, name);
  for (const change of dependent) {
    await context.giveWay?.();
    const service = serviceOf(change);
    const { name, upstreams = [] } = service;
    const cycle = await compute(context, () =>
      cycleOf(name, (dependent) => dependenciesByService.get(dependent) ?? []),
    );
    if (cycle)
      throw new PhotonError(
        'invalid_record',
        `$.${dependencyFieldOf(service, cycle[1])}: ${explain('dependency_cycle', { services: cycle }).message}`,
        {
          where: `${change.manifest.where}: ${change.manifest.name}`,
          expected: 'services that do not wait for each other',
          next: nextStep('dependency_cycle'),
        },
      );
    const absentDependencies = dependenciesOf(service).filter(isAbsent);
    for (const [field, missing] of Map.groupBy(absentDependencies, (dependency) =>
      dependencyFieldOf(service, dependency),
    ))
      change.notes.push(`$.${field}: no instance starts until these services exist: ${missing.join(', ')}`);
    const absentUpstreams = upstreams.map((upstream) => upstream.service).filter(isAbsent);
    if (absentUpstreams.length > 0)
      change.notes.push(`$.upstreams: calls fail until these services exist: ${absentUpstreams.join(', ')}`);
  }
}
