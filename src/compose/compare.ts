// Compares the files, variables, domains and databases of two deployments.
// Guarantees: shows the text only of compose files, and of files that records have as plain text, without their
// passwords. Of others, it names what has changed.
import { createTwoFilesPatch, FILE_HEADERS_ONLY } from 'diff';
import type { Stack } from '#model/core/generated.ts';
import { relativePath } from '#model/core/path.ts';
import { withoutCredentials } from '#model/secrets/passwords.ts';
import { defaultIn } from '#model/stacks/defaults.ts';
import { convertPacked } from './bundle.ts';
import type { DeployedBundle } from './export.ts';
import { parseEnvFile } from './file/env-file.ts';

/** One difference. */
export interface FileChange {
  /** A path from the directory of the first compose file, or a text such as `variable TAG`. */
  name: string;
  action: 'added' | 'removed' | 'changed';
  /** A unified diff. */
  patch?: string;
}

/** `directories`: the hashes of mounted directories by path, if they are known. */
type Side = DeployedBundle & { directories?: Record<string, string>; overrides?: Stack['overrides'] };

interface Item {
  value: string;
  isShown?: boolean;
}

/** Changed lines; more would take minutes. */
const maxEditLength = 5000;

/** Lists what was added, changed or removed between two bundles, with a patch if the content may be shown. */
export function compareBundles(stack: string, before: Side | undefined, after: Side): FileChange[] {
  const isDeployed = after.directories !== undefined;
  const itemsBefore = before ? itemsOf(stack, before, isDeployed) : new Map<string, Item>();
  const itemsAfter = itemsOf(stack, after, isDeployed);
  return [...new Set([...itemsBefore.keys(), ...itemsAfter.keys()])].sort().flatMap((name): FileChange[] => {
    const previous = itemsBefore.get(name);
    const next = itemsAfter.get(name);
    if (previous?.value === next?.value) return [];
    const options = { context: 3, maxEditLength, headerOptions: FILE_HEADERS_ONLY };
    const patch =
      [previous, next].every((item) => !item || item.isShown) &&
      createTwoFilesPatch(name, name, previous?.value ?? '', next?.value ?? '', undefined, undefined, options);
    return [
      {
        name,
        action: !previous ? 'added' : next ? 'changed' : 'removed',
        ...(patch && { patch: withoutCredentials(patch) }),
      },
    ];
  });
}

const ignore = (): void => undefined;

/**
 * Returns what is compared of one deployment, by display name: files, variables, domains, databases and profiles. With
 * `isDeployed`, also mounted directories and built images. Only items with `isShown` may appear in a patch.
 */
function itemsOf(
  stack: string,
  { bundle, directories = {}, overrides = {}, variables }: Side,
  isDeployed: boolean,
): Map<string, Item> {
  const built = Object.entries(bundle.built ?? {});
  const input = { stack, built: new Set(built.map(([name]) => name)), clusterVariables: variables };
  const { project, secrets, services, sources, usedVariables } = convertPacked(bundle, input);
  const publicContents = new Set(services.flatMap(({ run }) => run?.files?.map(({ content }) => content) ?? []));
  const nameOf = (path: string): string => relativePath(project.directory, path);
  const items = new Map<string, Item>();
  for (const [path, { base64, text }] of Object.entries(bundle.files)) {
    const isEnvFile = /(^|\.)env(\.|$)/.test(path.split('/').at(-1) ?? '');
    const isShown =
      text !== undefined &&
      (sources.includes(path) ||
        (publicContents.has(text) && !isEnvFile && !secrets.some((secret) => secret.path === path)));
    const value = isShown ? text : (base64 ?? text);
    if (value !== undefined) items.set(nameOf(path), { value, isShown });
    // Only names that a shell accepts: the lines of a key without quotes would look like others.
    const context = { variables: { get: (name: string) => `\${${name}}` }, refuse: ignore, missing: ignore };
    for (const [name, value] of isEnvFile && !isShown ? parseEnvFile(text ?? '', context) : [])
      if (/^[A-Z_][A-Z\d_]*$/.test(name)) items.set(`${nameOf(path)}: variable ${name}`, { value });
  }
  for (const [name, value] of Object.entries(bundle.variables)) items.set(`variable ${name} of the shell`, { value });
  for (const name of usedVariables) {
    const inherited = defaultIn(name);
    const title = inherited === undefined ? `variable ${name}` : `default ${inherited}`;
    items.set(`${title} of the cluster`, { value: variables[name] ?? '' });
  }
  for (const [service, { databases = [], routes = [] }] of Object.entries(overrides)) {
    for (const { host, port } of routes) items.set(`domain ${host} of ${service}`, { value: String(port) });
    for (const { env, name, server } of databases)
      items.set(`database on ${server} in ${env} of ${service}`, { value: name ?? '' });
  }
  for (const name of bundle.profiles) items.set(`profile ${name}`, { value: '' });
  for (const [path, value] of isDeployed ? Object.entries(directories) : [])
    items.set(`mount ${nameOf(path)}`, { value });
  for (const [name, value] of isDeployed ? built : []) items.set(`built image ${name}`, { value });
  return items;
}
