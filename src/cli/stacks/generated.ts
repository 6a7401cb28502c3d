// stack deploy for an image, or for a directory without a compose file; and stack generate.
import { hostname } from 'node:os';
import { resolve } from 'node:path';
import { parseHostFlag } from '#compose/added-routes.ts';
import { composeTextOf, generatedService } from '#compose/generate/app.ts';
import { deployedComposeFile } from '#compose/generate/development.ts';
import { packApp } from '#compose/generate/pack.ts';
import { PhotonError } from '#model/core/errors.ts';
import { unlessThrown } from '#model/core/unless-thrown.ts';
import { composeFileNames, decidingFiles, djangoSettingsPathOf, settingFiles } from '#model/stacks/app-files.ts';
import { repositoryRoot } from '#model/stacks/git.ts';
import type { GeneratedInput } from '#ops/stacks/generated.ts';
import type { AppHost } from '#ops/stacks/generated-app.ts';
import type { Consent } from '#ops/write/grant-requests.ts';
import type { DataChoice } from '#plan/stacks/existing-data.ts';
import { type DeploymentFlags, timeoutOf } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { buildContexts, filterOf } from './build-context.ts';
import { readLocal } from './compose-bundle.ts';
import { deploy, preview } from './deployment.ts';

interface GeneratedFlags extends DeploymentFlags, DataChoice {
  image?: string | undefined;
  host?: string[] | false | undefined;
  envFile?: readonly string[] | undefined;
  backup: boolean;
  dryRun: boolean;
  keepImages: boolean;
  prune: boolean;
  rehearse?: boolean | undefined;
}

type Files = NonNullable<GeneratedInput['files']>;

/** Returns the files that say what this directory is, as the builder sees it. A large or binary one gets no content. */
function readAppFiles(): Files {
  const { sends } = filterOf(resolve('.'));
  const settingsPath = djangoSettingsPathOf(readLocal('manage.py')?.text ?? '');
  const names = decidingFiles.concat(settingsPath ?? []).filter((name) => settingFiles.includes(name) || sends(name));
  const found = names.flatMap((name) => {
    const { kind, text = '' } = readLocal(name) ?? {};
    return kind === 'file' ? [[name, { base64: Buffer.from(text).toString('base64') }] as const] : [];
  });
  return Object.fromEntries(found);
}

/** Returns the files of `--env-file` as one `.env`; nothing without any. Throws `invalid_argument` if one is missing. */
function readEnvFiles(names: readonly string[]): Files {
  const texts = names.map((name) => {
    const text = readLocal(name)?.text;
    if (text !== undefined) return text;
    throw new PhotonError('invalid_argument', `${name} is not a text file of up to 256 KiB that you may read`);
  });
  return texts.length === 0 ? {} : { '.env': { base64: Buffer.from(texts.join('\n')).toString('base64') } };
}

function appHostOf(flag: string): AppHost {
  const { service = generatedService, ...host } = parseHostFlag(flag);
  if (service === generatedService) return host;
  throw new PhotonError('invalid_argument', `--host ${flag} names no service of the stack`, {
    expected: `HOST, or HOST=${generatedService}:PORT`,
  });
}

/** Deploys the image of `--image`, or else this directory, and returns the exit code. */
export function deployWithoutCompose(context: Context, stack: string, flags: GeneratedFlags): Promise<number> {
  const { dataOn, dryRun, envFile = [], host, ignoreDataOn, image, keepImages, prune, rehearse } = flags;
  const directory = image === undefined ? resolve('.') : undefined;
  const files = { ...(directory !== undefined && readAppFiles()), ...readEnvFiles(envFile) };
  const origin = { type: 'files', machine: hostname(), ...(directory && { directory }) } as const;
  const hosts = host === false ? [] : host?.map(appHostOf);
  const input = {
    stack,
    origin,
    image,
    directory,
    files,
    hosts,
    prune,
    keepImages,
    noBackup: !flags.backup,
    dataOn,
    ignoreDataOn,
    rehearse,
  };
  if (dryRun) return preview(context, context.ops.diffGenerated(input));

  const hasDockerfile = 'Dockerfile' in files || 'dockerfile' in files;
  const directories = buildContexts(hasDockerfile ? [] : envFile);
  const run = (consent: Consent) => context.ops.deployGenerated({ ...input, ...consent }, { directories });
  return deploy(context, stack, run, { allowHostAccess: false, isOwn: true, timeoutMs: timeoutOf(flags) });
}

/**
 * Deploys this directory without its compose file, if that is for development, and returns the exit code. Returns
 * undefined if it is not, or if the stack has its services from a compose file already.
 */
export async function deployPastDevelopmentFile(
  context: Context,
  stack: string,
  flags: GeneratedFlags,
): Promise<number | undefined> {
  const files = unlessThrown(readAppFiles) ?? {};
  const hasComposeFile = composeFileNames.some((name) => name in files);
  if (!hasComposeFile || deployedComposeFile(files, { isGenerated: false }) !== undefined) return undefined;

  try {
    return await deployWithoutCompose(context, stack, { ...flags, prune: false });
  } catch (thrown) {
    if (thrown instanceof PhotonError && thrown.code === 'already_exists') return undefined;
    throw thrown;
  }
}

/** Returns the compose file that a deployment generates for this directory. Throws as `detectApp`. */
export function generateCompose(): string {
  const files = readAppFiles();
  return composeTextOf(packApp({ stack: undefined, directory: repositoryRoot, files, variables: {} }).app);
}
