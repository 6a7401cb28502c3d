// Recognizes values in the notation of Docker, compose or Kubernetes, and suggests the notation of this project.
// Guarantees: a suggested value is valid for its field.

const units: Readonly<Record<string, number>> = { '': 1, k: 1024, m: 1024 ** 2, g: 1024 ** 3, t: 1024 ** 4 };
const seconds: Readonly<Record<string, number>> = { ms: 0.001, s: 1, m: 60, h: 3600, d: 86_400 };

/** Names of service fields in other tools, with the path of the same field here. */
export const fieldsByForeignName: Readonly<Record<string, string>> = {
  configs: 'run.files',
  cpu: 'resources.cpu_millicores',
  cpus: 'resources.cpu_millicores',
  depends_on: 'after',
  entrypoint: 'run.command',
  enable_ipv6: 'run.ipv6',
  environment: 'run.env',
  healthcheck: 'health',
  mem_limit: 'resources.memory_bytes',
  memory: 'resources.memory_bytes',
  read_only: 'run.sandbox.read_only_root',
  shm_size: 'run.shm_bytes',
};

/** Longer values get no suggestion. */
const maxSuggestedLength = 200;

type Rewrite = (text: string) => unknown;

/** Rewrite rules by the end of the field's path. */
const rewritesByPath: readonly [RegExp, Rewrite][] = [
  [/_bytes$/, (text) => scaled(/^(\d+(?:\.\d+)?) ?(?:([kmgt])i?)?b?$/i.exec(text), units)],
  [
    /_millicores$/,
    (text) =>
      text.endsWith('m') ? scaled(/^(\d+)m$/.exec(text), units) : scaled(/^(\d+(?:\.\d+)?)$/.exec(text), { '': 1000 }),
  ],
  [/_s$/, (text) => scaled(/^(\d+(?:\.\d+)?)(ms|s|m|h|d)$/.exec(text), seconds)],
  [/\.health\.command$/, (text) => ['/bin/sh', '-c', text]],
  [/\.(command|args)$/, (text) => (/["'\\$]/.test(text) ? undefined : text.trim().split(/\s+/))],
  [/\.volumes\[\d+\]$/, volume],
];

/** Multiplies the number in group 1 of a match by the factor of the unit in group 2; undefined without a match. */
function scaled(found: RegExpExecArray | null, factors: Readonly<Record<string, number>>): number | undefined {
  const factor = factors[(found?.[2] ?? '').toLowerCase()];
  return found && factor !== undefined ? Math.round(Number(found[1]) * factor) : undefined;
}

/** Converts Docker's `SOURCE:TARGET[:ro]` to a mount; undefined for any other text. */
function volume(text: string): unknown {
  const [source, target, mode] = text.split(':');
  if (!source || !target?.startsWith('/')) return undefined;
  return { source, target, ...(mode?.split(',').includes('ro') && { read_only: true }) };
}

/**
 * Returns a suggestion such as `; write 30` for a value of the wrong type, or '' if there is none. `protocol` is the
 * service's.
 */
export function suggestion(path: string, found: unknown, expected: string, protocol: string): string {
  if (typeof found === 'string' && found.length > maxSuggestedLength) return '';
  if (/^\$\.ports(\.\w+)?$/.test(path)) return portHint(found, expected, protocol);
  if (expected === 'string' && (typeof found === 'number' || typeof found === 'boolean'))
    return writeHint(String(found));
  if (expected === 'object' && Array.isArray(found)) return objectHint(found);
  if (typeof found !== 'string') return '';
  const rewritten = rewritesByPath.find(([pattern]) => pattern.test(path))?.[1](found);
  if (rewritten !== undefined) return writeHint(rewritten);
  return /^\d+$/.test(found) && (expected === 'integer' || expected === 'number') ? writeHint(Number(found)) : '';
}

function writeHint(value: unknown): string {
  return `; write ${JSON.stringify(value)}`;
}

/** Suggests an object for a list of `NAME=value` entries. */
function objectHint(list: readonly unknown[]): string {
  const parts = list.map((entry) => (typeof entry === 'string' ? /^(\w+)=(.*)$/s.exec(entry) : null));
  if (parts.length === 0 || parts.includes(null)) return '';
  const [first] = parts;
  return `; write an object, such as {${first?.[1]}: ${JSON.stringify(first?.[2])}}`;
}

/** Returns advice for a port in the notation of Docker, such as `8080:80`; empty for any other value. */
function portHint(found: unknown, expected: string, protocol: string): string {
  const first: unknown = Array.isArray(found) ? found[0] : found;
  if (typeof first !== 'string' && typeof first !== 'number') return '';
  const [, hostPort, port] = /^(?:(?:.*:)?(\d+):)?(\d+)(?:\/tcp)?$/.exec(String(first)) ?? [];
  if (port === undefined) return '';
  const written = expected === 'object' ? `{${protocol}: ${port}}` : port;
  const hostPortHint =
    hostPort === undefined ? '' : `; only for a fixed port on the node set run.host_port: ${hostPort}`;
  return `; write ${written}, the port that the app listens on${hostPortHint}`;
}
