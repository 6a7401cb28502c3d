// Recreates lost files and built images of a stack from the inputs of its current deployment, for the controller.
// Guarantees: sends only archives that have the hash in a service's record. Builds only the commit that is deployed,
// and replaces only the images that are lost.
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { withAgents } from '#ops/core/agents.ts';
import { follow } from '#ops/core/stream.ts';
import type { LostImages, MissingFiles } from '#plan/stacks/recreation.ts';
import { buildProject } from './build.ts';
import { readCommit } from './commit.ts';
import { sendMissedChange } from './changed-files.ts';
import { deployBundle } from './deploy.ts';
import { findDeployedArchive, openCommit } from './deployed-files.ts';
import { keptDirectories, type StackContext } from './directories.ts';
import { type Content, readContent, readVariables, recordOrEmpty } from './record.ts';

/**
 * Sends files to a node, from the kept content or else from the deployed commit. It tries all of them, and then throws
 * the first error: `not_found` if neither has them, and as `Repository` and `sendArchive`.
 */
export async function resendFiles(context: StackContext, missing: MissingFiles): Promise<void> {
  const { archives, changes, node, stack } = missing;
  const record = await recordOrEmpty(context, stack);
  const deployed = await readContent(context, record);

  async function send(volume: string, sha256: string): Promise<void> {
    const found = await findDeployedArchive(context, record, deployed, sha256);
    if (!found)
      throw new PhotonError(
        'not_found',
        `deployment ${deployed.deployment.number} has not kept the files of ${volume}`,
      );
    const archive = { volume, sha256, bytes: found.bytes };
    await withAgents(context, (agents) => agents.sendArchive(node, archive, found.read, context.signal));
  }

  const errors: PhotonError[] = [];
  for (const [volume, sha256] of archives)
    await send(volume, sha256).catch((thrown: unknown) => errors.push(asPhotonError(thrown)));
  for (const [volume, change] of changes)
    await sendMissedChange(context, record, { node, volume, ...change }).catch((thrown: unknown) =>
      errors.push(asPhotonError(thrown)),
    );
  if (errors[0]) throw errors[0];
}

/** New images for a deployment. */
export interface RebuiltImages {
  stack: string;
  basedOn: number;
  content: Content;
  /** The id of each, by its name. */
  images: Map<string, string>;
}

/**
 * Builds the deployed commit, and returns the images that replace the `lost` ones; undefined if they have the same ids.
 * Throws `conflict` if the current deployment has none of the lost images, `unsupported` if it has no commit, and as
 * `readProject` and `buildProject`.
 */
export async function rebuildImages(
  context: StackContext,
  stack: string,
  lost: LostImages,
): Promise<RebuiltImages | undefined> {
  const record = await recordOrEmpty(context, stack);
  const { content, deployment } = await readContent(context, record);
  const deployed = new Map(Object.entries(content.bundle.built ?? {}));
  const names = [...lost.keys()].filter((name) => deployed.get(name) === lost.get(name));
  if (names.length === 0) throw new PhotonError('conflict', `deployment ${deployment.number} has other images`);

  const source = await openCommit(context, record, deployment);
  if (!source) throw new PhotonError('unsupported', `deployment ${deployment.number} has the files of no commit`);
  const { commit, git, remote, repository } = source;
  const variables = await readVariables(context, record);
  const project = await readCommit(repository, git, commit, variables);
  // One image may be the base of another, so the builder builds all.
  const { built = {} } = (await buildProject(context, { stack, source: remote, project, variables })).bundle;

  const rebuilt = Object.entries(built).filter(([name]) => names.includes(name));
  if (rebuilt.length < names.length) throw new PhotonError('invalid_argument', 'the commit builds other images now');
  const images = new Map(rebuilt.filter(([name, id]) => lost.get(name) !== id));
  return images.size === 0 ? undefined : { stack, basedOn: deployment.number, content, images };
}

/** Deploys the kept content with the new images. Throws as `deployBundle`. */
export async function deployRebuilt(
  context: StackContext,
  { basedOn, content, images, stack }: RebuiltImages,
): Promise<void> {
  const bundle = { ...content.bundle, built: { ...content.bundle.built, ...Object.fromEntries(images) } };
  // With this origin, unlike that of a commit, deployments from git stay paused if they are.
  const origin = { type: 'pull', subject: 'rebuild of lost images' } as const;
  const deployment = deployBundle(
    { ...context, directories: keptDirectories(content.directories) },
    { stack, bundle, basedOn, origin, keepImages: true },
    { type: 'edit', seen: {}, changed: [] },
  );
  await follow(deployment, () => undefined);
}
