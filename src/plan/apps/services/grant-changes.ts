// Decides what a change of a service does to its grant. Pure.
// Guarantees: an instance that the grant covers stays covered by the next grant. Without a confirmation, the next grant
// covers no access that the service did not have, except for a port that the operator has given a route, and nothing
// that a deployer wrote without a grant.
import { canonicalJson } from '#model/core/digest.ts';
import type { Assignment, Grant, JobRun, Service, ServiceRevision } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import type { OthersSecret } from '#plan/grants/describe-access.ts';
import { withInPlaceChanges } from './assignments.ts';
import { requestedRevision } from '#plan/apps/rollouts/requested-revision.ts';
import {
  accessForLater,
  grantedByRegistering,
  type GrantGap,
  isWithinPlacement,
  type Registered,
  registeredAccessOf,
  requestGap,
  runGap,
  withoutSpec,
  type Workload,
  workloadOfAssignment,
  workloadOfService,
} from '#plan/grants/grants.ts';
import { accessBeyond, hostAccessOf, isFurtherPort, portAccess, routeAccessOf } from '#plan/grants/host-access.ts';
import type { GrantTerms } from '#plan/grants/request.ts';
import {
  isName,
  isReserved,
  nameAccessOf,
  nothingReserved,
  type Reserved,
  reservedBy,
  sharedAccessOf,
} from '#plan/grants/reserved.ts';
import type { ClusterMeta } from '#model/core/generated.ts';

/** The records of one service that show what it requests. */
export interface Requested {
  reserved: Reserved;
  revisions: readonly ServiceRevision[];
  registered: readonly Registered[];
}

/**
 * Returns the workload that a service requests: its revision, with the image if recorded; without `run`, its registered
 * ports.
 */
export function requestedWorkload(service: Service, { registered, reserved, revisions }: Requested): Workload {
  if (!service.run) {
    // A node that has not joined yet will most likely have the default `app_addr`.
    const access = registered.flatMap(({ instance, node = { ip: instance.ip } }) => [
      ...registeredAccessOf(service, { instance: { granted_for: grantedByRegistering(service), ...instance }, node }),
      ...routeAccessOf(service),
    ]);
    return { access: [...new Set([...access, ...nameAccessOf(service, reserved)])].sort() };
  }
  const id = requestedRevision(service, revisions);
  const recorded = revisions.find(({ revision }) => revision === id);
  return withImage(workloadOfService(service, reserved), recorded && imageOf(recorded));
}

function imageOf({ image_digest: digest, spec }: ServiceRevision): string | undefined {
  return digest ?? spec.run.image;
}

function withImage(workload: Workload, image: string | undefined): Workload {
  return image === undefined ? workload : { ...workload, image };
}

/**
 * Returns what is reserved once an operator has granted these services too. `laterRevisions`: as in `ServiceChange`.
 */
export function reservedAfter(
  grants: readonly Grant[],
  services: readonly Service[],
  laterRevisions: boolean,
): Reserved {
  const grantsWithoutOldNames = grants.map((grant) =>
    services.some(({ name }) => name === grant.service)
      ? { ...grant, access: grant.access.filter((access) => !isName(access)) }
      : grant,
  );
  const withServices = (reserved: Reserved): Reserved => {
    const next = services.flatMap((service) => {
      const { name, run = {} } = service;
      const requestedAccess = [...hostAccessOf(run), ...routeAccessOf(service), ...nameAccessOf(service, reserved)];
      const grant = grants.find((grant) => grant.service === name);
      const holdsForLaterRevisions =
        laterRevisions || (grant?.later_revisions === true && accessBeyond(grant.access, requestedAccess).length === 0);
      // A grant for later revisions reserves nothing.
      return holdsForLaterRevisions
        ? []
        : [{ service: name, access: [...requestedAccess, ...sharedAccessOf(run), `namespaces:${name}`] }];
    });
    return reservedBy([...grantsWithoutOldNames, ...next]);
  };
  // The first round shows which aliases need a grant.
  return withServices(withServices(nothingReserved));
}

/**
 * Returns the grants as they count for an operator's change of these services. One for later revisions loses the
 * volumes and namespaces that only the change reserves: the operator allowed them when no app trusted them.
 */
export function grantsDuring(grants: readonly Grant[], services: readonly Service[], laterRevisions: boolean): Grant[] {
  const current = grants.map(({ previous: _previous, ...grant }) => grant);
  const before = reservedBy(current);
  const after = reservedAfter(current, services, laterRevisions);
  const isKept = (access: string): boolean => isReserved(access, before) || !isReserved(access, after);
  return grants.map((grant) => (grant.later_revisions ? { ...grant, access: grant.access.filter(isKept) } : grant));
}

/** A change of a service, or of its registered instances. */
export interface ServiceChange extends Requested {
  grant: Grant | undefined;
  /** The stored record; undefined if it is absent or invalid. */
  before: Service | undefined;
  after: Service;
  /** The grant is to hold for later revisions. */
  laterRevisions: boolean;
  /** A deployer may have written part of `after`: it is a recorded revision, or comes from kept files. */
  hasUntrustedInput: boolean;
  /** The ports to which the user has asked for routes. They are the user's own choice even then. */
  chosenPorts?: readonly number[];
  /** The versions in `after` whose values another user has chosen. */
  othersSecrets: readonly OthersSecret[];
}

/** `keep` the grant as it is, `renew` it without a question, or `ask` an operator. */
export type GrantVerdict = 'keep' | 'renew' | 'ask';

/** Returns why the present grant does not cover the changed service; undefined if it does. */
export function gapAfter(change: ServiceChange): GrantGap | undefined {
  const { after, before, grant, reserved } = change;
  const requested = requestedWorkload(after, change);
  const gap = requestGap(grant, after, requested);
  if (gap || !grant || grant.later_revisions) return gap;

  const previousAccess = before && wasCovered(change) ? workloadOfService(before, reserved).access : [];
  const addedPorts = accessBeyond([...grant.access, ...previousAccess], requested.access.filter(isFurtherPort));
  return addedPorts.length === 0 ? undefined : { lacks: 'access', access: addedPorts };
}

/** Decides whether an operator's change keeps the grant, renews it, or needs a confirmation. */
export function grantVerdict(change: ServiceChange): GrantVerdict {
  const { after, before, chosenPorts = [], grant, hasUntrustedInput, laterRevisions, othersSecrets } = change;
  const requested = requestedWorkload(after, change);
  if (laterRevisions && requested.spec !== undefined && !grant?.later_revisions) return 'ask';
  const isCovered = gapAfter(change) === undefined;
  if (!grant || !before || !wasCovered(change)) return isCovered ? 'keep' : 'ask';
  const previousAccess = workloadOfService(before, change.reserved).access;
  if (!isCovered) {
    const isOperatorsOwnChange = !hasUntrustedInput && !othersSecrets.some((secret) => secret.is_new);
    const chosen = isOperatorsOwnChange
      ? requested.access.filter(isFurtherPort)
      : chosenPorts.map((port) => portAccess(port));
    const access = accessBeyond(chosen, requested.access);
    const isTrusted =
      isOperatorsOwnChange || (runGap(grant, requested) === undefined && isWithinPlacement(grant, after));
    return isTrusted && accessBeyond(previousAccess, access).length === 0 ? 'renew' : 'ask';
  }
  const isNarrower =
    accessBeyond(requested.access, previousAccess).length > 0 || !sameJson(placementOf(before), placementOf(after));
  const pinsAgain = grant.image !== undefined && before.restart !== after.restart;
  return isNarrower || pinsAgain ? 'renew' : 'keep';
}

/**
 * Returns whether the operator's own file is consent enough: in a cluster for development, for a process without any
 * other access.
 */
export function isConsentImplied(change: ServiceChange, environment: ClusterMeta['environment'] | undefined): boolean {
  const { access } = requestedWorkload(change.after, change);
  return (
    environment === 'dev' && access.join() === 'process' && !change.laterRevisions && change.othersSecrets.length === 0
  );
}

/**
 * Checks whether the grant covered the previous record. A confined one does not count: a deployer may have replaced the
 * granted one.
 */
function wasCovered(change: ServiceChange): boolean {
  const { before, grant } = change;
  const workload = before?.run && requestedWorkload(before, change);
  return (
    workload !== undefined && workload.access.length > 0 && requestGap(grant, before as Service, workload) === undefined
  );
}

function placementOf({ placement: { constraints = [], roles = [] } = {}, run }: Service): Pick<Grant, 'placement'> {
  if (!run || roles.length + constraints.length === 0) return {};
  return { placement: { ...(roles.length > 0 && { roles }), ...(constraints.length > 0 && { constraints }) } };
}

/** Returns the terms of the next grant. More access holds for later revisions only if the operator says so again. */
export function termsAfter(change: ServiceChange): GrantTerms {
  const { after, grant, laterRevisions } = change;
  const requested = requestedWorkload(after, change);
  const { access, spec } = requested;
  const terms = { service: after.name, access };
  if (spec === undefined) return terms;
  const later = { access: accessForLater(requested), later_revisions: true };
  const staysLater = grant?.later_revisions === true && accessBeyond(grant.access, later.access).length === 0;
  return { ...terms, ...(laterRevisions || staysLater ? later : { spec_sha256: spec }), ...placementOf(after) };
}

/** The records of one service that show what runs, or may still be started. */
export interface InUse {
  assignments: readonly Assignment[];
  /** `from_revision` of its rollout. */
  fromRevision: string | undefined;
  /** Runs that have not ended. */
  runs: readonly Pick<JobRun, 'revision'>[];
  /** One of its records is invalid, so more may run. */
  isIncomplete: boolean;
}

/**
 * Returns the grant, without its author, after a change whose verdict is not `keep`; undefined if the service no longer
 * needs one. Its `previous` keeps the terms for workloads that may still run, and that the new terms do not cover.
 */
export function grantAfter(change: ServiceChange, inUse: InUse): Grant | undefined {
  const terms = termsAfter(change);
  const image = terms.spec_sha256 === undefined ? undefined : keptImage(change);
  const next: Grant = { ...terms, ...(image !== undefined && { image }) };
  // Without an image, the terms cover every image only until the controller adds one.
  const staysCovered = (workload: Workload): boolean =>
    runGap(next, workload) === undefined &&
    (workload.image === undefined || next.later_revisions === true || image !== undefined);
  const stillNeededTerms = coveredWorkloads(change, inUse)
    .filter((workload) => !staysCovered(workload))
    .map(({ spec = withoutSpec, unreserved: _unreserved, ...terms }) => ({ ...terms, spec_sha256: spec }));
  const all = [...stillNeededTerms, ...(inUse.isIncomplete ? allTermsOf(change.grant) : [])];
  const previous = [...new Map(all.map((terms) => [canonicalJson(terms), terms])).values()];
  if (previous.length > 0) return { ...next, previous };
  return next.access.length > 0 ? next : undefined;
}

/** Returns the grant's image if the change keeps it. Without it, the controller pins the registry's answer again. */
function keptImage(change: ServiceChange): string | undefined {
  const { after, before, grant } = change;
  const isSameImage = (['image', 'pinned_image'] as const).every(
    (field) => before?.run?.[field] === after.run?.[field],
  );
  const isSame = isSameImage && before?.restart === after.restart;
  const { image: recorded = grant?.image } = requestedWorkload(after, change);
  return isSame && recorded === grant?.image && wasCovered(change) ? grant?.image : undefined;
}

function allTermsOf(grant: Grant | undefined): NonNullable<Grant['previous']> {
  const { access = [], image, previous = [], spec_sha256: spec } = grant ?? {};
  return spec === undefined
    ? previous
    : [{ access, spec_sha256: spec, ...(image !== undefined && { image }) }, ...previous];
}

/**
 * Returns the workloads in use that the present grant covers, and the same with the hooks and probes of the changed
 * record.
 */
function coveredWorkloads(change: ServiceChange, { assignments, fromRevision, runs }: InUse): Workload[] {
  const { after, before, grant, reserved, revisions } = change;
  const isCovered = (workload: Workload): boolean =>
    workload.access.length > 0 && runGap(grant, workload) === undefined;
  const isConfirmed = grantVerdict(change) === 'ask';
  const running = assignments.flatMap((assignment) => {
    const workload = workloadOfAssignment(assignment, reserved);
    if (!isCovered(workload)) return [];
    const updatedFrom = (service: Service): Workload =>
      workloadOfAssignment(withInPlaceChanges(service, assignment), reserved);
    // Unless the operator confirms them, the hooks of the stored record must have been covered for this instance too.
    const getsChangesInPlace = isConfirmed || (before !== undefined && isCovered(updatedFrom(before)));
    return getsChangesInPlace ? [workload, updatedFrom(after)] : [workload];
  });
  if (!before) return running;
  const ids =
    before.kind === 'job' ? runs.map(({ revision }) => revision) : [requestedRevision(before, revisions), fromRevision];
  const startable = revisions
    .filter(({ revision }) => ids.includes(revision))
    .flatMap((revision) => {
      const withRecord = (service: Service): Workload =>
        withImage(workloadOfService(service, reserved, revision.spec), imageOf(revision));
      return isCovered(withRecord(before)) ? [withRecord(before), withRecord(after)] : [];
    });
  return [...running, ...startable];
}
