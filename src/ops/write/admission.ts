// Refuses changes before the first of them is written. The planner and the API enforce quotas and roles again later.
import { encodeRecord } from '#model/validation/validate.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Quota, Service } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import type { AnyRecord, Kind } from '#model/core/kinds.ts';
import type { Explained } from '#model/explain/reasons.ts';
import { nextStep } from '#model/explain/advice.ts';
import { compute, type OpContext } from '#ops/core/context.ts';
import { refuseScaledServer } from './database-guards.ts';
import { readRecords } from '#ops/store/read.ts';
import { changeBeyondQuota } from '#plan/placement/quotas.ts';
import { changeBeyondSize } from '#plan/placement/spec-size-limits.ts';
import { buildRefusal } from '#plan/apps/rollouts/builds.ts';
import { nothingReserved } from '#plan/grants/reserved.ts';

/** In one request to the API. Its checks compare records with each other. */
const maxRecords = 5000;

interface Planned {
  kind: Kind;
  key: string;
  record: AnyRecord;
  before: AnyRecord | undefined;
}

function changedOf(planned: readonly Planned[]): Planned[] {
  return planned.filter(({ before, record }) => !sameJson(before, record));
}

/** Throws `too_large` if a controller should not check so many records for one request. */
export function checkCount({ principal }: Pick<OpContext, 'principal'>, records: number): void {
  if (!principal || records <= maxRecords) return;
  throw new PhotonError(
    'too_large',
    `the input has ${records} records, and the API takes ${maxRecords} at once; nothing was written`,
    {
      next: 'Split it into smaller files or stacks, or use direct access to the store',
    },
  );
}

/**
 * Throws `store_denied` if a role for stacks does not allow one of the changes, and `too_large` if they exceed the
 * stack's share of the store.
 */
export async function checkClaims({ stackView }: OpContext, planned: readonly Planned[]): Promise<void> {
  await stackView?.checkWrites(changedOf(planned).map(({ key, record }) => ({ key, value: encodeRecord(record) })));
}

/** Throws `invalid_argument` if a database server would get further instances. */
export async function checkServers(context: OpContext, planned: readonly Planned[]): Promise<void> {
  for (const { before, kind, record } of planned)
    if (kind === 'service') await refuseScaledServer(context, before as Service | undefined, record as Service);
}

/** Throws `invalid_argument` if a changed service has `run.build` and host access. */
export function checkBuilds(planned: readonly Planned[]): void {
  for (const { kind, record } of changedOf(planned))
    if (kind === 'service') refuse(buildRefusal(record as Service, nothingReserved));
}

/**
 * Throws `invalid_argument` if a stack would exceed its quota, or if a service or a stack would be too large.
 * `deleted`: the services that the same operation deletes.
 */
export async function checkQuotas(
  context: OpContext,
  planned: readonly Planned[],
  deleted: readonly string[] = [],
): Promise<void> {
  const changed = changedOf(planned).filter(({ kind }) => kind === 'service');
  const services = changed.map(({ record }) => record as Service);
  await compute(context, () => {
    for (const { before, record } of changed)
      refuse(
        changeBeyondSize('service', (record as Service).name, before ? [before as Service] : [], [record as Service]),
      );
  });
  const stacks = new Set(services.flatMap(({ stack }) => stack ?? []));
  if (stacks.size === 0) return;
  const plannedQuotas = planned.flatMap(({ kind, record }) => (kind === 'quota' ? [record as Quota] : []));
  const quotas = new Map(
    [...(await readRecords(context, 'quota')), ...plannedQuotas].map((quota) => [quota.stack, quota]),
  );
  const before = await readRecords(context, 'service');
  const replaced = new Set([...deleted, ...services.map(({ name }) => name)]);
  const after = [...before.filter(({ name }) => !replaced.has(name)), ...services];
  for (const name of stacks) {
    const isMember = ({ stack }: Service): boolean => stack === name;
    const quota = quotas.get(name);
    const stackBefore = before.filter(isMember);
    const stackAfter = after.filter(isMember);
    refuse(
      await compute(
        context,
        () =>
          (quota && changeBeyondQuota(quota, stackBefore, stackAfter)) ??
          changeBeyondSize('stack', name, stackBefore, stackAfter),
      ),
    );
  }
}

function refuse(refusal: Explained | undefined): void {
  if (!refusal) return;
  throw new PhotonError('invalid_argument', `${refusal.message}; nothing was written`, {
    next: nextStep(refusal.reason, {}, refusal.details),
  });
}
