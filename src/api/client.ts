// One request to a controller's API over HTTPS.
// Guarantees: trusts only servers whose certificate comes from the given roots and names the host; time and size of a
// response are limited; a missing response is `api_unreachable` with advice; errors never contain what was sent.
import { urlToHttpOptions } from 'node:url';
import { parseJsonObject } from '#model/core/json.ts';
import { exchange, type HttpRequest } from '#platform/net/http-request.ts';
import { PhotonError } from '#model/core/errors.ts';

const defaultMaxAnswerBytes = 65_536;

/** A request to a controller. `body` is sent as JSON. */
export interface ApiCall {
  method: 'GET' | 'POST';
  path: string;
  /** PEM of the only roots to trust. */
  roots: string;
  /** The caller's certificate with its chain, and its key. */
  own?: { certPem: string; keyPem: string };
  body?: object;
  /** For the whole exchange; 15 s by default. */
  timeoutMs?: number | undefined;
  /** In bytes; 64 KiB by default. */
  maxAnswerBytes?: number | undefined;
}

/** A controller's response, with any status; `controllerError` turns an unsuccessful one into an error. */
export interface ApiAnswer {
  status: number;
  /** Fields of the JSON object; empty if the response is not an object. */
  fields: Record<string, unknown>;
}

/**
 * Sends one request to a controller's API, and returns the status and the fields of its response. Rejects with
 * `api_unreachable` if no complete response arrives.
 */
export async function callApi(api: string, call: ApiCall): Promise<ApiAnswer> {
  const { method, path, roots, own, body, timeoutMs = 15_000, maxAnswerBytes = defaultMaxAnswerBytes } = call;
  try {
    const url = new URL(path, api);
    if (url.protocol !== 'https:') throw new Error('the address must begin with https://');
    const request: HttpRequest = {
      ...urlToHttpOptions(url),
      method,
      ca: roots,
      ...(own && { cert: own.certPem, key: own.keyPem }),
      minVersion: 'TLSv1.3',
      headers: body ? { 'content-type': 'application/json' } : {},
    };
    const { status, text } = await exchange(request, { timeoutMs, maxAnswerBytes }, body && JSON.stringify(body));
    return { status, fields: parseFields(text) };
  } catch (error) {
    throw unreachable(api, error);
  }
}

/** Turns a connection error into a message with advice. */
export function unreachable(api: string, error: unknown): PhotonError {
  return new PhotonError('api_unreachable', `no response: ${reasonOf(error)}`, {
    where: api,
    cause: error,
    next: adviceOn(error),
  });
}

/** Parses a JSON object; empty for any other text, as then only the status counts. */
export function parseFields(text: string): Record<string, unknown> {
  return parseJsonObject(text) ?? {};
}

/**
 * Returns the error for a failed response; `api_unreachable` if a retry may succeed. `next`: the advice if the response
 * has none.
 */
export function controllerError(api: string, answer: ApiAnswer, next?: string): PhotonError {
  const { status, fields } = answer;
  const { message, next: advice = next } = fields;
  const reason = typeof message === 'string' ? message.slice(0, 500) : 'it gave no reason';
  const requestId = typeof fields['request_id'] === 'string' ? fields['request_id'].slice(0, 64) : '';
  const requestSuffix = requestId === '' || reason.includes(requestId) ? '' : ` (request ${requestId})`;
  const code = codeOf(answer);
  return new PhotonError(code, `the controller answered ${status}: ${reason}${requestSuffix}`, {
    where: api,
    ...(typeof advice === 'string' && code !== 'api_unreachable' && { next: advice.slice(0, 500) }),
  });
}

/** Returns the error code of a response. 408 and 429 are temporary; another 4xx would be the same after a retry. */
function codeOf({
  status,
  fields,
}: ApiAnswer): 'identity_taken' | 'identity_revoked' | 'api_denied' | 'api_unreachable' {
  if (status === 401 && fields['code'] === 'identity_revoked') return 'identity_revoked';
  if (status === 409) return 'identity_taken';
  return status >= 400 && status < 500 && status !== 408 && status !== 429 ? 'api_denied' : 'api_unreachable';
}

/** Node.js error codes for a certificate that the trusted roots did not issue. */
const untrustedCertificate = /^(UNABLE_TO_|SELF_SIGNED_|DEPTH_ZERO_|CERT_SIGNATURE_|CERT_UNTRUSTED|INVALID_CA)/;

/** Node.js error codes for an address that is unreachable or has no listener. */
const unreachableAddress = /^(ECONNREFUSED|EHOSTUNREACH|ENETUNREACH|ETIMEDOUT|ENOTFOUND)$/;

/** Checks whether a connection has failed because the trusted roots did not issue the server's certificate. */
export function isUntrusted(error: unknown): boolean {
  return untrustedCertificate.test((error as NodeJS.ErrnoException | undefined)?.code ?? '');
}

function adviceOn(error: unknown): string | undefined {
  const { code = '' } = error as NodeJS.ErrnoException;
  if (isUntrusted(error))
    return "The server at this address has no certificate of this cluster's CA. Check that the address is a controller's";
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID')
    return "Add this host to `names` in the controller's [api] section, or use a name that its certificate contains";
  if (unreachableAddress.test(code))
    return 'Check that a controller runs there, that this is its `--api-listen`, and that no firewall blocks it';
  return undefined;
}

function reasonOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  const code = (error as NodeJS.ErrnoException).code;
  return code && !error.message.includes(code) ? `${error.message} (${code})` : error.message;
}
