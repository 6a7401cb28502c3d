// Reads all configuration files: TOML, checked against a JSON Schema, with defaults filled in.
// Guarantees: the result fits the schema; an error names file, path, value and what is allowed for every problem, and
// suggests the nearest key for an unknown one; errors are PhotonError `invalid_config` (exit code 2).
import { readFile } from 'node:fs/promises';
import type { ErrorObject, ValidateFunction } from 'ajv';
import { parse, TomlError } from 'smol-toml';
import { PhotonError } from '#model/core/errors.ts';
import { nearest } from '#model/validation/did-you-mean.ts';

/**
 * JSON Schema of an object that lists all its keys. A `pattern` or `anyOf` needs a `title`, which errors show as the
 * expected value.
 */
export interface ConfigSchema {
  type: 'object';
  additionalProperties: false;
  properties: Record<string, object>;
  required?: readonly string[];
}

/** The validator that ajv generated from the schema; it also fills in defaults. */
export type ConfigValidator = ValidateFunction;

const text = { type: 'string', minLength: 1 } as const;
const label = {
  type: 'string',
  pattern: '^[a-z0-9]([a-z0-9-]*[a-z0-9])?$',
  maxLength: 63,
  title: 'lower-case letters, digits and inner dashes, such as credit-1',
} as const;

/**
 * Adds to a setting or a table its text in docs/reference/settings.md. The text is Markdown, with links from the top of
 * the repository.
 */
export function described<const S extends object>(schema: S, description: string) {
  return { ...schema, description };
}

/** Returns the schema of a table with exactly these keys. Without `required`, the table is empty by default. */
export function section<const P extends Record<string, object>>(properties: P, required?: readonly string[]) {
  return {
    type: 'object',
    additionalProperties: false,
    properties,
    ...(required ? { required } : { default: {} }),
  } as const;
}

/** The keys of `[cluster]` with the credentials for the store. */
export const credentialKeys = {
  ca_file: described(
    text,
    "CA certificate of a store that has [another CA](docs/guides/store.md). Default: the cluster's CA.",
  ),
  cert_file: described(text, "Client certificate for such a store. Default: the daemon's own certificate."),
  key_file: described(text, 'Private key of `cert_file`.'),
  username: described(text, 'User name, for a store with passwords.'),
  password_file: described(text, 'File with the password of `username`.'),
} as const;

/** `[cluster]`: how to reach the store. */
export const clusterSection = {
  type: 'object',
  description: 'Names the cluster, and says how to reach its store, which is the database of all records.',
  additionalProperties: false,
  required: ['cluster_id', 'endpoints'],
  properties: {
    cluster_id: described(label, 'Name of the cluster.'),
    environment: described(
      { enum: ['dev', 'stg', 'prod', 'test'] },
      "The environment that you expect. The cluster's own setting applies. If the two differ, the node reports a condition.",
    ),
    endpoints: {
      type: 'array',
      description: 'URLs of the store, either all `http` or all `https`.',
      minItems: 1,
      items: { type: 'string', pattern: '^https?://[^/]+:[0-9]{1,5}$', title: 'http://HOST:PORT or https://HOST:PORT' },
    },
    ...credentialKeys,
  },
} as const;

/** `[cluster]` of a configuration file: the cluster, the endpoints of its store, and the credentials for it. */
export interface ClusterSection {
  cluster_id: string;
  environment?: 'dev' | 'stg' | 'prod' | 'test';
  endpoints: string[];
  ca_file?: string;
  cert_file?: string;
  key_file?: string;
  username?: string;
  password_file?: string;
}

/** `[log]`. */
export const logSection = described(
  section({
    level: described({ enum: ['debug', 'info', 'warn', 'error'], default: 'info' }, 'The lowest level that is logged.'),
    format: described(
      { enum: ['json', 'pretty'], default: 'json' },
      'One JSON object on each line, or text for reading in a terminal.',
    ),
  }),
  "Configures the daemon's own log. It does not affect the logs of apps.",
);

/** `[log]` of a configuration file, with its defaults filled in. */
export interface LogSection {
  level: 'debug' | 'info' | 'warn' | 'error';
  format: 'json' | 'pretty';
}

export const listenAddress = {
  type: 'string',
  pattern: '^(\\[[0-9a-fA-F:.]+\\]|[^:\\[\\]]*):[0-9]{1,5}$',
  title: 'HOST:PORT, [IPV6]:PORT or :PORT',
} as const;

/** Returns the schema of `[health]`, with the address of /healthz, /readyz and /metrics. */
export function healthSection(listen: string) {
  const address = described(
    { ...listenAddress, default: listen },
    'Listen address. If the port is in use, the daemon logs a warning, works without these endpoints, and keeps trying.',
  );
  return described(
    section({ listen: address }),
    'The daemon serves the health checks `/healthz` and `/readyz`, and its [metrics](docs/reference/metrics.md) at `/metrics`.',
  );
}

/** `[health]` of a configuration file. `listen`: `host:port` of /healthz, /readyz and /metrics. */
export interface HealthSection {
  listen: string;
}

/** Reads and checks a file. The value fits the schema, so the caller may cast it. */
export async function readConfig(file: string, validate: ConfigValidator): Promise<unknown> {
  return parseConfig(await readText(file), file, validate);
}

/** Reads a file without checking it. The caller merges flags into it, then calls `checkConfig`. */
export async function readTable(file: string): Promise<Record<string, unknown>> {
  return parseToml(await readText(file), file);
}

/** Checks the text of a configuration; errors name `file`. */
export function parseConfig(content: string, file: string, validate: ConfigValidator): unknown {
  const value = parseToml(content, file);
  checkConfig(value, file, validate);
  return value;
}

async function readText(file: string): Promise<string> {
  try {
    return await readFile(file, 'utf8');
  } catch (thrown) {
    const cause = thrown as NodeJS.ErrnoException;
    throw new PhotonError('invalid_config', `could not read this file (${cause.code ?? cause.message})`, {
      where: file,
      expected: 'a readable TOML file',
      cause,
    });
  }
}

function parseToml(content: string, file: string): Record<string, unknown> {
  try {
    return parse(content);
  } catch (thrown) {
    if (!(thrown instanceof TomlError)) throw thrown;
    const [message] = thrown.message.split('\n');
    throw new PhotonError('invalid_config', message ?? 'invalid TOML', {
      where: `${file}:${thrown.line}:${thrown.column}`,
      next: 'Correct that line of the file',
      cause: thrown,
    });
  }
}

/** Validates a configuration, and fills in its defaults in place. Throws `invalid_config` with all problems. */
export function checkConfig(value: unknown, file: string, validate: ConfigValidator): void {
  if (validate(value)) return;
  const errors = validate.errors ?? [];
  // For an `anyOf`, its own error, with the expected value, explains more than those of each alternative.
  const anyOfPaths = errors.filter(({ keyword }) => keyword === 'anyOf').map(({ schemaPath }) => `${schemaPath}/`);
  const relevant = errors.filter(({ schemaPath }) => !anyOfPaths.some((path) => schemaPath.startsWith(path)));
  const problems = [...new Set(relevant.map(describe))];
  throw new PhotonError('invalid_config', problems.join('\n  '), { where: file });
}

/** Converts a JSON pointer to a path: `/cluster/endpoints/0` becomes `.cluster.endpoints[0]`. */
function pathOf(pointer: string): string {
  const segments = pointer.split('/').slice(1);
  return segments
    .map((segment) =>
      /^\d+$/.test(segment) ? `[${segment}]` : `.${segment.replaceAll('~1', '/').replaceAll('~0', '~')}`,
    )
    .join('');
}

/** Words an error of the validator for the operator, with the path of the key and what is allowed. */
function describe(error: ErrorObject): string {
  const path = `$${pathOf(error.instancePath)}`;
  const params = error.params as Record<string, unknown>;
  const parentSchema = (error.parentSchema ?? {}) as { properties?: object; title?: string };
  if (error.keyword === 'additionalProperties') {
    const key = String(params['additionalProperty']);
    const known = Object.keys(parentSchema.properties ?? {});
    const near = nearest(key, known);
    return `${path}.${key}: unknown key; ${near ? `did you mean ${near}?` : `allowed: ${known.join(', ')}`}`;
  }
  if (error.keyword === 'required') return `${path}.${String(params['missingProperty'])}: missing`;
  const found = JSON.stringify(error.data)?.slice(0, 80) ?? 'nothing';
  if (error.keyword === 'enum')
    return `${path}: found ${found}, allowed: ${(params['allowedValues'] as unknown[]).join(', ')}`;
  const { title } = parentSchema;
  if (title !== undefined && ['pattern', 'anyOf'].includes(error.keyword))
    return `${path}: found ${found}, expected ${title}`;
  return `${path}: found ${found}, ${error.message ?? error.keyword}`;
}
