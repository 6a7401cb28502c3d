// Deploys an image or a directory that has no compose file: generates one, lets a builder build, and continues as
// `deployStack`.
// Guarantees: the controller only reads a few texts of the directory. Its archive passes through.
import { archiveRoot } from '#api/agent-protocol.ts';
import type { ComposeBundle } from '#compose/bundle.ts';
import { type GeneratedApp, isWebApp } from '#compose/generate/app.ts';
import { imageReference } from '#model/apps/startable.ts';
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { DeploymentOrigin } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { decidingFiles, djangoSettingsPathOf, staysLocal } from '#model/stacks/app-files.ts';
import { repositoryRoot } from '#model/stacks/git.ts';
import { checkStackName } from '#model/stacks/rules.ts';
import { stream } from '#ops/core/stream.ts';
import type { Written } from '#ops/store/written.ts';
import { parse } from '#ops/write/parsers.ts';
import { currentNumber } from '#plan/stacks/deployments.ts';
import { type BuildOutput, buildProject, inspectImage, withBuildLog } from './build.ts';
import { deployBundle, diffBundle } from './deploy.ts';
import { type StackContext, withArchives } from './directories.ts';
import type { StackEvent, StackPreview } from './events.ts';
import { type AppHost, describeApp, overridesForApp, unbuiltImagesOf } from './generated-app.ts';
import { findContent, readVariables, recordOrEmpty } from './record.ts';
import { readStack } from './records.ts';
import type { DeployInput } from './stored-input.ts';

const maxDirectories = 10_000;

/** The input of `deployGenerated` and `diffGenerated`. It needs either `image` or `files`. */
export interface GeneratedInput
  extends Omit<DeployInput, 'basedOn' | 'bundle' | 'setVariables' | 'source' | 'takeOver'> {
  image?: string | undefined;
  /**
   * The files of the app, by relative path. With `directory` or `image`, only those that say what the app is, and
   * `.env`.
   */
  files?: Record<string, { base64: string }> | undefined;
  /** The path on the caller's machine that the builder gets. */
  directory?: string | undefined;
  /** They replace the app's domains. Default: those that it has; for a new web app, `STACK.BASE`. */
  hosts?: AppHost[] | undefined;
  /** They become variables of the cluster. */
  variables?: Record<string, string> | undefined;
  /** Confirms that the app replaces the services that the stack has from a compose file. */
  prune?: boolean;
}

/**
 * Deploys an image, or a directory with a Dockerfile, a static site, or a project in Node.js or Python. Yields the log
 * of the build, and returns as `deployStack`. Throws `invalid_argument` for any other directory, `already_exists`
 * if the stack has services from a compose file, `process_failed` if the build fails, `unsupported` without a builder,
 * and as `deployStack`.
 * @role deployer for stacks, changes, secret
 */
export async function* deployGenerated(
  context: StackContext,
  input: GeneratedInput,
): AsyncGenerator<StackEvent | BuildOutput, Written[]> {
  const { project, record, variables } = yield* readApp(context, input);
  const { stack } = input;

  let built: { bundle: ComposeBundle; app?: GeneratedApp | undefined } = project;
  const origin: DeploymentOrigin = { type: 'files', ...input.origin };
  if (project.builds.length > 0) {
    origin.started_at = timestamp(context.clock.now());
    const source = await uploadOf(context, input);
    built = yield* stream(context.signal, (emit: (event: BuildOutput) => void, signal) =>
      withBuildLog({ ...context, signal }, { stack, commit: source.sha256 }, emit, () =>
        buildProject(
          { ...context, signal },
          { stack, source, project: { ...project, commit: source.sha256 }, variables },
        ),
      ),
    );
  }

  const overrides = yield* overridesForApp(context, record, isWebApp(built.app ?? project.app), input.hosts);
  // Without `findImage`, the built image comes from the builder, and not from the caller's Docker.
  const { findImage: _findImage, ...clusterContext } = context as StackContext & { findImage?: unknown };
  const deployment = { ...deployInputOf(input, built.bundle), origin, basedOn: currentNumber(record) };
  return yield* deployBundle(clusterContext, deployment, { type: 'own', overrides });
}

/**
 * Returns what `deployGenerated` would change. Builds and writes nothing, and throws as `deployGenerated`.
 * @role deployer for stacks, secret
 */
export async function* diffGenerated(
  context: StackContext,
  input: GeneratedInput,
): AsyncGenerator<StackEvent, StackPreview> {
  const { project, record } = yield* readApp(context, input);
  const { app, builds, bundle } = project;
  const overrides = yield* overridesForApp(context, record, isWebApp(app), input.hosts);
  const deployment = deployInputOf(input, { ...bundle, built: unbuiltImagesOf(builds) });
  const preview = yield* diffBundle(context, deployment, { type: 'own', overrides, isUnbuilt: true });
  // No node has the image yet, so the next steps are unknown.
  return builds.length > 0 ? { ...preview, actions: [], blocked: [] } : preview;
}

function deployInputOf(input: GeneratedInput, bundle: ComposeBundle): DeployInput {
  const { directory: _directory, files: _files, hosts: _hosts, image: _image, variables = {}, ...options } = input;
  return { ...options, bundle, setVariables: variables };
}

/** Finds out what the app is, and generates its bundle. Returns that with the stack's record and its variables. */
async function* readApp(context: StackContext, input: GeneratedInput) {
  const { files, image, prune, stack } = input;
  checkStackName(stack);
  if (image === undefined ? files === undefined : !imageReference.test(image))
    throw new PhotonError('invalid_argument', `${JSON.stringify(image ?? '')} is not the name of an image`, {
      expected: 'a name such as nginx:1, or the files of an app',
    });
  const settingsPath = djangoSettingsPathOf(Buffer.from(files?.['manage.py']?.base64 ?? '', 'base64').toString());
  const names = decidingFiles.concat(settingsPath ?? []);
  const deciding = Object.fromEntries(Object.entries(files ?? {}).filter(([name]) => names.includes(name)));
  const composeFile = await parse(context, 'composeFile', deciding, { isGenerated: false });
  if (composeFile !== undefined)
    throw new PhotonError('invalid_argument', `the directory has ${composeFile}; nothing was written`, {
      next: advise`Deploy that file: ${commandFor('deployFiles', { stack, files: [composeFile] })}`,
    });

  const record = await recordOrEmpty(context, stack);
  const hasServices = (yield* readStack(context, stack)).services.length > 0;
  if (hasServices && prune !== true && !(await findContent(context, record))?.bundle.is_generated)
    throw new PhotonError(
      'already_exists',
      `the stack ${stack} has services from a compose file; nothing was written`,
      {
        next: 'Deploy that file, or choose another name. To replace its services with this app, add --prune',
      },
    );

  const variables = { ...(await readVariables(context, record)), ...input.variables };
  const settings = { stack, directory: repositoryRoot, variables, files: deciding };
  const inspected = image === undefined ? undefined : { image, ...(await inspectImage(context, stack, image)) };
  const project = await parse(context, 'app', { ...settings, image: inspected });
  yield* describeApp(project.app);
  return { project, record, variables };
}

/** Returns the archive for the builder: that of the caller's directory, or else one of the given files. */
async function uploadOf(context: StackContext, { directory, files = {} }: GeneratedInput) {
  const archives = directory === undefined ? { [repositoryRoot]: await archiveOf(files) } : {};
  const directories = withArchives(context.directories, { archives, files: {} });
  const path = directory ?? repositoryRoot;
  return { ...(await directories.measure(path)), read: () => directories.read(path) };
}

/** Packs files as a tar file in base64. A browser does not know modes, so a script with `#!` becomes executable. */
async function archiveOf(files: NonNullable<GeneratedInput['files']>): Promise<string> {
  const archive = (await import('tar-stream')).default.pack();
  const directories = new Set<string>();
  const mtime = new Date(0);
  for (const [path, { base64 }] of Object.entries(files).filter(([name]) => !staysLocal(name))) {
    const parts = [archiveRoot, ...path.split('/')];
    for (let length = 1; length < parts.length; length++) {
      const name = `${parts.slice(0, length).join('/')}/`;
      if (!directories.has(name)) archive.entry({ name, type: 'directory', mtime });
      if (directories.add(name).size > maxDirectories)
        throw new PhotonError('too_large', `the files are in more than ${maxDirectories} directories`);
    }
    const content = Buffer.from(base64, 'base64');
    const mode = content.toString('latin1', 0, 2) === '#!' ? 0o755 : 0o644;
    archive.entry({ name: `${archiveRoot}/${path}`, type: 'file', mode, mtime }, content);
  }
  archive.finalize();
  return Buffer.concat(await Array.fromAsync(archive as AsyncIterable<Buffer>)).toString('base64');
}
