// Plans the jobs of a database upgrade, with the grants that they and the new version need.
// Guarantees: an operator confirms each, and only for a server that its present grant covers. So nothing is granted that
// a deployer has written since. A grant for later revisions is not extended. No deployer can know the name of the
// new volume, and so fill it, before it is reserved.
import { advise, commandFor } from '#model/core/advice.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Grant, Service } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import type { Entry } from '#model/store/entry.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import type { OpContext } from '#ops/core/context.ts';
import { readOne } from '#ops/store/read.ts';
import { grantSubject } from '#ops/write/change.ts';
import { type Consent, GrantNeeded } from '#ops/write/grant-requests.ts';
import { confirmedGrants, planGrants, type Subject } from '#ops/write/grants.ts';
import { manifestOf } from '#ops/write/manifest.ts';
import { planChanges } from '#ops/write/write.ts';
import { entryIn } from '#plan/core/entries.ts';
import { withPin } from '#plan/databases/kept-image.ts';
import { afterUpgrade, type Upgrade } from '#plan/databases/upgrade.ts';
import { isGrantedAsItIs } from '#plan/grants/grants.ts';
import { isTagged } from '#plan/images/reference.ts';
import type { Write } from '#store/commit.ts';

/**
 * Returns the id of an upgrade of `stored`, and the writes of its jobs, of their grants, and of the terms for the new
 * version. Throws `invalid_argument` if its grant does not cover it, and `GrantNeeded` until the requests are confirmed.
 */
export async function planGrantedJobs(
  context: OpContext,
  stored: Service,
  upgradeWith: (id: string) => Promise<Upgrade>,
  confirmed: Consent['confirmed'] = [],
): Promise<{ id: string; writes: Write[] }> {
  // The call that confirms must get the same id, so the id of each request begins with a random seed.
  const seed = /^[0-9a-f]{32}(?=\.)/.exec(confirmed[0] ?? '')?.[0] ?? context.random.hex(16);
  const grant = entryIn(await readOne(context, 'grant', [stored.name]));
  // The upgrade changes the grant, so a seed never gives an id again. Six digits are few enough for a deployer to guess.
  const id = sha256Hex(`${seed} ${grant?.modRevision}`).slice(0, grant ? 12 : 6);

  const ownIds = confirmed.map((requestId) => requestId.replace(`${seed}.`, ''));
  try {
    return { id, writes: await writesOf(context, stored, grant, await upgradeWith(id), ownIds) };
  } catch (thrown) {
    if (!(thrown instanceof GrantNeeded)) throw thrown;
    const requests = thrown.requests.map((request) => ({ ...request, id: `${seed}.${request.id}` }));
    throw new GrantNeeded(requests, thrown.mayGrant);
  }
}

async function writesOf(
  context: OpContext,
  stored: Service,
  entry: Entry<Grant> | undefined,
  upgrade: Upgrade,
  confirmed: readonly string[],
): Promise<Write[]> {
  const { name } = stored;
  const upgraded = afterUpgrade(upgrade, false);
  const grant = entry?.record;
  const needsNewTerms = isGrantedAsItIs(stored, grant);
  // The dump gets the image, the environment and the data of the stored record, even if the new version needs no grant.
  await checkCovered(context, stored);
  if (!needsNewTerms) await checkCovered(context, upgraded);

  // The tag may name another image than the granted one by now.
  const isPinned = needsNewTerms && grant?.image !== undefined && !isTagged(grant.image);
  const dump = isPinned && isTagged(stored.run?.image ?? '') ? withPin(upgrade.dump, grant.image) : upgrade.dump;
  const manifests = [dump, upgrade.load].map((job) => manifestOf(context, job, `service/${job.name}`));
  const jobs = await planChanges(context, manifests);

  const subjects = [...(needsNewTerms ? [subjectOf(context, upgraded, stored)] : []), ...jobs.map(grantSubject)];
  const consent = { confirmed, laterRevisions: grant?.later_revisions === true };
  const grants = await confirmedGrants(context, subjects, consent);
  const writes = [
    ...jobs.map(({ manifest, record }) => ({ key: manifest.key, expect: 0, value: encodeRecord(record) })),
    ...grants.filter(({ service }) => service !== name).map(({ write }) => write),
  ];

  const { access, spec_sha256: spec } = grants.find(({ service }) => service === name)?.after ?? {};
  if (!entry || !access || spec === undefined) return writes;
  const value = encodeRecord({ ...entry.record, upgrade: { access, spec_sha256: spec } });
  return [...writes, { key: entry.key, expect: entry.modRevision, value }];
}

function subjectOf({ clusterId }: OpContext, record: Service, before: Service): Subject {
  return { kind: 'service', key: keyOf(clusterId, 'service', record.name), record, before };
}

/** Throws if a server has host access that its grant does not cover. No confirmation of the upgrade replaces that. */
async function checkCovered(context: OpContext, server: Service): Promise<void> {
  const { requests } = await planGrants(context, [subjectOf(context, server, server)], {});
  if (requests.length === 0) return;
  throw new PhotonError(
    'invalid_argument',
    'could not upgrade it: its host access is not granted; nothing was written',
    {
      where: `service/${server.name}`,
      next: advise`An operator can check and grant it: ${commandFor('addGrant', { services: [server.name] })}`,
    },
  );
}
