// Previews the controller's reaction to changes: runs the controller's planner on the current records plus the changes.
// Guarantees: writes nothing. The preview ends before the first action that depends on an agent.
import { checkClaims } from './admission.ts';
import { type Change, type PlannedChange, firstKeysOf, plannedOf, grantSubject } from './change.ts';
import { cronSchedules } from '#platform/time/cron.ts';
import type { KeyValue } from '#platform/ports.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { asPhotonError } from '#model/core/errors.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { clusterPrefix, keyOf } from '#model/core/keys.ts';
import { secretKey } from '#model/secrets/secrets.ts';
import { timestamp } from '#model/core/time.ts';
import { hasRole, stacksWith } from '#plan/access/principal.ts';
import { type ClusterAction, runSpecWritesOf } from '#plan/core/cluster/actions.ts';
import { planCluster } from '#plan/loops/cluster/cluster.ts';
import { withFrozenRecords } from '#plan/core/frozen.ts';
import type { Blocked } from '#plan/core/plan.ts';
import { type ClusterTables, emptyMemory, emptyTables, putParsed, removeKey } from '#plan/core/cluster/snapshot.ts';
import { compute, holdCluster, type OpContext } from '#ops/core/context.ts';
import { type GrantChange, planGrants } from './grants.ts';
import { type Consent, GrantNeeded } from './grant-requests.ts';
import type { AccessRequest } from '#plan/grants/request.ts';
import { differences } from '#ops/store/differences.ts';
import { parseAll } from '#ops/store/read.ts';
import { testWrite } from '#ops/store/write-access.ts';
import type { Written } from '#ops/store/written.ts';

/** Changes, and what the controller would do after them. */
export interface Preview {
  changes: PlannedChange[];
  /** What an operator must confirm. The rest of the preview assumes that. */
  host_access: AccessRequest[];
  /** Actions that only the changes cause. */
  actions: Pick<ClusterAction, 'kind' | 'key' | 'reason'>[];
  blocked: Pick<Blocked, 'key' | 'reason' | 'message'>[];
  /** Number of actions that are due even without the changes. */
  due_anyway: number;
  /** The rollout continues after these actions, when instances become ready. */
  rollout: boolean;
  /** The changed services whose rollout starts canaries, and then waits for `rollout promote`. */
  canaries?: string[];
  /** The error with which the same user's write would be refused. */
  refusal?: NonNullable<Written['error']>;
}

/** The reason of a rollout that waits for its instances. */
const rolloutReason = 'rollout_deadline';
/** Reasons that only wait for time to pass. */
const timers: ReadonlySet<string> = new Set([
  rolloutReason,
  'job_timer',
  'schedule',
  'reboot_turn',
  'database_changing',
]);

/** Reasons of work that a change meets, although it does not cause it. */
const underWay: ReadonlySet<string> = new Set(['moving', 'rebalancing']);

/** Limit of planning passes. Each pass assumes that the writes of the previous pass succeeded. */
const maxPasses = 8;

/**
 * Runs the controller's planner with and without the changes, and returns the difference. If the same user's write
 * would be refused, the preview has that error as `refusal`.
 */
export async function previewChanges(
  context: OpContext,
  changes: readonly Change[],
  consent: Consent = {},
): Promise<Preview> {
  const { principal } = context;
  // A viewer may preview what it can't write.
  const mayDeploy = ({ record }: Change): boolean =>
    !!principal && 'stack' in record && hasRole(principal, 'deployer', record.stack);
  await checkClaims(context, changes.filter(mayDeploy).map(grantSubject));
  const planned = await planGrants(context, changes.map(grantSubject), consent);
  // A deployer can't write the grants, so the preview shows that its services would wait for them.
  const grants = planned.mayGrant ? planned : { ...planned, changes: [] };
  const preview = await holdCluster(context, () => comparePlans(context, changes, grants));
  const isViewer = principal && !hasRole(principal, 'deployer') && stacksWith(principal, 'deployer').length === 0;
  const keys = isViewer ? [] : firstKeysOf(changes);
  const storeDenial =
    keys.length === 0 ? undefined : await testWrite(context.store, keys).then(() => undefined, asPhotonError);
  const refusal = planned.mayGrant ? storeDenial : new GrantNeeded(planned.requests, false);
  if (!refusal) return preview;
  const { code, message, next } = refusal;
  return { ...preview, refusal: { code, message, ...(next !== undefined && { next }) } };
}

/** Plans the cluster with and without the changes, and returns what the controller would do because of them. */
async function comparePlans(
  context: OpContext,
  changes: readonly Change[],
  grants: { changes: readonly GrantChange[]; requests: AccessRequest[] },
): Promise<Preview> {
  const { kvs, revision } = await context.store.list(clusterPrefix(context.clusterId));
  const withoutChanges = await planUntilSettled(context, await Draft.of(context, kvs), revision);
  const draft = await Draft.of(context, kvs);
  for (const { manifest, record, verdict } of changes) {
    await context.giveWay?.();
    if (verdict !== 'unchanged') draft.put(manifest.key, encodeRecord(record), revision + 1);
  }
  for (const { name, scope, version } of new Set(changes.flatMap(({ manifest }) => manifest.supplied ?? []))) {
    const storedVersions = draft.tables.secrets.get(secretKey({ scope, name }))?.record.versions ?? [];
    const versions = [
      { version, created_at: timestamp(context.clock.now()), created_by: context.operator },
      ...storedVersions,
    ];
    draft.put(keyOf(context.clusterId, 'secret', scope, name), encodeRecord({ scope, name, versions }), revision + 1);
  }
  for (const { write } of grants.changes) {
    if (write.value === undefined) draft.remove(write.key);
    else draft.put(write.key, write.value, revision + 1);
  }
  const withChanges = await planUntilSettled(context, draft, revision + 1);
  const actionsDueAnyway = new Set(withoutChanges.actions.map(nameOfAction));
  const blockedAnyway = new Set(withoutChanges.blocked.map(nameOfBlocked));
  // The write also starts the job of a database, which the draft does not.
  const newDatabaseJobs = new Set<unknown>(
    changes.flatMap(({ manifest, verdict }) => (manifest.isInternal && verdict === 'create' ? manifest.ids : [])),
  );
  const awaitsDatabase = ({ details, reason }: Blocked): boolean =>
    reason === 'waiting_for_dependency' && [details?.['services']].flat().every((name) => newDatabaseJobs.has(name));
  const causedActions = withChanges.actions.filter((action) => !actionsDueAnyway.has(nameOfAction(action)));
  return {
    changes: [...changes.map(plannedOf), ...grants.changes.map(plannedGrant)],
    host_access: grants.requests,
    // Later passes write the same status again: show it once.
    actions: [...new Map(causedActions.map((action) => [nameOfAction(action), action])).values()].map(
      ({ kind, key, reason }) => ({
        kind,
        key,
        reason,
      }),
    ),
    blocked: withChanges.blocked
      .filter(
        (obstacle) =>
          underWay.has(obstacle.reason) ||
          (!blockedAnyway.has(nameOfBlocked(obstacle)) && !timers.has(obstacle.reason) && !awaitsDatabase(obstacle)),
      )
      .map(({ key, reason, message }) => ({ key, reason, message })),
    due_anyway: withChanges.actions.filter((action) => actionsDueAnyway.has(nameOfAction(action))).length,
    rollout: withChanges.blocked.some((obstacle) => obstacle.reason === rolloutReason),
    canaries: changes.flatMap(({ manifest: { ids, kind }, verdict }) =>
      kind === 'service' && verdict !== 'unchanged'
        ? ids.filter((name) => draft.tables.statuses.get(name)?.record.rollout?.canary)
        : [],
    ),
  };
}

function plannedGrant({ after, before, service, write: { expect, key } }: GrantChange): PlannedChange {
  const changed = differences(before ?? {}, after ?? {});
  return { kind: 'grant', id: service, key, action: expect === 0 ? 'create' : 'update', differences: changed };
}

function nameOfAction(action: ClusterAction): string {
  return `${action.kind} ${action.key} ${action.reason}`;
}

function nameOfBlocked(blocked: Blocked): string {
  return `${blocked.key} ${blocked.reason} ${blocked.message}`;
}

/** The records of a cluster with changes that exist only in memory. */
class Draft {
  readonly tables: ClusterTables;
  readonly #createRevisions = new Map<string, number>();

  private constructor(clusterId: string) {
    this.tables = emptyTables(clusterId);
  }

  static async of(context: OpContext, kvs: readonly KeyValue[]): Promise<Draft> {
    const draft = new Draft(context.clusterId);
    for (const kv of kvs) draft.#createRevisions.set(kv.key, kv.createRevision);
    for (const parsed of withFrozenRecords(await parseAll(context, kvs))) {
      await context.giveWay?.();
      putParsed(draft.tables, parsed);
    }
    return draft;
  }

  put(key: string, value: string, revision: number): void {
    const createRevision = this.#createRevisions.get(key) ?? revision;
    this.#createRevisions.set(key, createRevision);
    const parsed = parseEntry(this.tables.clusterId, { key, value, createRevision, modRevision: revision, lease: '0' });
    if (parsed) putParsed(this.tables, parsed);
  }

  remove(key: string): void {
    this.#createRevisions.delete(key);
    removeKey(this.tables, key);
  }
}

/**
 * Runs the planner and applies its writes to the draft, until nothing is left to write or `maxPasses` is reached.
 * Returns the actions of all passes, and what is blocked in the last one.
 */
async function planUntilSettled(
  context: OpContext,
  draft: Draft,
  revision: number,
): Promise<{ actions: ClusterAction[]; blocked: Blocked[] }> {
  const { clock } = context;
  const actions: ClusterAction[] = [];
  let blocked: Blocked[] = [];
  for (let pass = 0; pass < maxPasses; pass++) {
    const at = revision + pass;
    const plan = await compute(context, () =>
      planCluster({
        revision: at,
        nowMs: clock.now(),
        monotonicMs: clock.monotonic(),
        nonce: 'preview',
        newUid: 'preview0',
        schedules: cronSchedules,
        tables: draft.tables,
        memory: emptyMemory(),
        isPartial: context.stacks !== undefined,
      }),
    );
    blocked = plan.blocked;
    actions.push(...plan.actions);
    const writes = [...runSpecWritesOf(plan.actions), ...plan.actions.flatMap((action) => action.writes)];
    if (writes.length === 0) break;
    for (const { key, record } of writes) {
      await context.giveWay?.();
      if (record) draft.put(key, encodeRecord(record), at + 1);
      else draft.remove(key);
    }
  }
  return { actions, blocked };
}
