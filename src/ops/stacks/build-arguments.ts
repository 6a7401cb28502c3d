// Keeps a deployment from succeeding with an image that was built with other `build.args`.
// Guarantees: the kept content of a deployment has the build arguments of its images, unless it is a rollback or has
// `keepImages`. So that content is the only record of them. No message has the value of an argument.
import type { ImageBuild } from '#compose/build.ts';
import { type Advice, advise, commandFor, messageFields } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Stack } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { listed } from '#model/core/phrases.ts';
import { isBuildVariable } from '#model/stacks/app-files.ts';
import { defaultIn } from '#model/stacks/defaults.ts';
import type { SecretsContext } from '#ops/core/secret-values.ts';
import type { MessageEvent } from '#ops/core/stream.ts';
import { parse } from '#ops/write/parsers.ts';
import { imagesWithOtherArguments } from '#plan/stacks/build-arguments.ts';
import { builtImagesOf } from '#plan/stacks/built-images.ts';
import type { StackFacts } from '#plan/stacks/deployment-request.ts';
import type { DryRun } from './events.ts';
import { changeStackRecord, type Content, findContent, readVariables } from './record.ts';
import type { StackRequest } from './stored-input.ts';
import { planVariables, putVariables } from './variables.ts';

async function buildsOf(
  context: SecretsContext,
  stack: string,
  { bundle, variables }: Pick<Content, 'bundle' | 'variables'>,
): Promise<ImageBuild[]> {
  return (await parse(context, 'compose', bundle, { stack, clusterVariables: variables })).builds;
}

function commandToBuild({ source, stack }: Stack): Advice {
  const fromFiles = commandFor('deployFiles', { stack, build: true });
  if (!source?.git) return advise`${fromFiles}, on the machine with the source files`;
  const fromGit = commandFor('resumeStack', { stack });
  return source.git.paused ? advise`${fromGit}, or from your own files: ${fromFiles}` : fromGit;
}

/** Throws `build_needed` if a deployment would keep an image whose build arguments have changed. */
export async function refuseOutdatedBuilds(
  context: SecretsContext,
  { basis: { type }, bundle, keepImages, stack }: StackRequest,
  { services, state: { record }, variables }: StackFacts,
): Promise<void> {
  // Only edits and the user's own files are checked: a commit is always built, and a rollback restores old images.
  if (type !== 'edit' && (type !== 'own' || keepImages === true)) return;
  const builtNow = type === 'own' ? Object.keys(bundle.built ?? {}) : [];
  const reusedImages = [...builtImagesOf(services).keys()].filter((image) => !builtNow.includes(image));
  if (reusedImages.length === 0) return;

  const lastContent = await findContent(context, record);
  if (!lastContent) return;
  (await import('#compose/bundle.ts')).checkBundle(bundle);
  const before = await buildsOf(context, stack, lastContent);
  const after = await buildsOf(context, stack, { bundle, variables: variables.values });

  const outdated = imagesWithOtherArguments(before, after).filter((image) => reusedImages.includes(image));
  if (outdated.length === 0) return;
  const isEditOfFiles = type === 'edit' && !sameJson(bundle.files, lastContent.bundle.files);
  const editHint = isEditOfFiles
    ? `Make this change in ${record.source?.git ? 'the repository' : 'your own files'}. `
    : '';
  throw new PhotonError(
    'build_needed',
    `the build arguments of ${listed(outdated)} have changed; nothing was written`,
    {
      where: `stack ${stack}`,
      next: advise`${editHint}To build and deploy: ${commandToBuild(record)}`,
    },
  );
}

/**
 * Stores variables that change build arguments, without a deployment of the previous images. A stack that follows a
 * repository gets a request, for which the controller builds and deploys it. Returns false, and writes nothing, if no
 * build argument changes. `content`: of the current deployment.
 */
export async function* setBuildVariables(
  context: SecretsContext,
  stackRecord: Stack,
  content: Content,
  { dryRun, setVariables }: { setVariables: Record<string, string | null> } & DryRun,
): AsyncGenerator<MessageEvent, boolean> {
  if (Object.keys(content.bundle.built ?? {}).length === 0) return false;
  const planned = await planVariables(context, stackRecord, setVariables, true);
  const isFollowing = stackRecord.source?.git !== undefined && !stackRecord.source.git.paused;
  const outdated = await findOutdated(context, stackRecord, content, planned.values, isFollowing);
  if (outdated.length === 0) return false;

  const images = listed(outdated);
  if (dryRun) {
    const consequence = isFollowing
      ? 'The cluster would build the latest commit'
      : advise`It needs: ${commandToBuild(stackRecord)}`;
    yield { type: 'warning', ...messageFields(advise`This changes the build arguments of ${images}. ${consequence}`) };
    return true;
  }

  const variables = await putVariables(context, stackRecord, planned);
  const buildRequestId = context.random.hex(8);
  await changeStackRecord(context, stackRecord.stack, (record) => {
    if (!sameJson([record.variables, record.source], [stackRecord.variables, stackRecord.source]))
      throw new PhotonError('conflict', 'its variables or its source were changed meanwhile; nothing was written', {
        where: `stack ${stackRecord.stack}`,
        next: 'Run the command again',
      });
    const git = record.source?.git;
    return git && isFollowing
      ? { ...record, variables, source: { git: { ...git, request: buildRequestId } } }
      : { ...record, variables };
  });
  yield isFollowing
    ? {
        type: 'note',
        message: `The build arguments of ${images} change, so the cluster builds the latest commit again`,
      }
    : {
        type: 'warning',
        ...messageFields(
          advise`The change is stored, but not deployed: ${images} must be built with it. Run: ${commandToBuild(stackRecord)}`,
        ),
      };
  return true;
}

/** Returns the images whose build arguments would change with these variables. */
async function findOutdated(
  context: SecretsContext,
  stackRecord: Stack,
  content: Content,
  variables: Record<string, string>,
  isFollowing: boolean,
): Promise<string[]> {
  const { bundle } = content;
  // A generated compose file names only the variables that existed then.
  const isNewArgument = (name: string): boolean =>
    isBuildVariable(defaultIn(name) ?? name) && !Object.hasOwn(content.variables, name);
  if (bundle.is_generated && Object.keys(variables).some(isNewArgument)) return Object.keys(bundle.built ?? {});

  const after = await buildsOf(context, stackRecord.stack, { bundle, variables });
  const outdated = imagesWithOtherArguments(await buildsOf(context, stackRecord.stack, content), after);
  if (outdated.length > 0 || !isFollowing) return outdated;

  // A build with the stored variables may be under way, so compare with those too. If they are unreadable, skip that:
  // the user must still be able to remove them.
  const current = await readVariables(context, stackRecord).catch(() => variables);
  return imagesWithOtherArguments(await buildsOf(context, stackRecord.stack, { bundle, variables: current }), after);
}
