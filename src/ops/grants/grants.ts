// Lists, adds and revokes grants.
import type { Grant } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { PhotonError } from '#model/core/errors.ts';
import { planChanges, writeChanges } from '#ops/write/write.ts';
import type { OpContext } from '#ops/core/context.ts';
import { readValid } from '#ops/store/change.ts';
import { deleteFound } from '#ops/write/delete.ts';
import { nameOf } from '#ops/store/kinds.ts';
import { checkExists, type Found, listKind, notFound, readOne } from '#ops/store/read.ts';
import { testWrite } from '#ops/store/write-access.ts';
import type { Written } from '#ops/store/written.ts';
import { requestedWorkload } from '#plan/apps/services/grant-changes.ts';
import { type GrantGap, requestGap, runGap, workloadOfAssignment } from '#plan/grants/grants.ts';
import { GrantRecords } from '#ops/write/grant-records.ts';
import type { Consent } from '#ops/write/grant-requests.ts';
import { reservedBy } from '#plan/grants/reserved.ts';
import { keyIdsOf, recordIn } from '#plan/core/entries.ts';

/** A grant, and what uses it. Of an invalid record, only `service` is known. */
export interface ListedGrant extends Grant {
  /**
   * `covers` or `outdated`: whether it covers what its service requests. `unused`: the service is deleted, or needs no
   * grant.
   */
  state: 'covers' | 'outdated' | 'unused' | 'invalid';
  /** Only if it is outdated. */
  lacks?: GrantGap['lacks'];
  /** The instances that stop without it. */
  instances: { instance_id: string; node_id: string }[];
  mod_revision: number;
}

/**
 * Returns a grant with the instances that use it, and its state: invalid, unused, outdated, or covering its service.
 */
async function listedGrant(records: GrantRecords, found: Found<'grant'>): Promise<ListedGrant> {
  const [name = ''] = keyIdsOf(found);
  const grant = recordIn(found);
  const reservedByOthers = reservedBy((await records.valid('grant')).filter(({ service }) => service !== name));
  // Those that could not run without any grant.
  const dependentAssignments = (await records.valid('assignment', name)).filter((assignment) =>
    runGap(undefined, workloadOfAssignment(assignment, reservedByOthers)),
  );
  const common = {
    instances: dependentAssignments.map(({ instance_id, node_id }) => ({ instance_id, node_id })),
    mod_revision: (found.ok ? found.entry : found.invalid).modRevision,
  };
  if (!grant) return { service: name, access: [], state: 'invalid', ...common };
  const [service] = await records.valid('service', name);
  const workload = service && requestedWorkload(service, await records.requested(service));
  // Ignore the volumes that this grant itself reserves: they alone must not make it look needed.
  const isNeeded =
    service &&
    (dependentAssignments.length > 0 ||
      requestedWorkload(service, { ...(await records.requested(service)), reserved: reservedByOthers }).access.length >
        0);
  if (!isNeeded || !workload?.access.length) return { ...grant, state: 'unused', ...common };
  const gap = requestGap(grant, service, workload);
  return { ...grant, ...(gap ? { state: 'outdated', lacks: gap.lacks } : { state: 'covers' }), ...common };
}

/** Returns all grants, by service. Throws `invalid_argument` if the cluster does not exist. @role viewer for stacks */
export async function listGrants(context: OpContext): Promise<ListedGrant[]> {
  const records = new GrantRecords(context);
  const found = await records.stored('grant');
  if (found.length === 0) await checkExists(context);
  return Promise.all(found.map((entry) => listedGrant(records, entry)));
}

/**
 * Grants stored services what they ask for; the result has no grant if nothing is missing. Throws `GrantNeeded` until
 * the request is confirmed, `not_found` and `invalid_record`.
 * @role operator, changes
 */
export async function addGrant(
  context: OpContext,
  { services, ...consent }: { services: readonly string[] } & Consent,
): Promise<Written[]> {
  const manifests = [...new Set(services)].map(async (service) => {
    const { key, modRevision: readAt, record } = await readValid(context, 'service', [service]);
    const name = nameOf('service', [service]);
    return { kind: 'service' as const, ids: [service], key, name, where: name, record, readAt };
  });
  return writeChanges(context, await planChanges(context, await Promise.all(manifests), { whole: true }), consent);
}

async function findGrant(context: OpContext, service: string): Promise<Found<'grant'>> {
  const found = await readOne(context, 'grant', [service]);
  if (found) return found;
  const others = await listKind(context, 'grant');
  if (others.length === 0) throw new PhotonError('not_found', `there is no grant in cluster ${context.clusterId}`);
  throw notFound(context, 'grant', [service], others);
}

/**
 * Returns the grant that `revokeGrant` would delete, with the instances that then stop. Throws `not_found`, and
 * `store_denied` for a deployer.
 * @role viewer
 */
export async function readForRevocation(context: OpContext, { service }: { service: string }): Promise<ListedGrant> {
  const found = await findGrant(context, service);
  await testWrite(context.store, [keyOf(context.clusterId, 'grant', service)]);
  return listedGrant(new GrantRecords(context), found);
}

/** Deletes a grant; the controller then stops what uses it. Throws `not_found`. @role operator, changes */
export async function revokeGrant(context: OpContext, { service }: { service: string }): Promise<Written[]> {
  return [await deleteFound(context, await findGrant(context, service))];
}
