// Heads of HTTP/1 requests and responses.
// Guarantees: refuses a message whose end two parsers could see at different places (RFC 9112 §6.3, §11.2). Writes the
// fields that frame a message itself, and never forwards the sender's.
import { METHODS } from 'node:http';
import { authority } from '#http2/message.ts';
import { BadMessage, type Dropped, Fields, tokensOf } from './headers.ts';

/** How a body ends: after a number of bytes, with its last chunk, or with the connection. */
export type Framing = number | 'chunked' | 'close';

interface Head {
  /** Minor version of HTTP/1.x. */
  minor: 0 | 1;
  fields: Fields;
  /** The framing that the fields state, if any. A response may have no body and state the framing of another one. */
  stated: Exclude<Framing, 'close'> | undefined;
  body: Framing;
  /** Whether the sender allows another message on the connection. */
  keepAlive: boolean;
}

export interface RequestHead extends Head {
  method: string;
  target: string;
  /** The protocol that the client wants to switch to. */
  upgrade: string | undefined;
  body: Exclude<Framing, 'close'>;
}

export interface AnswerHead extends Head {
  status: number;
  /** `status` and the rest of its line. */
  statusText: string;
}

const methods = new Set(METHODS);
/** The target is a path, a whole URL, `*`, or an authority (only for CONNECT). */
const requestLine =
  /^([A-Z-]{1,32}) ((?:\/|[A-Za-z][A-Za-z0-9+.-]*:\/\/)[\x21-\x7e\x80-\xff]*|\*|[^\s/]+:[0-9]{1,5}) HTTP\/([0-9])\.([0-9])\r\n/;
const statusLine = /^HTTP\/1\.([01]) ([1-9][0-9]{2}(?: [^\r\n]*)?)\r\n/;
const validLength = /^[0-9]{1,15}$/;

/** Parses the head of a request. `text` is the head up to its empty line, each line with CR LF. Throws BadMessage. */
export function readRequestHead(text: string): RequestHead {
  const line = requestLine.exec(text);
  if (!line) throw new BadMessage('invalid HTTP/1 request');
  const [{ length: fieldsStart }, method = '', target = ''] = line;
  if (!methods.has(method)) throw new BadMessage(`unknown method ${method}`);
  if (line[3] !== '1' || (line[4] !== '0' && line[4] !== '1'))
    throw new BadMessage(`HTTP/${line[3]}.${line[4]} is not supported`);
  if (isAuthority(target) !== (method === 'CONNECT'))
    throw new BadMessage('the request target does not fit the method');
  const minor = line[4] === '1' ? 1 : 0;
  const fields = new Fields(text, fieldsStart);
  const hosts = fields.count('host');
  if (hosts > 1) throw new BadMessage('duplicate host field');
  if (hosts === 0 && minor === 1) throw new BadMessage('the host field is missing');
  if (!authority.test(fields.get('host') ?? '')) throw new BadMessage('the host field is invalid');
  const connection = fields.get('connection');
  const stated = statedFraming(fields, minor);
  const body = stated ?? 0;
  const upgrade = upgradeOf(fields, connection);
  if ((upgrade !== undefined || method === 'CONNECT') && body !== 0)
    throw new BadMessage('a request to leave HTTP with a body is not supported');
  return { method, target, minor, fields, stated, body, keepAlive: keepsAlive(connection, minor), upgrade };
}

/**
 * Serializes the head of a request for the upstream, and adds the framing and upgrade fields itself. `lines`: all other
 * fields, each with CR LF.
 */
export function writeRequestHead({ method, upgrade, stated }: RequestHead, target: string, lines: string): string {
  const upgraded = upgrade === undefined ? '' : `connection: upgrade\r\nupgrade: ${upgrade}\r\n`;
  return `${method} ${target} HTTP/1.1\r\n${lines}${framingField(stated)}${upgraded}\r\n`;
}

/**
 * Parses the head of a response. `method`: of the request, as it decides with the status whether a body follows. Throws
 * BadMessage.
 */
export function readAnswerHead(text: string, method: string): AnswerHead {
  const line = statusLine.exec(text);
  if (!line) throw new BadMessage('invalid HTTP/1 response');
  const statusText = line[2] ?? '';
  const status = Number(statusText.slice(0, 3));
  const minor = line[1] === '1' ? 1 : 0;
  const fields = new Fields(text, line[0].length);
  const stated = statedFraming(fields, minor);
  // These never have a body, and no field that says so (RFC 9110 §8.6).
  const unframed = status < 200 || status === 204;
  const body = unframed || method === 'HEAD' || status === 304 ? 0 : (stated ?? 'close');
  const keepAlive = keepsAlive(fields.get('connection'), minor);
  return { status, statusText, minor, fields, stated: unframed ? undefined : stated, body, keepAlive };
}

/**
 * Serializes the head of a response for the client, without the `dropped` fields, and adds the framing field itself.
 * `lines`: further fields, each with CR LF.
 */
export function writeAnswerHead({ statusText, fields, stated }: AnswerHead, dropped: Dropped, lines = ''): string {
  return `HTTP/1.1 ${statusText}\r\n${fields.passed(dropped)}${framingField(stated)}${lines}\r\n`;
}

function framingField(framing: Head['stated']): string {
  if (framing === undefined) return '';
  return framing === 'chunked' ? 'transfer-encoding: chunked\r\n' : `content-length: ${framing}\r\n`;
}

/**
 * Returns the length of a body, or `chunked`, as its fields state it; undefined if they state neither. Throws
 * BadMessage if they are ambiguous. `minor`: the x of HTTP/1.x.
 */
function statedFraming(fields: Fields, minor: 0 | 1): Head['stated'] {
  const coding = fields.get('transfer-encoding');
  const size = fields.get('content-length');
  if (coding === undefined) {
    if (size !== undefined && !validLength.test(size))
      throw new BadMessage('content-length is not a number, or is duplicate');
    return size === undefined ? undefined : Number(size);
  }
  if (size !== undefined) throw new BadMessage('content-length and transfer-encoding exclude each other');
  if (minor === 0) throw new BadMessage('transfer-encoding needs HTTP/1.1');
  if (coding.toLowerCase() !== 'chunked') throw new BadMessage('the only supported transfer-encoding is chunked, once');
  return 'chunked';
}

/** Checks by the `connection` field whether the connection stays open: by default in HTTP/1.1, on request in 1.0. */
function keepsAlive(connection: string | undefined, minor: 0 | 1): boolean {
  if (connection === undefined) return minor === 1;
  const options = tokensOf(connection);
  return minor === 1 ? !options.includes('close') : options.includes('keep-alive');
}

/** Returns the requested upgrade, except h2c, which would bypass the checks of this proxy (RFC 9113 has removed it). */
function upgradeOf(fields: Fields, connection: string | undefined): string | undefined {
  const requested = fields.get('upgrade');
  if (requested === undefined || !tokensOf(connection).includes('upgrade')) return undefined;
  return tokensOf(requested).includes('h2c') ? undefined : requested;
}

function isAuthority(target: string): boolean {
  return target !== '*' && !target.includes('/');
}

const repeatable = new Set(['GET', 'HEAD', 'OPTIONS', 'TRACE', 'PUT', 'DELETE']);

/** Checks whether a request may be sent again if the first one may have arrived (RFC 9110 §9.2.2). */
export function isRepeatable({ method, body }: RequestHead): boolean {
  return body === 0 && repeatable.has(method);
}
