// A node's share of the store: which keys count for it, what a write costs, and the limits. The embedded store, the
// controller and the agent all use these numbers. Pure.
// Guarantees: a share has separate parts, so that no output or event of a node uses the room of its states or of its
// liveness.
import { clusterIn, clusterPrefix, parseKey, reportsPrefix, root } from '#model/core/keys.ts';
import type { Kind } from '#model/core/kinds.ts';

const mib = 1_048_576;

/** The bytes of each part. `events` also has the callers of the node, and all keys that are no records. */
export const shareBytes = { liveness: 4 * mib, states: 16 * mib, events: 12 * mib, output: 32 * mib } as const;
export type SharePart = keyof typeof shareBytes;

/** One part of the share of one node. */
export interface Share {
  clusterId: string;
  nodeId: string;
  part: SharePart;
}

/** How much of a part is in use, in bytes. */
export interface ShareUsage extends Share {
  bytes: number;
  limit: number;
}

const partOfKind: Partial<Record<Kind, SharePart>> = {
  liveness: 'liveness',
  'node-report': 'states',
  'instance-report': 'states',
  'order-report': 'states',
  'job-output': 'output',
};

/** Returns the node's share that a key counts for, whatever its value; undefined if no node may write the key. */
export function shareOf(key: string): Share | undefined {
  const clusterId = key.startsWith(root) ? clusterIn(key) : undefined;
  if (clusterId === undefined) return undefined;
  const [, nodeId = ''] = key.slice(clusterPrefix(clusterId).length).split('/', 2);
  const kind = parseKey(clusterId, key)?.kind;
  if (kind !== 'liveness' && !key.startsWith(reportsPrefix(clusterId, nodeId))) return undefined;
  return { clusterId, nodeId, part: (kind && partOfKind[kind]) ?? 'events' };
}

/** Returns the bytes that one version of a key takes: a store has the key in several indexes. */
export function versionBytes(keyBytes: number, valueBytes: number): number {
  return 256 + 4 * keyBytes + valueBytes;
}

/** Returns the bytes that a write of this key and value takes in the store. */
export function writeBytes(key: string, value: string): number {
  return versionBytes(Buffer.byteLength(key), Buffer.byteLength(value));
}

const wholeShare = Object.values(shareBytes).reduce((sum, bytes) => sum + bytes);
/** A small cluster leaves room for more nodes, so that its few nodes get only a small part of the store. */
const minNodes = 16;

/** Returns the limit of one part of a share in the embedded store: all nodes together get at most half of its quota. */
export function embeddedLimit(part: SharePart, quotaBytes: number, nodes: number): number {
  return Math.floor(shareBytes[part] * Math.min(1, quotaBytes / 2 / Math.max(minNodes, nodes) / wholeShare));
}

/** The time after which a node may write its share again. */
export const shareWindowMs = 1_800_000;

/** Counts bytes, and forgets them at a steady rate. Times are monotonic. */
export class WriteMeter {
  readonly #bytesPerMs: number;
  #bytes = 0;
  #atMs = 0;

  /** Creates a meter whose count falls by `bytesPerWindow` in each `shareWindowMs`. */
  constructor(bytesPerWindow: number) {
    this.#bytesPerMs = bytesPerWindow / shareWindowMs;
  }

  bytes(nowMs: number): number {
    return Math.max(0, this.#bytes - (nowMs - this.#atMs) * this.#bytesPerMs);
  }

  /** Adds written bytes to the count; a negative number subtracts them. */
  add(bytes: number, nowMs: number): void {
    this.#bytes = this.bytes(nowMs) + bytes;
    this.#atMs = nowMs;
  }
}

const alarmPattern = /alarm:SHARE cluster:(\S+) node:(\S+) part:(\w+) bytes:(\d+) limit:(\d+)/;

/** Returns the line that reports a node's share among the errors in the status of the embedded store. */
export function shareAlarm({ clusterId, nodeId, part, bytes, limit }: ShareUsage): string {
  return `alarm:SHARE cluster:${clusterId} node:${nodeId} part:${part} bytes:${bytes} limit:${limit}`;
}

/** Reads a line of `shareAlarm`; undefined for other lines. */
export function parseShareAlarm(text: string): ShareUsage | undefined {
  const [, clusterId = '', nodeId = '', part, bytes, limit] = alarmPattern.exec(text) ?? [];
  return part === undefined
    ? undefined
    : { clusterId, nodeId, part: part as SharePart, bytes: Number(bytes), limit: Number(limit) };
}
