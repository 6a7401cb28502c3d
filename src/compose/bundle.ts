// Packs compose files and everything that they use into plain data, and converts this data without a disk.
// Guarantees: a bundle has only the files, contents and variables that the conversion reads. Files with variables, such
// as .env, are included whole.
import { PhotonError } from '#model/core/errors.ts';
import { isObject } from '#model/core/json.ts';
import { normalizePath } from '#model/core/path.ts';
import { unlessThrown } from '#model/core/unless-thrown.ts';
import { maxSecretBytes } from '#model/secrets/secrets.ts';
import { isolationFile, routesFile, templatePlace } from '#model/stacks/added-files.ts';
import { composeFileNames } from '#model/stacks/app-files.ts';
import { isImageId } from '#plan/images/reference.ts';
import type { ImageBuild } from './build.ts';
import type { Finding } from './file/findings.ts';
import { type ComposeInput, type Conversion, convertCompose } from './convert.ts';
import type { Variables } from './file/interpolate.ts';
import type { FoundFile } from './file/load.ts';

/** As much as a record can have in one file, in bytes. */
export const maxFileBytes = 262_144;

/** Compose files with the files and variables that they use. */
export interface ComposeBundle {
  /** The compose files; later ones override earlier ones. */
  names: readonly string[];
  /** The absolute path at which `names` and `env_files` start. */
  directory: string;
  /** The meaning of `~`; absent if no path starts with it. */
  home?: string;
  /** Default: `.env` beside the first compose file, if it exists. */
  env_files: readonly string[];
  profiles: readonly string[];
  /** They have precedence over env files. */
  variables: Record<string, string>;
  /** By absolute path. A path without an entry does not exist. */
  files: Record<string, FoundFile>;
  /** Of the machine with the files. If it is a node, relative paths can stay where they are. */
  machine_id?: string;
  /** The paths that images declare as volumes. An image without an entry could not be read. */
  image_volumes?: Record<string, string[]>;
  /** Ids of the images that were just built for the files, by name. `deployStack` sends them to the nodes. */
  built?: Record<string, string>;
  /** Small mounted directories, by absolute path: tar archives in base64, as `LocalDirectories` reads them. */
  archives?: Record<string, string>;
  /**
   * Of an app: the texts as its template gave them, by absolute path. An update finds the user's changes by them. Its
   * mounts are packed from `files`.
   */
  template_files?: Record<string, string>;
  /** The app has no compose file of its own, so the first of `names` was generated. */
  is_generated?: boolean;
}

/** The machine that has the compose files. */
export interface ComposeMachine {
  home: string;
  variables: Variables;
  /** Undefined if nothing has this absolute path. */
  read: (path: string) => FoundFile | undefined;
}

/**
 * Returns a file's content as `text` if it is UTF-8 and small enough, and as `base64` unless `text` has all its bytes.
 */
export function contentOf(bytes: Buffer): Pick<FoundFile, 'base64' | 'text'> {
  // The decoder drops a byte order mark.
  const text =
    bytes.length <= maxFileBytes
      ? unlessThrown(() => new TextDecoder('utf8', { fatal: true }).decode(bytes))
      : undefined;
  const isExact = text !== undefined && Buffer.byteLength(text) === bytes.length;
  return { ...(text !== undefined && { text }), ...(!isExact && { base64: bytes.toString('base64') }) };
}

/** Returns the compose files that Docker Compose finds in a directory; undefined if there is none. */
export function usualFiles(exists: (name: string) => boolean): string[] | undefined {
  const name = composeFileNames.find(exists);
  if (name === undefined) return undefined;
  const overrides = ['yaml', 'yml'].map((ending) => name.replace(/ya?ml$/, `override.${ending}`));
  return [name, ...overrides.filter(exists).slice(0, 1)];
}

/** Returns the absolute form of a path, without `.` and `..`. */
function resolvePath(directory: string, path: string, home: () => string): string {
  const whole = /^~(\/|$)/.test(path) ? home() + path.slice(1) : path.startsWith('/') ? path : `${directory}/${path}`;
  return normalizePath(whole);
}

/**
 * Converts the compose files once, and returns a bundle of the files and variables that this read from `machine`,
 * without the `clusterVariables`. Also returns the `images` of the services, their `builds` (none if a key is refused),
 * and in `taken` a description of each file, variable and build input that a deployment takes from the machine.
 */
export function packBundle(
  request: Pick<ComposeBundle, 'names' | 'directory' | 'env_files' | 'profiles'>,
  machine: ComposeMachine,
  stack: string | undefined,
  clusterVariables: Readonly<Record<string, string>> = {},
): { bundle: ComposeBundle; images: string[]; builds: ImageBuild[]; taken: string[] } {
  const bundle: ComposeBundle = { ...request, variables: {}, files: {} };
  const variables = new Map<string, string>();
  const get = (name: string): string | undefined => {
    const value = machine.variables.get(name);
    if (value !== undefined) variables.set(name, value);
    return value;
  };
  const read = (path: string): FoundFile | undefined => {
    const found = machine.read(path);
    if (!found) return undefined;
    const { base64, text, ...facts } = found;
    const packed: FoundFile = (bundle.files[path] ??= facts);
    // The getters pack the content only when it is read: of a mount that stays on the node, only its existence matters.
    const watched = { ...facts };
    if (text !== undefined) Object.defineProperty(watched, 'text', { get: () => (packed.text = text) });
    if (base64 !== undefined) Object.defineProperty(watched, 'base64', { get: () => (packed.base64 = base64) });
    return watched;
  };
  const resolve = (directory: string, path: string): string =>
    resolvePath(directory, path, () => (bundle.home = machine.home));
  const conversion = convertCompose({
    ...composeInputOf(bundle),
    variables: { get },
    clusterVariables,
    files: { read, resolve },
    ...(stack !== undefined && { stack }),
  });
  bundle.variables = Object.fromEntries(variables);
  const { builds, relative } = conversion;
  const taken = [
    ...Object.entries(bundle.files).flatMap(([path, { base64, text }]) =>
      (base64 ?? text) === undefined ? [] : `the file ${path}`,
    ),
    ...relative.flatMap(({ kind, path }) =>
      kind === undefined ? [] : `the ${kind === 'file' ? kind : 'directory'} ${path}`,
    ),
    ...[...variables.keys()].map((name) => `the environment variable ${name}`),
    ...builds.flatMap(({ args }) =>
      args.flatMap((arg) => (/^--(build-arg|label|platform|tag|target)=/.test(arg) ? [] : `${arg} for a build`)),
    ),
  ];
  return {
    bundle,
    images: imagesOf(conversion),
    builds: hasRefusedKey(conversion) ? [] : builds,
    taken: [...new Set(taken)],
  };
}

/** Returns the images of all services, each once. */
export function imagesOf({ services }: Conversion): string[] {
  return [...new Set(services.flatMap(({ run }) => run?.image ?? []))];
}

/** Checks whether the conversion refused a key, in which case it has no records. */
export function hasRefusedKey({ findings }: Conversion): boolean {
  return findings.some(({ effect }) => effect === 'refused');
}

/** Turns a bundle into the input of `convertCompose`, without the volumes of images. */
export function composeInputOf({
  directory,
  env_files: envFiles,
  files,
  home,
  names,
  profiles,
  variables,
}: ComposeBundle): ComposeInput {
  const homeOf = (): string => {
    if (home !== undefined) return home;
    throw new PhotonError('invalid_argument', 'a path starts with ~, but the bundle has no home');
  };
  return {
    names,
    from: directory,
    envFiles,
    profiles,
    variables: new Map(Object.entries(variables)),
    files: { read: (path) => files[path], resolve: (from, path) => resolvePath(from, path, homeOf) },
  };
}

/** Converts a bundle. Both arguments are plain data. */
export function convertPacked(
  bundle: ComposeBundle,
  more: Omit<ComposeInput, 'names' | 'from' | 'envFiles' | 'profiles' | 'variables' | 'files'>,
): Conversion {
  const conversion = convertCompose({ ...composeInputOf(bundle), ...more });
  return { ...conversion, findings: conversion.findings.map((finding) => inUsersTerms(finding, bundle)) };
}

/** Returns a finding without the name of its file, unless the user has written that line. */
function inUsersTerms(finding: Finding, bundle: ComposeBundle): Finding {
  const { directory, files, is_generated: isGenerated, names, template_files: templateFiles } = bundle;
  const { file, line } = finding;
  if (isGenerated && file === names[0]) return { ...finding, file: '' };

  const path = normalizePath(`${directory}/${file}`);
  const original = templateFiles?.[path];
  if (original === undefined) return file === routesFile ? { ...finding, file: '' } : finding;

  const text = files[path]?.text?.split('\n', line).at(-1) ?? '';
  if (!`\n${original}\n`.includes(`\n${text}\n`)) return finding;
  // The cluster generates all files of a template but its compose file.
  return { ...finding, file: [routesFile, isolationFile, '.env'].includes(file) ? '' : templatePlace };
}

const isText = (value: unknown): value is string => typeof value === 'string';
const isTexts = (value: unknown): boolean => Array.isArray(value) && value.every(isText);
const isPath = (value: unknown): boolean => isText(value) && value.startsWith('/');
const isMapOf = (isValid: (value: unknown) => boolean) => (value: unknown) =>
  isObject(value) && Object.values(value).every(isValid);

/** Checks whether a value is a valid file entry of a bundle, within the size limits. */
function isFile(value: unknown): boolean {
  const { base64 = '', kind, text = '' } = isObject(value) ? value : {};
  const isSmall =
    isText(text) &&
    text.length <= maxFileBytes &&
    isText(base64) &&
    Buffer.byteLength(base64, 'base64') <= maxSecretBytes;
  return (kind === 'file' || kind === 'directory' || kind === 'other') && isSmall;
}

const fields: Record<keyof ComposeBundle, [isValid: (value: unknown) => boolean, expected: string]> = {
  names: [(value) => isTexts(value) && (value as string[]).length > 0, 'the names of one or more compose files'],
  directory: [isPath, 'an absolute path'],
  home: [(value) => value === undefined || isText(value), 'a path'],
  env_files: [isTexts, 'a list of names'],
  profiles: [isTexts, 'a list of names'],
  variables: [isMapOf(isText), 'texts by name'],
  files: [
    isMapOf(isFile),
    '{kind, text, base64, mode, owner} by path, with at most 256 KiB of text and 500 KiB in base64',
  ],
  machine_id: [(value) => value === undefined || isText(value), 'a text'],
  built: [(value = {}) => isMapOf((id) => isText(id) && isImageId(id))(value), 'ids of images by name'],
  template_files: [(value = {}) => isMapOf(isText)(value), 'texts by path'],
  is_generated: [(value = false) => typeof value === 'boolean', 'true or false'],
  archives: [(value = {}) => isMapOf(isText)(value), 'archives in base64 by path'],
  image_volumes: [(value = {}) => isMapOf(isTexts)(value), 'a list of paths by image'],
};

/** Checks that a value has the shape of a bundle, and throws `invalid_argument` otherwise. */
export function checkBundle(bundle: unknown): void {
  for (const [field, [isValid, expected]] of Object.entries(fields))
    if (!isValid(isObject(bundle) ? bundle[field] : undefined))
      throw new PhotonError('invalid_argument', `$.${field} of the bundle is invalid`, { expected });
}
