// What makes an HTTP/2 message malformed (RFC 9113 §8.1.1 to §8.3), so that a relay must not forward it. Pure.
import type { Field } from './field.ts';

/** What the rest of a message is checked against. */
export interface Head {
  /** Why the message is malformed. */
  fault: string | undefined;
  /** The body's length by content-length. */
  length: number | undefined;
  status: number;
}

const requestParts = [':method', ':scheme', ':path', ':authority'];
const token = /^[!#$%&'*+\-.^_`|~0-9A-Za-z]+$/;
const target = /^(?:\/[^\0-\x20\x7f]*|\*)$/;
const scheme = /^[A-Za-z][A-Za-z0-9+.-]*$/;
const visible = /^[\x21-\x7e]*$/;
/** Host and port, with the characters of RFC 3986 §3.2 except `@`. */
export const authority = /^[\w.~!$&'()*+,;=:%[\]-]*$/;
const answerParts = [':status'];

export function checkRequest(fields: readonly Field[], anyAuthority = false): Head {
  const { parts, fault, length } = read(fields, requestParts);
  return { fault: fault ?? incomplete(parts, anyAuthority ? visible : authority), length, status: 0 };
}

/** Returns why the pseudo-fields of a request are incomplete or invalid, or undefined. */
function incomplete(
  [method, protocol, path, host = '']: readonly (string | undefined)[],
  hosts: RegExp,
): string | undefined {
  if (!hosts.test(host)) return ':authority is invalid';
  if (method === 'CONNECT')
    return protocol === undefined && path === undefined && host ? undefined : 'CONNECT allows only :authority';
  if (!method || !protocol || !path) return 'a request needs :method, :scheme and :path';
  if (!token.test(method)) return ':method is invalid';
  if (!scheme.test(protocol)) return ':scheme is invalid';
  return target.test(path) ? undefined : ':path is invalid';
}

export function checkAnswer(fields: readonly Field[]): Head {
  const { parts, fault, length } = read(fields, answerParts);
  const [status = ''] = parts;
  // 101 exists in HTTP/1 only.
  const isValid = /^[1-5][0-9][0-9]$/.test(status) && status !== '101';
  return { fault: fault ?? (isValid ? undefined : 'a response needs a valid :status'), length, status: Number(status) };
}

/** Returns why a trailer section is malformed, or undefined. */
export const checkTrailers = (fields: readonly Field[]): string | undefined => read(fields, []).fault;

interface Reading {
  /** Values of the pseudo-header fields, in the order of their names. */
  parts: (string | undefined)[];
  fault: string | undefined;
  length: number | undefined;
}

/** Collects the values of the pseudo-fields in `names` and the content length, and notes the first fault. */
function read(fields: readonly Field[], names: readonly string[]): Reading {
  const reading: Reading = { parts: [], fault: undefined, length: undefined };
  let hasSeenRegularField = false;
  for (const field of fields) {
    if (field.fault !== undefined) reading.fault ??= field.fault;
    if (field.isPseudo) {
      const part = names.indexOf(field.name);
      if (hasSeenRegularField || part < 0 || reading.parts[part] !== undefined)
        reading.fault ??= `${field.name} is not allowed here`;
      reading.parts[part] = field.value;
    } else {
      hasSeenRegularField = true;
      if (field.name === 'content-length') readLength(field.value, reading);
      else if (field.name === 'host' && !authority.test(field.value)) reading.fault ??= 'the field host is invalid';
    }
  }
  return reading;
}

function readLength(value: string, reading: Reading): void {
  const length = /^[0-9]{1,15}$/.test(value) ? Number(value) : undefined;
  if (length === undefined || (reading.length !== undefined && reading.length !== length))
    reading.fault ??= 'content-length is invalid';
  reading.length = length;
}
