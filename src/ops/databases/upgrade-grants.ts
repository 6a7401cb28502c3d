// Plans the jobs of a database upgrade, with the grants that they and the new version need.
// Guarantees: an operator confirms each, and only for a server that its present grant covers. So nothing is granted that
// a deployer has written since. A grant for later revisions is not extended. No deployer can know the name of the
// new volume, and so fill it, before it is reserved. The grants name their images from the start, because a deployer can
// delay the upgrade until a tag has moved.
import { advise, commandFor } from '#model/core/advice.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Grant, Service } from '#model/core/generated.ts';
import { withoutUndefined } from '#model/core/json.ts';
import { keyOf } from '#model/core/keys.ts';
import type { Entry } from '#model/store/entry.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import type { OpContext } from '#ops/core/context.ts';
import { askRegistries, type SecretsContext } from '#ops/core/secret-values.ts';
import { readOne } from '#ops/store/read.ts';
import { grantSubject } from '#ops/write/change.ts';
import { type Consent, GrantNeeded } from '#ops/write/grant-requests.ts';
import { confirmedGrants, type GrantChange, planGrants, type Subject } from '#ops/write/grants.ts';
import { manifestOf } from '#ops/write/manifest.ts';
import { planChanges } from '#ops/write/write.ts';
import { entryIn } from '#plan/core/entries.ts';
import { registryTagOf, withPin } from '#plan/databases/kept-image.ts';
import { afterUpgrade, type Upgrade } from '#plan/databases/upgrade.ts';
import { isGrantedAsItIs } from '#plan/grants/grants.ts';
import { isTagged } from '#plan/images/reference.ts';
import type { Write } from '#store/commit.ts';

/**
 * Returns the id of an upgrade of `stored`, and the writes of its jobs, of their grants, and of the terms for the new
 * version. Throws `invalid_argument` if its grant does not cover it, and `GrantNeeded` until the requests are confirmed.
 */
export async function planGrantedJobs(
  context: SecretsContext,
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
  context: SecretsContext,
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
  const image = needsNewTerms && grants.length > 0 ? await askForDigest(context, upgraded, isPinned) : undefined;
  const images = new Map([
    [dump.name, dump === upgrade.dump ? undefined : grant?.image],
    [upgrade.load.name, image],
  ]);
  const jobGrants = grants.filter(({ service }) => service !== name);
  const writes = [
    ...jobs.map(({ manifest, record }) => ({ key: manifest.key, expect: 0, value: encodeRecord(record) })),
    ...jobGrants.map((change) => withImage(change, images.get(change.service))),
  ];

  const { access, spec_sha256: spec } = grants.find(({ service }) => service === name)?.after ?? {};
  if (!entry || !access || spec === undefined) return writes;
  const value = encodeRecord({ ...entry.record, upgrade: withoutUndefined({ access, spec_sha256: spec, image }) });
  return [...writes, { key: entry.key, expect: entry.modRevision, value }];
}

/**
 * Returns what the tag of a stack's server names now; undefined if no registry has it, as for an image on the nodes.
 * Throws `invalid_argument` if the lookup is refused, or gives no digest although the present grant has one (`isPinned`).
 */
async function askForDigest(context: SecretsContext, server: Service, isPinned: boolean): Promise<string | undefined> {
  const { name: service, stack } = server;
  const image = registryTagOf(server);
  if (image === undefined || stack === undefined) return undefined;

  const answer = (await askRegistries(context, stack, [{ service, image }])).get(service);
  if (answer && 'refusal' in answer)
    throw new PhotonError('invalid_argument', `could not look up ${image}: ${answer.refusal}; nothing was written`, {
      where: `service/${service}`,
      next: answer.advice,
    });
  if (answer && 'problem' in answer && isPinned)
    throw new PhotonError('invalid_argument', `could not look up ${image}: ${answer.problem}; nothing was written`, {
      where: `service/${service}`,
      next: 'Try again when the registry responds, or name the image with its digest',
    });
  return answer && 'digest' in answer ? answer.digest : undefined;
}

function withImage({ after, write }: GrantChange, image: string | undefined): Write {
  return after && image !== undefined ? { ...write, value: encodeRecord({ ...after, image }) } : write;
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
