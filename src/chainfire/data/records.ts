// The encoding of keys and versions in the database. Numbers are big-endian, so that they sort.
import { KeyValue } from '#chainfire/wire/etcd.ts';
import { type Draft, encoded } from '#chainfire/wire/protobuf.ts';

/** A version's position in the history: one revision may change several keys. */
export interface Place {
  revision: number;
  sub: number;
}

/** Checks whether a place comes before `end`. */
export function isBefore(place: Place, end: Place): boolean {
  return place.revision < end.revision || (place.revision === end.revision && place.sub < end.sub);
}

/** The newest entry of a key. `depth` counts the entries of the key up to this one. */
export interface Newest extends Place {
  depth: number;
}

/** What the index stores about the newest version of a key. */
export interface Head extends Newest {
  created: number;
  version: number;
  lease: bigint;
}

/** Older entries of the same key, which may be compacted; revision 0 means none. */
export interface Links {
  /** The previous entry. */
  before: Place;
  /** An entry further back, so that a search can skip the entries in between. */
  jump: Place | undefined;
}

/** A version in the history. */
export interface Entry extends Links {
  isDelete: boolean;
  /** The KeyValue as it is sent to clients. A deletion has only key and mod_revision. */
  kv: Buffer;
}

/** The database's own limit is 1978 bytes, which must also hold the lease's id before the key. */
export const maxKeyBytes = 1970;
export const placeLength = 10;
const lengths = { deletion: placeLength + 6, head: placeLength + 26 } as const;
const flags = { isDelete: 1, hasJump: 2 } as const;

function writePlace(bytes: Buffer, at: number, { revision, sub }: Place): void {
  bytes.writeUIntBE(revision, at, 6);
  bytes.writeUInt32BE(sub, at + 6);
}

export function readPlace(bytes: Buffer, at = 0): Place {
  return { revision: bytes.readUIntBE(at, 6), sub: bytes.readUInt32BE(at + 6) };
}

export function placeKey(place: Place): Buffer {
  const bytes = Buffer.allocUnsafe(placeLength);
  writePlace(bytes, 0, place);
  return bytes;
}

const reused = Buffer.alloc(placeLength);

/**
 * Returns the version's place, as its key in the history. It returns the same buffer each time, because ranges call
 * this very often.
 */
export function placeOfHead(head: Buffer): Buffer {
  for (let at = 0; at < placeLength; at++) reused[at] = head[at] as number;
  return reused;
}

/** Returns the index entry of a deleted key. */
export function deletionBytes(newest: Newest): Buffer {
  const bytes = Buffer.allocUnsafe(lengths.deletion);
  writePlace(bytes, 0, newest);
  bytes.writeUIntBE(newest.depth, placeLength, 6);
  return bytes;
}

export function headBytes(head: Head): Buffer {
  const bytes = Buffer.allocUnsafe(lengths.head);
  writePlace(bytes, 0, head);
  bytes.writeUIntBE(head.created, placeLength, 6);
  bytes.writeUIntBE(head.version, placeLength + 6, 6);
  bytes.writeBigInt64BE(head.lease, placeLength + 12);
  bytes.writeUIntBE(head.depth, placeLength + 20, 6);
  return bytes;
}

/** Checks whether the key exists: the bytes are a head, not a deletion. */
export const isHead = (bytes: Buffer): boolean => bytes.length > lengths.deletion;

/** Reads a head or a deletion. */
export function readNewest(bytes: Buffer): Newest {
  return { ...readPlace(bytes), depth: bytes.readUIntBE(bytes.length - 6, 6) };
}

export function readHead(bytes: Buffer): Head {
  return {
    ...readNewest(bytes),
    created: bytes.readUIntBE(placeLength, 6),
    version: bytes.readUIntBE(placeLength + 6, 6),
    lease: bytes.readBigInt64BE(placeLength + 12),
  };
}

export function entryBytes(isDelete: boolean, { before, jump }: Links, kv: Draft<KeyValue>): Buffer {
  const head = Buffer.allocUnsafe(jump ? 1 + 2 * placeLength : 1 + placeLength);
  head[0] = (isDelete ? flags.isDelete : 0) | (jump ? flags.hasJump : 0);
  writePlace(head, 1, before);
  if (jump) writePlace(head, 1 + placeLength, jump);
  return Buffer.concat([head, encoded(KeyValue, kv)]);
}

const hasJump = (entry: Buffer): boolean => ((entry[0] as number) & flags.hasJump) !== 0;

/** Returns the offset of the KeyValue, which extends to the end. */
export const kvStart = (entry: Buffer): number => 1 + (hasJump(entry) ? 2 : 1) * placeLength;

export function readLinks(entry: Buffer): Links {
  return { before: readPlace(entry, 1), jump: hasJump(entry) ? readPlace(entry, 1 + placeLength) : undefined };
}

export function readEntry(bytes: Buffer): Entry {
  return {
    ...readLinks(bytes),
    isDelete: ((bytes[0] as number) & flags.isDelete) !== 0,
    kv: bytes.subarray(kvStart(bytes)),
  };
}
