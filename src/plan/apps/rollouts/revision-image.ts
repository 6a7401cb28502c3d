// Decides which image a revision runs: the one that the registry has for its tag when the operator requests the
// revision.
// Guarantees: the digest is known before the first instance starts, and never changes. It comes from the registry
// alone, never from a node. If the registry does not respond, the revision runs the tag, and its record says why. If it
// requires a login, the revision waits.
// A grant's image wins over the pin of a deployment, and both win over the registry. With `run.build`, builds.ts adds
// to that image.
import type { Service, ServiceRevision } from '#model/core/generated.ts';
import { type Explained, explain } from '#model/explain/reasons.ts';
import { secretKey } from '#model/secrets/secrets.ts';
import { requestGap, workloadOfService } from '#plan/grants/grants.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import type { ClusterTables, ImageQuestion } from '#plan/core/cluster/snapshot.ts';
import { holdsDatabase } from '#plan/volumes/database-detection.ts';
import { chooseLogin, loginIn } from '#plan/secrets/registry-logins.ts';
import { isImageId, isTagged, pinnedDigestOf, registryHostOf } from '#plan/images/reference.ts';
import type { InstanceView } from '#plan/apps/instances/instance-views.ts';
import { isAbandoned, orderOf, recordedRevisions } from './requested-revision.ts';
import { sameJson } from '#model/core/json.ts';
import { hasBuildFor } from '#plan/images/sources.ts';

/** The fields of a revision's record about its image. */
export type RevisionImage = Pick<
  ServiceRevision,
  'built_for' | 'built_image' | 'built_on' | 'image_architectures' | 'image_digest' | 'image_problem'
>;

/**
 * Returns a revision's image; undefined until the registry responds, or while it requires a login: then no instance may
 * start.
 */
export function imageOfRevision(
  context: PlanContext,
  service: Service,
  revision: string,
  instances: readonly InstanceView[] = [],
): RevisionImage | undefined {
  const { tables } = context.snapshot;
  const recorded = tables.revisions.get(service.name)?.get(revision)?.record;
  if (recorded) return recorded;
  if (!service.run?.build) return pulledImageOf(context, service, revision, instances);
  // Its instances do not show on which image theirs was built.
  const base = pulledImageOf(context, service, revision, []);
  return base && { ...base, ...earlierBuildOf(tables, service, base) };
}

/**
 * Returns the newest build of the same script on the same image, unless `rollout restart` has run since, which removes
 * the pin.
 */
function earlierBuildOf(
  tables: ClusterTables,
  { name, restart, run = {}, stack }: Service,
  base: RevisionImage,
): RevisionImage {
  const isSame = ({ image_digest: digest, spec }: ServiceRevision): boolean =>
    digest === base.image_digest &&
    spec.run.image === run.image &&
    sameJson(spec.run.build, run.build) &&
    (run.pinned_image !== undefined || (spec.restart ?? 0) === (restart ?? 0));
  const [same] = recordedRevisions(tables, name)
    .filter((revision) => isSame(revision) && hasBuildFor(tables, revision, stack))
    .sort((a, b) => orderOf(b) - orderOf(a));
  const { built_for, built_image, built_on, image_architectures } = same ?? {};
  return {
    ...(built_for && { built_for }),
    ...(built_image && { built_image }),
    ...(built_on && { built_on }),
    ...(image_architectures && { image_architectures }),
  };
}

/**
 * Returns the digest and the architectures of a revision's image. A running instance decides, else its grant, its pin,
 * or the registry, for which it requests a lookup. Returns undefined while it waits for the registry, a login or a
 * grant, and no digest if the revision runs its image as named.
 */
function pulledImageOf(
  context: PlanContext,
  service: Service,
  revision: string,
  instances: readonly InstanceView[],
): RevisionImage | undefined {
  const { name, run } = service;
  const { memory, tables } = context.snapshot;
  // Its record was deleted by hand: its instances show what it runs.
  const running = instances.find((view) => view.record.revision === revision)?.assignment?.record;
  if (running) return running.image_digest === undefined ? {} : { image_digest: running.image_digest };
  const key = context.key('revision', name, revision);
  if (run?.image === undefined || !memory.images || tables.invalid.has(key)) return {};
  if (isImageId(run.image)) return {};
  const hasTag = isTagged(run.image);
  const grant = tables.grants.get(name)?.record;
  const workload = workloadOfService(service, context.reserved);
  // Otherwise a deployer could move the tag, and restart the service.
  const grantedImage =
    hasTag && grant?.spec_sha256 !== undefined && grant.spec_sha256 === workload.spec ? grant.image : undefined;
  if (grantedImage !== undefined && isTagged(grantedImage))
    return { image_problem: 'its grant names the image by its tag' };
  // For an image whose digest is known, the registry adds only its architectures.
  const needsRegistry = grantedImage === undefined && (hasTag || mayBeOfOtherStack(tables, run.image, service.stack));
  const fixedImage = grantedImage ?? pinOf(tables, service);
  const fixedDigestField = fixedImage === undefined ? {} : { image_digest: fixedImage };
  // The question is itself an access, if the registry is on loopback.
  if (requestGap(grant, service, workload)) return needsRegistry ? undefined : fixedDigestField;
  const lookup = imageQuestionOf(context, service, revision);
  const lookupKey = grantedImage === undefined ? lookup.key : `${lookup.key} ${grantedImage}`;
  context.images.set(lookupKey, { ...lookup.question, image: fixedImage ?? run.image });
  const answer = memory.images.get(lookupKey);
  if (!answer || ('refusal' in answer && needsRegistry)) return undefined;
  if ('digest' in answer)
    return { ...(hasTag && { image_digest: answer.digest }), ...fixedDigestField, ...architecturesIn(answer) };
  return 'problem' in answer && hasTag && fixedImage === undefined
    ? { image_problem: answer.problem.slice(0, 1000) }
    : fixedDigestField;
}

/**
 * Returns the pinned digest, unless `update.follow` has left it: the older image must not start on newer data. Without
 * a pin, the database of a stack keeps the image of its tag until a restart is requested.
 */
function pinOf(tables: ClusterTables, service: Service): string | undefined {
  const { name, restart, run = {}, stack } = service;
  const pinned = pinnedDigestOf(run);
  if (pinned === undefined && (stack === undefined || !holdsDatabase(service))) return undefined;
  const [lastRequested] = recordedRevisions(tables, name)
    .filter((revision) => !isAbandoned(revision))
    .sort((a, b) => orderOf(b) - orderOf(a));
  if (pinned === undefined)
    return lastRequested?.spec.run.image === run.image && lastRequested?.spec.restart === restart
      ? lastRequested?.image_digest
      : undefined;
  return lastRequested && pinnedDigestOf(lastRequested.spec.run) === pinned && lastRequested.image_digest !== pinned
    ? undefined
    : pinned;
}

/** Returns the field of a revision's record for the architectures in an answer. */
export function architecturesIn({ architectures }: { architectures?: string[] }): RevisionImage {
  return architectures ? { image_architectures: architectures } : {};
}

/** Returns why a revision without an image waits for a user's login; undefined if it only waits for the registry. */
export function loginWait(context: PlanContext, service: Service, revision: string | undefined): Explained | undefined {
  if (revision === undefined) return undefined;
  const { key, question } = imageQuestionOf(context, service, revision);
  const answer = context.snapshot.memory.images?.get(key);
  if (!answer || !('refusal' in answer)) return undefined;
  return explain('login_needed', { problem: answer.refusal, advice: answer.advice, version: question.secret?.version });
}

/** Returns why a revision without a digest may not start: its registry lacks the image, or has not responded yet. */
export function absentImageWait(context: PlanContext, service: Service, revision: string): Explained | undefined {
  const { memory } = context.snapshot;
  const { key, question } = imageQuestionOf(context, service, revision);
  const { image } = question;
  if (!memory.images || image === '' || isImageId(image)) return undefined;
  // Under the key of the revision, a refusal would block a run whose grant names the image by its tag.
  const ownKey = `${key} exists`;
  context.images.set(ownKey, question);
  const answer = memory.images.get(ownKey);
  if (!answer) return explain('image_pending', { image });
  return 'problem' in answer && answer.isAbsent
    ? explain('image_not_found', { image, problem: answer.problem })
    : undefined;
}

/**
 * Returns the registry lookup for a revision, and its key. Another login gives another key, so the controller asks
 * again.
 */
export function imageQuestionOf(
  context: PlanContext,
  { name, run, stack }: Service,
  revision: string,
): { key: string; question: ImageQuestion } {
  const image = run?.image ?? '';
  const { secrets, stacks } = context.snapshot.tables;
  const login = chooseLogin(
    registryHostOf(image),
    stack,
    (id) => secrets.get(secretKey(id))?.record.versions[0]?.version,
    stacks.get(stack ?? '')?.record.clone?.of,
  );
  return {
    key: `${context.key('revision', name, revision)} ${login.secret?.version ?? ''}`,
    question: { image, ...login },
  };
}

/**
 * Checks whether a node may have this image by the login of another stack. Then the registry decides, although the
 * digest is known.
 */
function mayBeOfOtherStack({ secrets }: ClusterTables, image: string, own: string | undefined): boolean {
  const host = registryHostOf(image);
  return [...secrets.values()].some(({ record }) => {
    const { registry, stack } = loginIn(record) ?? {};
    return registry === host && stack !== undefined && stack !== own;
  });
}
