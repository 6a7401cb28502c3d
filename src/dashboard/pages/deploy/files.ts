// The files of a deployment, and the bundle that they become.
import { commandName } from '#model/core/advice.ts';
import type { InputOf } from '#dashboard/api/types.ts';

/** The first one of a list is the compose file. `path` starts at its directory. */
export interface ComposeFile {
  path: string;
  text: string;
}

type Bundle = InputOf<'deployStack'>['bundle'];

const directory = '/uploaded';
const maxBytes = 262_144;

const isOverride = (path: string): boolean => /\.override\.ya?ml$/.test(path);

/** Packs the files into a bundle. The first file and all `*.override.yaml` count as its compose files. */
export function bundleOf(files: readonly ComposeFile[]): Bundle {
  const found: Record<string, Bundle['files'][string]> = {};
  for (const { path, text } of files) {
    const parts = `${directory}/${path}`.split('/').filter((part) => part !== '' && part !== '.');
    // Otherwise the mount of such a directory would become an empty volume, without a refusal.
    for (let length = 1; length < parts.length; length++)
      found[`/${parts.slice(0, length).join('/')}`] = { kind: 'directory' };
    found[`/${parts.join('/')}`] = { kind: 'file', text };
  }
  const names = files.flatMap(({ path }, at) => (at === 0 || isOverride(path) ? [path] : []));
  return { names, directory, env_files: [], profiles: [], variables: {}, files: found };
}

/** Checks whether a text has records, as YAML or JSON. */
export const isManifest = (text: string): boolean =>
  /^kind: |^[ \t]*(?:\{[ \t]*)?"kind":/m.test(text) && !/^services:/m.test(text);

/**
 * Returns the files with `added`, which replaces a file of the same path. The first file is the compose file: it is
 * replaced by one with a usual compose name, and, while it is empty, by any YAML or JSON file but an override.
 */
export function withFile(files: readonly ComposeFile[], added: ComposeFile): ComposeFile[] {
  const isFirstYaml = files[0]?.text === '' && /\.(ya?ml|json)$/.test(added.path) && !isOverride(added.path);
  const isCompose = isFirstYaml || /^(docker-)?compose\.ya?ml$/.test(added.path);
  const at = isCompose ? 0 : files.findIndex(({ path }) => path === added.path);
  return at < 0 ? [...files, added] : files.with(at, added);
}

export async function readFile(file: File): Promise<ComposeFile> {
  try {
    if (file.size > maxBytes) throw new RangeError();
    return { path: file.name, text: new TextDecoder('utf-8', { fatal: true }).decode(await file.arrayBuffer()) };
  } catch (cause) {
    const advice = `To send directories and other files, use ${commandName('deployFiles').text}`;
    throw new Error(`could not add ${file.name}: it is not a text of at most 256 KiB. ${advice}`, { cause });
  }
}
