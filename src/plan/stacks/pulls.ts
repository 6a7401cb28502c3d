// Decides which image of its tag a service of a stack runs after a deployment. Pure.
// Guarantees: a service that keeps its image keeps it even if its other settings change. If the image stays, this adds
// no revision. No grant gets a digest that a deployer may have written.
import { type Advice, advise, commandFor } from '#model/core/advice.ts';
import { revisionOf } from '#model/apps/revision.ts';
import type { Grant, Service, ServiceRevision } from '#model/core/generated.ts';
import { isGrantedAsItIs } from '#plan/grants/grants.ts';
import type { ImageAnswer } from '#plan/core/cluster/snapshot.ts';
import { holdsDatabase } from '#plan/volumes/database-detection.ts';
import { isTagged, pinnedDigestOf, referenceOf, registryHostOf } from '#plan/images/reference.ts';
import { loopbackPortOf } from '#plan/images/registry-addresses.ts';
import { registryTagOf, requestedRecordOf, withPin } from '#plan/databases/kept-image.ts';

/**
 * `always`: runs what the tag names now. `missing`: keeps its image. `never`: keeps it, and does not ask the registry.
 */
export type PullPolicy = 'always' | 'missing' | 'never';

/** One service of a deployment. */
export interface PullFacts {
  stored: Service | undefined;
  /** As it would be written, with the pin of `stored`. */
  desired: Service;
  revisions: readonly ServiceRevision[];
  grant: Grant | undefined;
  needsGrant: boolean;
  /** Without it, only databases and services with a grant keep their image. */
  policy: PullPolicy | undefined;
}

/** The result of `decidePull`. */
export interface Pull {
  service: Service;
  note?: string | Advice;
  /** The registry gave no digest, so the service may run an old image. `isFatal`: the deployment was to update it. */
  unchecked?: { problem: string; advice: string | undefined; isFatal: boolean };
}

/** Returns the service with the pin of its stored record, if that is for the same tag. */
export function withStoredPin(service: Service, stored: Service | undefined): Service {
  const pin = stored?.run?.pinned_image;
  return pin === undefined ? service : withPin(service, pinnedDigestOf({ ...service.run, pinned_image: pin }));
}

/**
 * Returns the image that the service has for its tag. Undefined if it has none yet; without `digest` if each node has
 * chosen one.
 */
function currentImageOf({ desired, grant, revisions, stored }: PullFacts): { digest: string | undefined } | undefined {
  if (!stored?.run || stored.run.image !== desired.run?.image) return undefined;
  const recorded = requestedRecordOf(stored, revisions);
  if (recorded) return { digest: recorded.image_digest };
  // A job has no revision before its first run.
  const chosen = pinnedDigestOf(stored.run) ?? (isGrantedAsItIs(stored, grant) ? grant?.image : undefined);
  return chosen === undefined ? undefined : { digest: isTagged(chosen) ? undefined : chosen };
}

/** Checks whether the deployment would grant an image that no operator has chosen. */
function grantsUnchosenImage({ grant, needsGrant, stored }: PullFacts): boolean {
  return needsGrant && !grant?.later_revisions && !(stored && isGrantedAsItIs(stored, grant));
}

/**
 * Returns why a service keeps its image although its tag may name another, to follow "because"; undefined if it does
 * not.
 */
function whyKept(facts: PullFacts): string | undefined {
  const { desired, needsGrant, policy } = facts;
  if (policy === 'always' || grantsUnchosenImage(facts)) return undefined;
  if (policy !== undefined) return 'of its pull_policy';
  return holdsDatabase(desired) ? 'it is a database' : needsGrant ? 'it has a grant' : undefined;
}

/** Returns the tag that must be resolved at the registry before `decidePull` can decide. */
export function tagToAsk(facts: PullFacts): string | undefined {
  if (facts.policy === 'never' && currentImageOf(facts) && !grantsUnchosenImage(facts)) return undefined;
  return isUngrantedLoopback(facts) ? undefined : registryTagOf(facts.desired);
}

/** Checks whether a deployer, a commit or a template names a registry on loopback, without a grant for it. */
function isUngrantedLoopback({ desired: { run }, grant }: PullFacts): boolean {
  const port = run?.by_deployer ? loopbackPortOf(registryHostOf(run.image ?? '')) : undefined;
  return port !== undefined && !grant?.access.includes(`loopback:${port}`);
}

const shortOf = (digest: string): string => (referenceOf(digest).digest ?? '').slice(0, 19);

/**
 * Decides which image of its tag a service runs, and returns the service to write, with a note if the tag has moved.
 * `answer`: the registry's response for `tagToAsk`. Without a digest in it, the service keeps its image.
 */
export function decidePull(facts: PullFacts, answer: ImageAnswer | undefined): Pull {
  const { desired, policy } = facts;
  const { name, run, stack } = desired;
  const current = currentImageOf(facts);
  const reasonToKeep = current && whyKept(facts);
  const withCurrentImage = grantsUnchosenImage(facts)
    ? withPin(desired, undefined)
    : serviceRunning(facts, current?.digest);
  if (!answer) return { service: withCurrentImage };
  if (!('digest' in answer)) {
    const failure =
      'problem' in answer ? { ...answer, advice: undefined } : { problem: answer.refusal, advice: answer.advice };
    const isFatal =
      policy === 'always' || (policy !== 'never' && reasonToKeep === undefined && current?.digest !== undefined);
    // The controller asks again for a new tag, and reports the result.
    return { service: withCurrentImage, ...((current || isFatal) && { unchecked: { ...failure, isFatal } }) };
  }
  const { digest } = answer;
  if (!current) return { service: serviceRunning(facts, digest) };
  if (current.digest === digest)
    return { service: grantsUnchosenImage(facts) ? withPin(desired, digest) : withCurrentImage };
  const before = current.digest === undefined ? 'the image that each node had' : shortOf(current.digest);
  // Without a digest or a grant, nothing holds the image of a new revision.
  if (reasonToKeep === undefined || (current.digest === undefined && !facts.needsGrant && !isSameRevision(facts)))
    return {
      service: serviceRunning(facts, digest),
      note: `${run?.image} changes from ${before} to ${shortOf(digest)}`,
    };
  const command = commandFor('pullStack', { stack: stack ?? 'STACK', services: [name] });
  return {
    service: withCurrentImage,
    note: advise`keeps ${before}, because ${reasonToKeep}; ${run?.image} is now ${shortOf(digest)}. To update it: ${command}`,
  };
}

/**
 * Checks whether a service keeps an image that a deployer may have chosen: the registry has not confirmed it for the tag.
 * `answer`: for `tagToAsk`.
 */
export function keepsDeployerDigest(facts: PullFacts, answer: ImageAnswer | undefined): boolean {
  const current = currentImageOf(facts)?.digest;
  if (!facts.stored?.run?.by_deployer || current === undefined) return false;
  if (!answer || !('digest' in answer)) return true;
  return answer.digest !== current && whyKept(facts) !== undefined;
}

function isSameRevision({ desired, stored }: PullFacts): boolean {
  return stored !== undefined && revisionOf(stored) === revisionOf(desired);
}

/** Returns the desired service, changed so that it runs this digest. */
function serviceRunning(facts: PullFacts, digest: string | undefined): Service {
  const { desired, grant, revisions } = facts;
  if (digest === undefined) return desired;
  // A pin would change what the grant covers, and the grant keeps the image anyway.
  const isHeld = isSameRevision(facts) || (facts.needsGrant && grant?.image === digest);
  if (isHeld && currentImageOf(facts)?.digest === digest) return desired;
  const pinned = withPin(desired, digest);
  const recorded = requestedRecordOf(pinned, revisions);
  if (!recorded?.followed || recorded.image_digest === digest) return pinned;
  // `update.follow` has led from this pin to another image.
  return { ...pinned, restart: 1 + Math.max(...revisions.map(({ spec }) => spec.restart ?? 0)) };
}
