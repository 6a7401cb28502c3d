// Keeps the grant of a server true to its version during an upgrade, and deletes the grants of its jobs. Pure.
// Guarantees: a grant gets only terms that an operator has confirmed: its own, or those in its field `upgrade`.
import type { DatabaseChange, Grant, Service } from '#model/core/generated.ts';
import { withoutUndefined } from '#model/core/json.ts';
import { holdsGrants, isUpgradeJobName, marker } from '#model/databases/marker.ts';
import type { Entry } from '#model/store/entry.ts';
import type { RecordWrite } from '#plan/core/cluster/actions.ts';
import { remove, replace } from '#plan/core/cluster/context.ts';
import { timeoutStartMs } from '#plan/core/cluster/timers.ts';
import { isGrantedAsItIs, requestGap, workloadOfService } from '#plan/grants/grants.ts';
import { reservedBy } from '#plan/grants/reserved.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { recordsIn } from './change.ts';
import { rolloutS } from './upgrade.ts';

function covers({ reserved }: PlanContext, grant: Grant | undefined, server: Service): boolean {
  return requestGap(grant, server, workloadOfService(server, reserved)) === undefined;
}

/** Returns a grant with the terms of the server's other version, if only those cover this record. */
function exchangedFor(context: PlanContext, grant: Grant, server: Service): Grant | undefined {
  const { access, image, spec_sha256: spec, upgrade, ...fields } = grant;
  if (!upgrade || spec === undefined || covers(context, grant, server)) return undefined;

  const own = withoutUndefined<typeof upgrade>({ access, image, spec_sha256: spec });
  const exchanged = { ...fields, ...upgrade, upgrade: own };
  return covers(context, exchanged, server) ? exchanged : undefined;
}

/** Returns the writes after which the grant of a server covers its new version; undefined if there are none. */
export function grantWritesFor(context: PlanContext, server: Service): RecordWrite[] | undefined {
  const entry = context.snapshot.tables.grants.get(server.name);
  if (covers(context, entry?.record, server)) return [];

  const exchanged = entry && exchangedFor(context, entry.record, server);
  return exchanged && [replace(entry, exchanged)];
}

/** Returns the jobs of all upgrades of the server, also those of a request that was not completed. */
function jobsOfUpgrades({ snapshot }: PlanContext, { service, stack }: DatabaseChange): Entry<Service>[] {
  const jobs = [...snapshot.tables.services.values()].filter(
    ({ record }) =>
      record.metadata?.[marker] === 'upgrade' && record.stack === stack && isUpgradeJobName(record.name, service),
  );
  // A transaction is limited.
  return jobs.sort((a, b) => b.createRevision - a.createRevision || (a.key < b.key ? -1 : 1)).slice(0, 20);
}

/** Returns the names of these jobs, and of the change's own: a deployer may have deleted or changed one. */
function jobNamesOf(context: PlanContext, change: DatabaseChange): string[] {
  const { services } = context.snapshot.tables;
  const isOfOtherStack = (name: string): boolean =>
    !holdsGrants(change) && services.has(name) && services.get(name)?.record.stack !== change.stack;
  const own = ['dump', 'load'].map((step) => `${change.service}-${step}-${change.request_id}`);
  const marked = jobsOfUpgrades(context, change).map(({ record }) => record.name);
  return [...new Set([...marked, ...own.filter((name) => !isOfOtherStack(name))])];
}

function grantsOfJobs(context: PlanContext, change: DatabaseChange): Entry<Grant>[] {
  return jobNamesOf(context, change).flatMap((name) => context.snapshot.tables.grants.get(name) ?? []);
}

/** Returns the writes that delete the jobs of an upgrade with their grants. */
function removeJobs(context: PlanContext, change: DatabaseChange): RecordWrite[] {
  return [...jobsOfUpgrades(context, change), ...grantsOfJobs(context, change)].map(remove);
}

/**
 * Returns the writes that delete the grants of an upgrade's jobs before its end, which a deployer can delay: if an
 * operator has cancelled it or revoked the grant of the server, or if its jobs have had their time.
 */
export function revocationWrites(context: PlanContext, change: DatabaseChange): RecordWrite[] {
  const { grants, invalid } = context.snapshot.tables;
  const isRevoked = !grants.has(change.service) && !invalid.has(context.key('grant', change.service));
  if (!holdsGrants(change)) return [];

  const isOverdue = context.snapshot.nowMs >= (timeoutStartMs(context, change.since) ?? 0) + 1000 * rolloutS;
  return isRevoked || isOverdue || change.cancelled ? grantsOfJobs(context, change).map(remove) : [];
}

/**
 * Returns the writes that end an upgrade: they delete its jobs, and leave the server's grant only the terms for its final
 * record. They delete that grant if the server needed it only for its previous volume.
 */
export function lastWrites(context: PlanContext, server: Service | undefined, change: DatabaseChange): RecordWrite[] {
  const { grants } = context.snapshot.tables;
  const entry = grants.get(change.service);
  const writes = removeJobs(context, change);
  if (!entry?.record.upgrade) return writes;

  const { upgrade: _upgrade, ...grant } = (server && exchangedFor(context, entry.record, server)) ?? entry.record;
  if (!server) return [...writes, replace(entry, grant)];

  const ownNames = [server.name, ...jobNamesOf(context, change)];
  const reservedByOthers = reservedBy(recordsIn(grants).filter(({ service }) => !ownNames.includes(service)));
  const isUnused = isGrantedAsItIs(server, grant) && workloadOfService(server, reservedByOthers).access.length === 0;
  return [...writes, isUnused ? remove(entry) : replace(entry, grant)];
}
