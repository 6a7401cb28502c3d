// Reads a template in the format of Dokploy: `docker-compose.yml`, and a `template.toml` with variables, domains and
// mounted files.
// Guarantees: any texts may be passed. The paths of mounted files stay below one directory.
// oxlint-disable-next-line no-restricted-imports -- it parses a template, and renders no configuration
import { parse, TomlError } from 'smol-toml';
import { PhotonError } from '#model/core/errors.ts';
import { isObject } from '#model/core/json.ts';
import { normalizePath } from '#model/core/path.ts';

/** The two files of a template. */
export interface TemplateTexts {
  compose: string;
  toml: string;
}

/** A port that the template publishes on a host name. */
export interface Domain {
  service: string;
  port: number;
  host: string;
  path: string;
  isStripped: boolean;
}

/** The content of `template.toml`. All texts may refer to variables and helpers, as `${name}`. */
export interface Template {
  variables: ReadonlyMap<string, string>;
  domains: Domain[];
  /** The content of `.env`. */
  env: ReadonlyMap<string, string>;
  /** By the path below the directory of mounted files, which begins with a slash. */
  mounts: ReadonlyMap<string, string>;
}

/** The place of a template in a bundle. */
export const root = '/template';
/** Templates mount their files as `../files/NAME`. */
export const directory = `${root}/code`;
export const filesDirectory = `${root}/files`;

const maxEntries = { variables: 1000, 'environment variables': 1000, mounts: 1000, domains: 32 };
/** A file is in the archive of each mounted directory above it. */
const deepestMount = 8;

/** Returns the error for a template that can't be installed. */
export function invalidTemplate(why: string): PhotonError {
  return new PhotonError('invalid_argument', `could not use the template: ${why.replaceAll(/\p{Cc}/gu, ' ')}`, {
    next: 'Report it to the owner of the catalog',
  });
}

const tableOf = (value: unknown): Record<string, unknown> => (isObject(value) ? value : {});
const textOf = (value: unknown): string =>
  ['string', 'number', 'boolean'].includes(typeof value) ? String(value) : '';

function limited<T>(entries: T[], what: keyof typeof maxEntries): T[] {
  if (entries.length > maxEntries[what]) throw invalidTemplate(`it has more than ${maxEntries[what]} ${what}`);
  return entries;
}

const tablesOf = (value: unknown, what: 'domains' | 'mounts') =>
  limited(Array.isArray(value) ? value : [], what).map(tableOf);

/** Parses `template.toml`, and skips the keys that the format does not have. Throws `invalid_argument`. */
export function parseTemplate(toml: string): Template {
  let document: Record<string, unknown>;
  try {
    // Some templates declare an empty list, and then add to it.
    document = parse(toml.replace(/^mounts = \[\]$/m, ''));
  } catch (thrown) {
    throw invalidTemplate(`template.toml is invalid${thrown instanceof TomlError ? ` at line ${thrown.line}` : ''}`);
  }
  const { domains, env, mounts } = tableOf(document['config']);
  const variables = limited(Object.entries(tableOf(document['variables'])), 'variables');
  return {
    variables: new Map(variables.map(([name, value]) => [name, textOf(value)])),
    domains: tablesOf(domains, 'domains').flatMap(domainOf),
    env: new Map(limited((Array.isArray(env) ? env : [env]).flatMap(linesOf), 'environment variables')),
    mounts: new Map(tablesOf(mounts, 'mounts').flatMap(mountOf)),
  };
}

/** Converts a domain of a template. Returns none if it names no service, and throws for an invalid port. */
function domainOf({ host, path, port, serviceName, stripPath }: Record<string, unknown>): Domain[] {
  const service = textOf(serviceName);
  const number = Number(textOf(port));
  if (service === '') return [];
  if (!Number.isInteger(number) || number < 1 || number > 65_535)
    throw invalidTemplate('a domain has no port from 1 to 65535');
  return [
    {
      service,
      port: number,
      host: textOf(host) || '${domain}',
      path: normalizePath(textOf(path)),
      isStripped: stripPath === true,
    },
  ];
}

/**
 * Converts `NAME=VALUE`, or a table of names. A value is written as in an env file, so it may have quotes or a comment.
 */
function linesOf(entry: unknown): [string, string][] {
  const lines =
    typeof entry === 'string'
      ? [entry]
      : Object.entries(tableOf(entry)).map(([name, value]) => `${name}=${textOf(value)}`);
  return lines.flatMap((line) => {
    const [, name, rawValue] = /^([A-Za-z_][\w.-]*) *=([^]*)$/.exec(line.trim()) ?? [];
    if (name === undefined || rawValue === undefined) return [];
    const [, , quoted] = /^(['"])([^]*)\1$/.exec(rawValue.trim()) ?? [];
    return [[name, quoted ?? (rawValue.includes('\n') ? rawValue : (rawValue.split(' #')[0] ?? '').trim())]];
  });
}

function mountOf({ content, filePath }: Record<string, unknown>): [string, string][] {
  // The others describe volumes, which the compose file has too, or name a directory.
  if (typeof filePath !== 'string' || typeof content !== 'string' || /(^|\/)$/.test(filePath)) return [];
  const path = normalizePath(filePath);
  if (!/^(\/[\w.@+ -]{1,100})+$/.test(path) || path.split('/').length > deepestMount + 1)
    throw invalidTemplate(`${JSON.stringify(filePath.slice(0, 100))} is no path for a mounted file`);
  return [[path, content]];
}
