// Writes the jobs of a database upgrade, with the grants that they and the new version need.
// Guarantees: an operator confirms each, and only for a server that its present grant covers. So nothing is granted that
// a deployer has written since. A grant for later revisions is not extended.
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Service } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import type { OpContext } from '#ops/core/context.ts';
import { changeRecord } from '#ops/store/change.ts';
import { grantSubject } from '#ops/write/change.ts';
import { GrantRecords } from '#ops/write/grant-records.ts';
import type { Consent } from '#ops/write/grant-requests.ts';
import { confirmedGrants, planGrants, type Subject } from '#ops/write/grants.ts';
import { manifestOf } from '#ops/write/manifest.ts';
import { planChanges, writeChanges } from '#ops/write/write.ts';
import { withPin } from '#plan/databases/kept-image.ts';
import { afterUpgrade, type Upgrade } from '#plan/databases/upgrade.ts';
import { isGrantedAsItIs } from '#plan/grants/grants.ts';
import { isTagged } from '#plan/images/reference.ts';
import { checkWritten } from './steps.ts';

/**
 * Writes the jobs of the upgrade of `stored` with their grants, and adds the terms for the new version to its grant.
 * Throws `invalid_argument` if that does not cover it, and `GrantNeeded` until the requests are confirmed.
 */
export async function writeGrantedJobs(
  context: OpContext,
  stored: Service,
  upgrade: Upgrade,
  confirmed: Consent['confirmed'] = [],
): Promise<void> {
  const { name } = stored;
  const upgraded = afterUpgrade(upgrade, false);
  const [grant] = await new GrantRecords(context).valid('grant', name);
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
  const grantsOfJobs = grants.filter(({ service }) => service !== name);
  checkWritten(await writeChanges(context, jobs, consent, grantsOfJobs));

  const { access, spec_sha256: spec } = grants.find(({ service }) => service === name)?.after ?? {};
  if (access && spec !== undefined)
    await changeRecord(context, 'grant', [name], (record) => ({ ...record, upgrade: { access, spec_sha256: spec } }));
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
