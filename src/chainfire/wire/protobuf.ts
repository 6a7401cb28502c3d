// Messages as plain objects, encoded and decoded by protobufjs.
// Guarantees: input that is truncated, nested too deeply or has an invalid number fails with WireError and no other
// error; unknown fields are skipped; an absent field has its default (0, empty, false), and defaults are not written.
import protobuf, { type IField, type Long } from 'protobufjs/light.js';
import { EncodedList, ListWriter, type Part } from './encoded-list.ts';

/** The bytes are not a message of this type. */
export class WireError extends Error {}

/** A message type of `etcd.ts`. */
export interface Message<T> {
  readonly fields: Readonly<Record<keyof T, FieldDescription>>;
  /**
   * Throws WireError if the message is invalid, or if it and its nested ones have more than `maxTokens` tags, lengths
   * and 32-bit values. Byte strings in the message are views of `bytes`: copy them to keep them without keeping
   * `bytes`.
   */
  decode(bytes: Buffer, maxTokens?: number): T;
  write(value: Draft<T>, writer: protobuf.Writer): void;
}

/** The fields that may be written for a T; absent fields have their defaults. */
export type Draft<T> = T extends Uint8Array | bigint | number | string | boolean | undefined
  ? T
  : T extends readonly (infer One)[]
    ? readonly Draft<One>[] | (One extends Uint8Array ? EncodedList : never)
    : { readonly [K in keyof T]?: Draft<T[K]> };

interface FieldDescription extends IField {
  /** A nested message or a member of a oneof: undefined if absent, and written even if it is empty or 0. */
  isOptional?: true;
  /** A bigint instead of a number. */
  isId?: true;
}

export const noBytes: Buffer = Buffer.alloc(0);

// The default of 100 is too low: etcd accepts 128 nested transactions, and each takes two levels.
protobuf.util.recursionLimit = protobuf.Reader.recursionLimit = 512;

/** protobufjs accepts any number of fields, and a string or a 64-bit number that the end of the message cuts off. */
class StrictReader extends protobuf.BufferReader {
  #tokensLeft: number;

  constructor(bytes: Buffer, maxTokens: number) {
    super(bytes);
    this.#tokensLeft = maxTokens;
  }

  override uint32(): number {
    if (--this.#tokensLeft < 0) throw new RangeError('the message has too many fields');
    return super.uint32();
  }

  override string(): string {
    return (this.bytes() as Buffer).toString('utf8');
  }

  override int64(): Long {
    return this.#complete(super.int64());
  }

  override uint64(): Long {
    return this.#complete(super.uint64());
  }

  #complete(value: Long): Long {
    if (this.pos > this.len || (this.buf[this.pos - 1] as number) >= 0x80)
      throw new RangeError('a number is truncated');
    return value;
  }
}

// ---------------------------------------------------------------- between our values and those of protobufjs

type Fields = Record<string, unknown>;
type Convert = (value: never) => unknown;

interface Conversion {
  /** The value of an absent field. */
  absent: unknown;
  decoded: Convert;
  toEncode: Convert;
}

const same = (value: unknown): unknown => value;

function bigintOf({ low, high, unsigned }: Long): bigint {
  return (BigInt(unsigned ? high >>> 0 : high) << 32n) | BigInt(low >>> 0);
}

function longOf(id: bigint): Omit<Long, 'unsigned'> {
  return { low: Number(id & 0xffff_ffffn), high: Number(id >> 32n) };
}

function numberOf(long: Long): number {
  const number = long.high * 2 ** 32 + (long.low >>> 0);
  if (Number.isSafeInteger(number)) return number;
  throw new RangeError(`${bigintOf(long)} is out of range for a revision, a limit or a time`);
}

const integer: Conversion = { absent: 0, decoded: same, toEncode: same };
const id: Conversion = { absent: 0n, decoded: bigintOf, toEncode: longOf };
/** By the name of the type. `message` adds the messages. */
const conversions: Record<string, Conversion> = {
  bool: { ...integer, absent: false },
  string: { ...integer, absent: '' },
  bytes: { ...integer, absent: noBytes },
  int32: integer,
  uint32: integer,
  int64: { ...integer, decoded: numberOf },
  uint64: { ...integer, decoded: numberOf },
};

interface Field extends Conversion {
  name: string;
  isList: boolean;
}

function fieldOf([name, { type, rule, isId, isOptional }]: [string, FieldDescription]): Field {
  const { absent, decoded, toEncode } = isId ? id : (conversions[type] as Conversion);
  return { name, isList: rule === 'repeated', absent: isOptional ? undefined : absent, decoded, toEncode };
}

/**
 * Converts a decoded message to a plain object: protobufjs keeps defaults in a prototype, where neither a spread nor a
 * comparison finds them.
 */
function plainObject(fields: readonly Field[], found: Fields): Fields {
  const result: Fields = {};
  for (const { name, isList, absent, decoded } of fields) {
    if (isList) result[name] = (found[name] as never[]).map(decoded);
    else result[name] = Object.hasOwn(found, name) ? decoded(found[name] as never) : absent;
  }
  return result;
}

/**
 * Returns a message to encode, without the fields that have their default: protobufjs writes each field that it gets,
 * and an empty `prev_kv` would arrive as a KeyValue.
 */
function withoutDefaults(fields: readonly Field[], draft: Fields): Fields {
  const result: Fields = {};
  for (const { name, isList, absent, toEncode } of fields) {
    const value = draft[name];
    if (value === undefined) continue;
    if (value instanceof EncodedList) result[name] = value.length > 0 ? [value] : [];
    else if (isList) result[name] = (value as never[]).map(toEncode);
    else if (absent === noBytes ? (value as Buffer).length > 0 : value !== absent)
      result[name] = toEncode(value as never);
  }
  return result;
}

// ---------------------------------------------------------------- messages

const root = new protobuf.Root();

/**
 * Defines a message type. Its fields may name types that are defined later; protobufjs compiles it at its first use.
 */
export function message<T extends object>(name: string, fields: Record<keyof T, FieldDescription>): Message<T> {
  const type = protobuf.Type.fromJSON(name, { fields });
  root.add(type);
  let resolved: Field[] | undefined;
  const all = (): Field[] => (resolved ??= Object.entries<FieldDescription>(fields).map(fieldOf));
  conversions[name] = {
    absent: undefined,
    decoded: (found: Fields) => plainObject(all(), found),
    toEncode: (draft: Fields) => withoutDefaults(all(), draft),
  };
  return {
    fields,
    decode: (bytes, maxTokens = bytes.length + 1) => {
      try {
        return plainObject(all(), type.decode(new StrictReader(bytes, maxTokens)) as unknown as Fields) as T;
      } catch (cause) {
        throw new WireError((cause as Error).message, { cause });
      }
    },
    write: (value, writer) => void type.encode(withoutDefaults(all(), value as Fields), writer),
  };
}

/** Encodes a message that contains no EncodedList. */
export function encoded<T>(type: Message<T>, value: Draft<T>): Buffer {
  const writer = new protobuf.BufferWriter();
  type.write(value, writer);
  return writer.finish() as Buffer;
}

/**
 * Encodes a message after gRPC's 5-byte prefix (compression flag and length), in parts. The returned `length` is that
 * of the message alone, and may exceed what the prefix can hold.
 */
export function framed<T>(type: Message<T>, value: Draft<T>): { length: number; parts: Part[] } {
  const writer = new ListWriter();
  const prefixLength = writer.bool(false).fixed32(0).len;
  type.write(value, writer);
  const length = writer.len - prefixLength;
  const parts = writer.finishParts();
  (parts[0] as Buffer).writeUInt32BE(length >>> 0, 1);
  return { length, parts };
}
