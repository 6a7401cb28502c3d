// Reads and writes DER with node-forge's ASN.1 codec.
// Guarantees: `parseDer` accepts only canonical DER (encoding the result yields the same bytes), without trailing
// bytes, up to a maximum depth; accessors check tag and form; all errors are PhotonError `certificate_invalid`.
// Callers must: limit the size of the input.
import asn1, { type Asn1 } from 'node-forge/lib/asn1.js';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';

export type { Asn1 };

const universal = 0x00;
const contextSpecific = 0x80;
const maxDepth = 24;

export const tags = {
  boolean: 1,
  integer: 2,
  bitString: 3,
  octetString: 4,
  null: 5,
  oid: 6,
  utf8String: 12,
  sequence: 16,
  set: 17,
  utcTime: 23,
  generalizedTime: 24,
} as const;

/** Returns the error for all invalid input. */
export function malformed(message: string, cause?: unknown): PhotonError {
  return new PhotonError('certificate_invalid', message, cause === undefined ? {} : { cause });
}

// ---------------------------------------------------------------- writing

const text = (bytes: Uint8Array): string =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('latin1');

function primitive(type: number, value: string): Asn1 {
  return asn1.create(universal, type, false, value);
}

/** Leaves out undefined elements, as for OPTIONAL fields. */
export function sequence(...elements: (Asn1 | undefined)[]): Asn1 {
  const present = elements.filter((element) => element !== undefined);
  return asn1.create(universal, tags.sequence, true, present);
}

/** Keeps the order. DER requires that the caller sorts several elements by their encoding. */
export function setOf(...elements: Asn1[]): Asn1 {
  return asn1.create(universal, tags.set, true, elements);
}

/** Returns an element with `[tag] EXPLICIT`, or with the IMPLICIT tag of a constructed type. */
export function explicit(tag: number, ...elements: Asn1[]): Asn1 {
  return asn1.create(contextSpecific, tag, true, elements);
}

/** Returns a primitive element with `[tag] IMPLICIT`. */
export function implicit(tag: number, bytes: Uint8Array): Asn1 {
  return asn1.create(contextSpecific, tag, false, text(bytes));
}

/** Returns an OBJECT IDENTIFIER, from its dotted form such as `2.5.29.17`. */
export function oid(id: string): Asn1 {
  return primitive(tags.oid, asn1.oidToDer(id).getBytes());
}

/** Returns the boolean TRUE. FALSE is always a default in X.509, so DER omits it. */
export function isTrue(): Asn1 {
  return primitive(tags.boolean, '\xff');
}

/** Returns an INTEGER. `bytes` must be big-endian two's complement in its shortest form. */
export function integer(bytes: Uint8Array): Asn1 {
  return primitive(tags.integer, text(bytes));
}

/** Returns an OCTET STRING with a copy of the bytes. */
export function octetString(bytes: Uint8Array): Asn1 {
  return primitive(tags.octetString, text(bytes));
}

/** Returns a BIT STRING. `unusedBits` is the number of padding bits at the end of the last byte, 0 to 7. */
export function bitString(bytes: Uint8Array, unusedBits = 0): Asn1 {
  return primitive(tags.bitString, String.fromCharCode(unusedBits) + text(bytes));
}

/** Returns a UTF8String, as for the parts of a name. */
export function utf8String(value: string): Asn1 {
  return primitive(tags.utf8String, text(Buffer.from(value, 'utf8')));
}

/** Returns a time in whole seconds: UTCTime up to 2049, GeneralizedTime from 2050 (RFC 5280 §4.1.2.5). */
export function time(ms: number): Asn1 {
  const date = new Date(ms);
  const year = date.getUTCFullYear();
  if (!(year >= 1950 && year <= 9999)) throw malformed(`the time ${ms} is outside 1950 to 9999`);
  const digits = `${date.toISOString().slice(0, 19).replace(/[-T:]/g, '')}Z`;
  return year < 2050 ? primitive(tags.utcTime, digits.slice(2)) : primitive(tags.generalizedTime, digits);
}

/** Returns the bytes of the element, with its tag and length. */
export function encodeDer(node: Asn1): Buffer {
  return Buffer.from(asn1.toDer(node).getBytes(), 'latin1');
}

// ---------------------------------------------------------------- reading

/** Parses DER. Throws `certificate_invalid` unless the bytes are exactly one element in canonical DER. */
export function parseDer(bytes: Uint8Array): Asn1 {
  const input = text(bytes);
  let node: Asn1;
  try {
    node = asn1.fromDer(input, { strict: true, parseAllBytes: true, decodeBitStrings: false, maxDepth });
  } catch (error) {
    throw malformed(`invalid DER: ${asPhotonError(error).message}`, error);
  }
  refuseHighTags(node);
  // With several encodings of one value, the reader could see other content than the signature covers.
  if (asn1.toDer(node).getBytes() !== input)
    throw malformed('invalid DER: an element is not in its canonical encoding');
  return node;
}

/**
 * Throws for a multi-byte tag. The codec misreads it as one byte, and would then find other element boundaries than
 * OpenSSL.
 */
function refuseHighTags(node: Asn1): void {
  if (node.type === 0x1f) throw malformed('invalid DER: X.509 has no multi-byte tags');
  if (typeof node.value !== 'string') for (const element of node.value) refuseHighTags(element);
}

/** Checks whether the element exists and has this universal type, one of `tags`. */
export function isTag(node: Asn1 | undefined, type: number): node is Asn1 {
  return node?.tagClass === universal && node.type === type;
}

/** Checks whether the element exists and has the context-specific tag `[tag]`. */
export function isContext(node: Asn1 | undefined, tag: number): node is Asn1 {
  return node?.tagClass === contextSpecific && node.type === tag;
}

/** Returns the elements of a constructed value with this universal type. */
export function elementsOf(node: Asn1 | undefined, type: number, what: string): Asn1[] {
  if (!isTag(node, type) || !node.constructed || typeof node.value === 'string')
    throw malformed(`${what} has the wrong ASN.1 type`);
  return node.value;
}

/** Returns the elements of a constructed value with this context-specific tag. */
export function contextElementsOf(node: Asn1 | undefined, tag: number, what: string): Asn1[] {
  if (!isContext(node, tag) || !node.constructed || typeof node.value === 'string')
    throw malformed(`${what} has the wrong ASN.1 type`);
  return node.value;
}

/** Returns the content of a primitive value with this universal type. */
export function bytesOf(node: Asn1 | undefined, type: number, what: string): Buffer {
  if (!isTag(node, type) || node.constructed) throw malformed(`${what} has the wrong ASN.1 type`);
  return contentOf(node, what);
}

/** Returns the content of any primitive value. */
export function contentOf(node: Asn1, what: string): Buffer {
  if (typeof node.value !== 'string') throw malformed(`${what} is not a primitive value`);
  return Buffer.from(node.value, 'latin1');
}

/**
 * Returns an OBJECT IDENTIFIER in dotted form. Throws `certificate_invalid`, with `what` as the name of the element.
 */
export function oidOf(node: Asn1 | undefined, what: string): string {
  const bytes = bytesOf(node, tags.oid, what);
  // A padded part is a second form of the same id, and a part without an end is invalid (X.690 §8.19.2).
  const padded = bytes.some((byte, at) => byte === 0x80 && (at === 0 || (bytes[at - 1] ?? 0) < 0x80));
  if (padded || (bytes.at(-1) ?? 0x80) >= 0x80) throw malformed(`${what} is not an object identifier`);
  try {
    return asn1.derToOid(bytes.toString('latin1'));
  } catch (error) {
    throw malformed(`${what} is not an object identifier`, error);
  }
}

/** Returns the content of a BIT STRING of whole bytes. */
export function wholeBytesOf(node: Asn1 | undefined, what: string): Buffer {
  const bytes = bytesOf(node, tags.bitString, what);
  if (bytes[0] !== 0) throw malformed(`${what} does not consist of whole bytes`);
  return bytes.subarray(1);
}

/** Returns the numbers of the set bits in a named BIT STRING. */
export function bitsOf(node: Asn1 | undefined, what: string): Set<number> {
  const bytes = bytesOf(node, tags.bitString, what);
  const unused = bytes[0];
  const last = bytes.length > 1 ? (bytes.at(-1) ?? 0) : 0;
  // DER omits trailing zero bits, so that each set of bits has one encoding (X.690 §11.2.2).
  if (unused === undefined || unused > 7 || (bytes.length === 1 && unused !== 0))
    throw malformed(`${what} is not a bit string`);
  if (bytes.length > 1 && (last & ((1 << (unused + 1)) - 1)) !== 1 << unused)
    throw malformed(`${what} is not in its canonical encoding`);
  const set = new Set<number>();
  for (let bit = 0; bit < (bytes.length - 1) * 8; bit++)
    if (((bytes[1 + (bit >> 3)] ?? 0) & (0x80 >> (bit & 7))) !== 0) set.add(bit);
  return set;
}

/** Reads a boolean, and throws unless it is TRUE: DER omits FALSE, the default. */
export function trueOf(node: Asn1 | undefined, what: string): true {
  const bytes = bytesOf(node, tags.boolean, what);
  if (bytes.length !== 1 || bytes[0] !== 0xff) throw malformed(`${what} must be TRUE or absent`);
  return true;
}

/** Reads a small INTEGER that is not negative. */
export function smallIntegerOf(node: Asn1 | undefined, what: string): number {
  const bytes = bytesOf(node, tags.integer, what);
  if (bytes.length < 1 || bytes.length > 4 || (bytes[0] ?? 0) >= 0x80)
    throw malformed(`${what} is not a small positive number`);
  return bytes.readUIntBE(0, bytes.length);
}

/** Returns the milliseconds since 1970 of an RFC 5280 time: in UTC, with seconds, without fractions. */
export function timeOf(node: Asn1 | undefined, what: string): number {
  const type = node?.type === tags.utcTime ? tags.utcTime : tags.generalizedTime;
  const found = bytesOf(node, type, what).toString('latin1');
  const digits = type === tags.utcTime ? (Number(found.slice(0, 2)) >= 50 ? '19' : '20') + found : found;
  const parts = /^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)Z$/.exec(digits);
  const iso = parts ? `${parts[1]}-${parts[2]}-${parts[3]}T${parts[4]}:${parts[5]}:${parts[6]}.000Z` : '';
  const ms = Date.parse(iso);
  // Date.parse turns 31 February into March: a changed date was invalid.
  if (Number.isNaN(ms) || new Date(ms).toISOString() !== iso) throw malformed(`${what} is not a valid time`);
  return ms;
}
