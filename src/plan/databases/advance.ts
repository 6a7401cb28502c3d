// Carries out the upgrades, rotations and restores of database servers (ADR 23). Pure.
// Guarantees: all progress is in the record of a change, and each step is one transaction with it. A change writes only
// records of the stacks that it names, which the API has compared with the roles of its writer. Only a revocation
// continues while the server or one of its jobs is invalid.
import type { Entry } from '#model/store/entry.ts';
import type { DatabaseChange, Service } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { parseKey } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { holdsGrants, isUpgradeJobName } from '#model/databases/marker.ts';
import { validateRecord } from '#model/validation/validate.ts';
import { planAction, remove, replace } from '#plan/core/cluster/context.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { ending, explainChange, type Step } from './change.ts';
import { upgradableServerOf } from './compose-server.ts';
import { serverOf } from './records.ts';
import { nextOfRestore } from './restore-steps.ts';
import { nextOfRotation } from './rotation-steps.ts';
import { lastWrites, revocationWrites } from './upgrade-grants.ts';
import { nextOfUpgrade } from './upgrade-steps.ts';

const maxTextLength = 1024;

/** Adds the next step of each open change to the plan, and deletes the records of deleted servers. */
export function advanceDatabaseChanges(context: PlanContext): void {
  const { invalid, snapshot } = context;
  const { databaseChanges, services } = snapshot.tables;
  for (const name of [...databaseChanges.keys()].sort()) {
    const entry = databaseChanges.get(name);
    if (!entry) continue;

    // This comes first, because a deployer can stall each other step.
    const revocation = revocationWrites(context, entry.record);
    if (revocation.length > 0) {
      planAction(context, 'database_advance', entry.key, 'the grants of its jobs end early', revocation);
      continue;
    }

    if (invalid.services.has(name)) continue;
    if (!services.has(name))
      planAction(context, 'database_advance', entry.key, 'its server was deleted', [
        remove(entry),
        ...lastWrites(context, undefined, entry.record),
      ]);
    else if (entry.record.outcome === undefined) advance(context, entry);
  }
}

/** Plans the next step of a database change, and writes its record if that has changed. */
function advance(context: PlanContext, entry: Entry<DatabaseChange>): void {
  const { key, record: before } = entry;
  const step = validStep(context, before, nextStep(context, before));
  const { change, retryAt } = step;
  // However an upgrade ends, its grants end with it.
  const server = context.snapshot.tables.services.get(before.service)?.record;
  const writes =
    step.writes ?? (holdsGrants(before) && !holdsGrants(change) ? lastWrites(context, server, before) : []);
  context.blocked.push({ key, ...explainChange(before), ...(retryAt !== undefined && { retryAt }) });

  const next = { ...change };
  if (next.phase !== before.phase || next.outcome !== undefined) next.since = timestamp(context.snapshot.nowMs);
  for (const field of ['message', 'problem'] as const)
    if (next[field] !== undefined) next[field] = next[field].slice(0, maxTextLength);

  if (writes.length === 0 && sameJson(next, before)) return;
  planAction(context, 'database_advance', key, next.outcome ?? next.message ?? 'it continues', [
    replace(entry, next),
    ...writes,
  ]);
}

/** Returns the next step of an upgrade, a restore or a rotation. It ends the change if the server is gone. */
function nextStep(context: PlanContext, change: DatabaseChange): Step {
  const { invalid, snapshot } = context;
  const { restore, rotation, service: name, stack, upgrade } = change;
  const entry = snapshot.tables.services.get(name);
  const server = upgrade ? upgradableServerOf(entry?.record) : serverOf(entry?.record);
  const noServer = ending(change, `${name} is no longer a database server of the same stack`);
  if (!entry || entry.record.stack !== stack) return noServer;
  if (!server) return { ...noServer, writes: lastWrites(context, entry.record, change) };

  const invalidName = [...invalid.services.keys(), ...invalid.partsOf.keys()].find(
    (candidate) => candidate === name || isJobOf(candidate, change, entry.record),
  );
  if (invalidName !== undefined)
    return { change: { ...change, message: `a record of ${invalidName} is invalid: fix it to continue` } };

  if (upgrade) return nextOfUpgrade(context, { change, upgrade, entry, server });
  if (restore) return nextOfRestore(context, { change, restore, entry, server });
  return rotation ? nextOfRotation(context, change, rotation, server) : ending(change, 'its record names no work');
}

/**
 * Returns whether a name may be that of a job that a change needs. An invalid record shows no more than its name. An
 * upgrade needs only its own two jobs, which the server names if the record of an earlier request was deleted.
 */
function isJobOf(name: string, { request_id: id, service, upgrade }: DatabaseChange, { after = [] }: Service): boolean {
  if (!upgrade) return name.startsWith(`${service}-`) && /-((dump|load)-[0-9a-f]+|[0-9a-f]{12})$/.test(name);

  const load = `${service}-load-${name.split('-').at(-1)}`;
  return isUpgradeJobName(name, service) && (name.endsWith(`-${id}`) || after.includes(load));
}

/** Returns the step, or a failure if it would write an invalid record. */
function validStep({ snapshot }: PlanContext, before: DatabaseChange, step: Step): Step {
  const invalid = step.writes?.find(({ key, record }) => {
    const kind = parseKey(snapshot.tables.clusterId, key)?.kind;
    return record && kind && !validateRecord(kind, record, { unknownFields: 'keep' }).ok;
  });
  return invalid ? ending(before, `its next step would make ${invalid.key} invalid`) : step;
}
