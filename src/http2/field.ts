// A header field of HTTP/2, and whether it is allowed.
// Guarantees: a field is checked once, when it is created; both sides of a relay share the object.

/**
 * How the sender coded the field, which a relay keeps: `indexed` enters the connection's table, `literal` does not,
 * `secret` must never enter a table (RFC 7541 §6.2.3).
 */
export type Indexing = 'indexed' | 'literal' | 'secret';

const name = /^:?[!#$%&'*+\-.^_`|~0-9a-z]+$/;
/**
 * Control characters: an app that translates to HTTP/1 could end the field there. Spaces at the ends are kept, against
 * RFC 9113 §8.2.1: gRPC servers send them in `grpc-message`.
 */
const forbidden = /[^\t\x20-\x7e\x80-\xff]/;
const connectionSpecific = new Set(['connection', 'keep-alive', 'proxy-connection', 'transfer-encoding', 'upgrade']);

export class Field {
  readonly name: string;
  /** Octets as latin1. */
  readonly value: string;
  readonly indexing: Indexing;
  readonly isPseudo: boolean;
  /** Why a message with this field is malformed. */
  readonly fault: string | undefined;

  constructor(name: string, value: string, indexing: Indexing = 'literal') {
    this.name = name;
    this.value = value;
    this.indexing = indexing;
    this.isPseudo = name.charCodeAt(0) === 0x3a;
    this.fault = faultOf(name, value);
  }

  /** Bytes that count towards tables and limits (RFC 7541 §4.1). */
  get size(): number {
    return this.name.length + this.value.length + 32;
  }
}

function faultOf(spelled: string, value: string): string | undefined {
  if (!name.test(spelled)) return 'a field name is invalid';
  if (forbidden.test(value)) return `the field ${spelled} contains an invalid character`;
  if (connectionSpecific.has(spelled)) return `the field ${spelled} is not allowed in HTTP/2`;
  if (spelled === 'te' && value.toLowerCase() !== 'trailers') return 'the field te allows only trailers';
  return undefined;
}

/** Returns the total size of the fields, as limits count it. */
export const sizeOf = (fields: readonly Field[]): number => fields.reduce((sum, { size }) => sum + size, 0);

/** Returns the first value of a field, by its lower-case name. */
export function valueOf(fields: readonly Field[], name: string): string | undefined {
  for (const field of fields) if (field.name === name) return field.value;
  return undefined;
}

const known = new Map<string, Field>();
const maxKnown = 4096;
const maxKnownLength = 256;

/** Returns the same object for the same field of ours: tables recognise fields by identity. */
export function knownField(name: string, value: string): Field {
  const key = `${name}:${value}`;
  const found = known.get(key);
  if (found) return found;
  const field = new Field(name, value, 'indexed');
  if (known.size < maxKnown && key.length <= maxKnownLength) known.set(key, field);
  return field;
}
