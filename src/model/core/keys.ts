// Builds and parses the keys of records. No other file contains key paths; they come from the table of kinds.
// Guarantees: `parseKey(clusterId, keyOf(...))` returns the same kind and ids; for a key of another cluster it returns
// undefined.
import { type Kind, kinds } from './kinds.ts';

/** Root of all records. */
export const root = 'photoncloud/clusters';
const roots = { cluster: root, deployer: 'deployer/clusters', secrets: 'secrets/clusters' } as const;

/** Returns the prefix of every key of a cluster, with a slash at the end. */
export function clusterPrefix(clusterId: string): string {
  return `${root}/${clusterId}/`;
}

/** Returns the prefix of the deployer's own records: join tokens, waiting machines, audit chains. */
export function deployerPrefix(clusterId: string): string {
  return `${roots.deployer}/${clusterId}/`;
}

/** Returns the prefix of encrypted secret values and of login records. Operators are the only users who can read it. */
export function secretsPrefix(clusterId: string): string {
  return `${roots.secrets}/${clusterId}/`;
}

/** Returns the cluster id in a key, or undefined if the key belongs to no cluster. */
export function clusterIn(key: string): string | undefined {
  const above = Object.values(roots).find((root) => key.startsWith(`${root}/`));
  return above === undefined ? undefined : key.slice(above.length + 1).split('/', 1)[0] || undefined;
}

/** Returns the part of a kind's keys before the cluster id. */
export function rootOf(kind: Kind): string {
  const info = kinds[kind];
  return roots[info.root ?? 'cluster'];
}

function prefixOfKind(clusterId: string, kind: Kind): string {
  return `${rootOf(kind)}/${clusterId}/`;
}

const segmentsOf = Object.fromEntries(
  Object.entries(kinds).map(([kind, info]) => [kind, info.path.split('/')]),
) as Record<Kind, string[]>;
const fieldsByKind = Object.fromEntries(
  Object.entries(segmentsOf).map(([kind, segments]) => [
    kind,
    segments.filter((s) => s.startsWith('{')).map((s) => s.slice(1, -1)),
  ]),
) as Record<Kind, string[]>;

/** Returns the record's fields that make up its key, in the order of the key: `['service', 'instance_id']`. */
export function idFields(kind: Kind): readonly string[] {
  return fieldsByKind[kind];
}

/** Returns the full key of a record. `ids` are the values of `idFields(kind)`, in the same order. */
export function keyOf(clusterId: string, kind: Kind, ...ids: string[]): string {
  return prefixOfKind(clusterId, kind) + fill(kind, ids, fieldsByKind[kind].length).join('/');
}

/**
 * Returns the prefix, ending in a slash, of a kind's records with the given leading ids. For a kind without ids,
 * returns its key.
 */
export function prefixOf(clusterId: string, kind: Kind, ...ids: string[]): string {
  const count = fieldsByKind[kind].length;
  if (count === 0) return keyOf(clusterId, kind);
  const path = fill(kind, ids, Math.min(ids.length, count - 1));
  return `${prefixOfKind(clusterId, kind)}${path.join('/')}/`;
}

/** Kinds that agents write below their node's reports. Controllers write events at the same path below the cluster. */
export type ReportedKind = 'event' | 'job-output';
const reportedKinds: readonly Kind[] = ['event', 'job-output'] satisfies ReportedKind[];

export function isReportedKind(kind: Kind): kind is ReportedKind {
  return reportedKinds.includes(kind);
}

/** Returns the prefix of everything that an agent reports, or that all agents report. */
export function reportsPrefix(clusterId: string, nodeId?: string): string {
  return `${clusterPrefix(clusterId)}reports/${nodeId === undefined ? '' : `${nodeId}/`}`;
}

/** Returns the key of a record that the agent of a node writes. */
export function reportedKeyOf(clusterId: string, nodeId: string, kind: ReportedKind, ...ids: string[]): string {
  return reportsPrefix(clusterId, nodeId) + fill(kind, ids, fieldsByKind[kind].length).join('/');
}

/**
 * Checks whether a prefix of the Store port includes a key. '' covers all keys, `a/` those below it, and any other text
 * one key.
 */
export function covers(prefix: string, key: string): boolean {
  return prefix === '' || prefix.endsWith('/') ? key.startsWith(prefix) : key === prefix;
}

/** Returns the key of the leader election. */
export function leaderKey(clusterId: string): string {
  return `${clusterPrefix(clusterId)}controller/leader`;
}

export interface ParsedKey {
  kind: Kind;
  /** Values by field name. A record below a node's reports has `node_id` too. */
  ids: Record<string, string>;
}

/** By the first segment of their keys, which is never an id. */
const kindsByTop = Map.groupBy(Object.keys(kinds) as Kind[], (kind) => segmentsOf[kind][0]);

/** Parses a key into its kind and ids; undefined if it is not the key of a record of this cluster. */
export function parseKey(clusterId: string, key: string): ParsedKey | undefined {
  const keyRoot = key.startsWith(root) ? root : Object.values(roots).find((root) => key.startsWith(root));
  const prefix = `${keyRoot}/${clusterId}/`;
  if (keyRoot === undefined || !key.startsWith(prefix)) return undefined;
  const segments = key.slice(prefix.length).split('/');
  for (const kind of kindsByTop.get(segments[0]) ?? []) {
    if (segmentsOf[kind].length !== segments.length || rootOf(kind) !== keyRoot) continue;
    const ids = match(segmentsOf[kind], segments);
    if (ids) return { kind, ids };
  }
  return keyRoot === root ? parseReported(segments) : undefined;
}

/** Parses the segments of a key below `reports/NODE/`, where an agent writes events and the output of jobs. */
function parseReported([top, nodeId, ...path]: readonly string[]): ParsedKey | undefined {
  if (top !== 'reports' || !nodeId) return undefined;
  for (const kind of reportedKinds) {
    const ids = path.length === segmentsOf[kind].length ? match(segmentsOf[kind], path) : undefined;
    if (ids) return { kind, ids: { ...ids, node_id: nodeId } };
  }
  return undefined;
}

/**
 * Matches the segments of a key against a kind's pattern, and returns the values of its `{field}`s; undefined if they
 * differ.
 */
function match(segments: readonly string[], found: readonly string[]): Record<string, string> | undefined {
  const ids: Record<string, string> = {};
  for (const [at, segment] of segments.entries()) {
    const value = found[at] ?? '';
    if (segment.startsWith('{')) {
      if (value === '') return undefined;
      ids[segment.slice(1, -1)] = value;
    } else if (segment !== value) return undefined;
  }
  return ids;
}

/** Returns the path segments up to and including id number `count`; with 0, the segments before the first id. */
function fill(kind: Kind, ids: readonly string[], count: number): string[] {
  const out: string[] = [];
  let used = 0;
  for (const segment of segmentsOf[kind]) {
    if (!segment.startsWith('{')) {
      out.push(segment);
      continue;
    }
    if (used === count) break;
    const id = ids[used++];
    if (!id) throw new TypeError(`${kind} needs ${count} ids, found ${ids.length}`);
    out.push(id);
  }
  return out;
}
