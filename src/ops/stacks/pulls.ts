// Pins the services of a stack to digests of their tags.
// Guarantees: a service that is to be updated never stays as it is because its registry did not respond.
import { type Advice, advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Service } from '#model/core/generated.ts';
import { type Change, grantSubject } from '#ops/write/change.ts';
import type { Manifest } from '#ops/write/manifest.ts';
import { GrantRecords } from '#ops/write/grant-records.ts';
import { askRegistries, type SecretsContext } from '#ops/core/secret-values.ts';
import { workloadOfService } from '#plan/grants/grants.ts';
import { decidePull, keepsDeployerDigest, type PullFacts, type PullPolicy, tagToAsk } from '#plan/stacks/pulls.ts';
import { registryTagOf } from '#plan/databases/kept-image.ts';
import type { MessageEvent } from '#ops/core/stream.ts';

/** The input of `planPulls`. */
export interface PullInput {
  stack: string;
  manifests: readonly Manifest[];
  /** Compares manifests with the store. */
  plan: (manifests: readonly Manifest[]) => Promise<Change[]>;
  policyOf: (service: Service) => PullPolicy | undefined;
  /** Returns the digest that a service must run, whatever its tag names now. */
  digestOf?: (service: Service) => string | undefined;
  /** The next step if a registry does not respond. */
  otherwise: string | Advice;
}

/**
 * Asks the registries for the digests of the tags that are to be pulled, pins each service to its digest, and returns
 * the changes against the store. Writes nothing. If a registry does not respond, it warns, or throws `image_missing` if
 * the service was to be updated.
 */
export async function* planPulls(context: SecretsContext, input: PullInput): AsyncGenerator<MessageEvent, Change[]> {
  const { manifests, otherwise: fallbackAdvice, plan, stack } = input;
  const unpinnedChanges = await plan(manifests);
  const pullFacts = await readFacts(context, unpinnedChanges, input);
  const tagsToResolve = pullFacts.flatMap((facts) => {
    const image = input.digestOf?.(facts.desired) === undefined ? tagToAsk(facts) : undefined;
    return image === undefined ? [] : [{ service: facts.desired.name, image }];
  });
  const answers = await askRegistries(context, stack, tagsToResolve);
  for (const { desired } of pullFacts) {
    const digest = input.digestOf?.(desired);
    if (digest !== undefined) answers.set(desired.name, { digest });
  }
  const pulls = new Map(
    pullFacts.map((facts) => [facts.desired.name, { ...facts, ...decidePull(facts, answers.get(facts.desired.name)) }]),
  );
  for (const { desired, unchecked } of pulls.values()) {
    if (!unchecked) continue;
    const problem = `could not check whether ${desired.run?.image} has a new image: ${unchecked.problem}`;
    if (unchecked.isFatal)
      throw new PhotonError('image_missing', `${problem}; nothing was written`, {
        where: `service/${desired.name}`,
        next: advise`${unchecked.advice ?? 'Check the name of the image and its registry'}. ${fallbackAdvice}`,
      });
    yield { type: 'warning', message: `service/${desired.name}: ${problem}` };
  }
  const pullOf = ({ ids: [name = ''], kind }: Manifest) => (kind === 'service' ? pulls.get(name) : undefined);
  const withPin = (manifest: Manifest): Manifest => {
    const pull = pullOf(manifest);
    if (!pull?.service.run || pull.service === pull.desired) return manifest;
    const { restart, run } = pull.service;
    return { ...manifest, record: { ...(manifest.record as Service), run, ...(restart !== undefined && { restart }) } };
  };
  const markIfDeployerChoseImage = (manifest: Manifest): Manifest => {
    const pull = pullOf(manifest);
    if (!pull || manifest.isByDeployer || !keepsDeployerDigest(pull, answers.get(pull.desired.name))) return manifest;
    const advice = advise`A deployer may have chosen the image that it keeps. To update it: ${commandFor('pullStack', { stack, services: [pull.desired.name] })}`;
    return { ...manifest, isByDeployer: true, deployerInput: advice };
  };
  const pinned = manifests.map(withPin).map(markIfDeployerChoseImage);
  const changes = pinned.every((manifest, at) => manifest === manifests[at]) ? unpinnedChanges : await plan(pinned);
  for (const { manifest, notes } of changes) {
    const { note } = pullOf(manifest) ?? {};
    if (note !== undefined) notes.push(note);
  }
  return changes;
}

/**
 * Reads, for each changed service whose image has a registry's tag, the facts that decide whether the tag is resolved.
 */
async function readFacts(
  context: SecretsContext,
  changes: readonly Change[],
  { digestOf, policyOf }: PullInput,
): Promise<PullFacts[]> {
  const records = new GrantRecords(context, changes.map(grantSubject));
  const facts: PullFacts[] = [];
  for (const { base, isValid, manifest, record } of changes) {
    const desired = record as Service;
    if (manifest.kind !== 'service' || registryTagOf(desired) === undefined) continue;
    await context.giveWay?.();
    facts.push({
      stored: isValid ? (base as Service) : undefined,
      desired,
      revisions: await records.valid('revision', desired.name),
      grant: (await records.valid('grant', desired.name))[0],
      needsGrant: workloadOfService(desired, await records.reserved()).access.length > 0,
      policy: digestOf?.(desired) === undefined ? policyOf(desired) : 'always',
    });
  }
  return facts;
}
