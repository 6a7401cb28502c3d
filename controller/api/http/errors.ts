// Turns errors into the responses of RFC 9457.
// Guarantees: the text of an unexpected exception appears only in the log.
import { STATUS_CODES } from 'node:http';
import type { FastifyRequest } from 'fastify';
import type { ApiError } from '#api/user-protocol.ts';
import { adviceFields } from '#model/core/advice.ts';
import { asPhotonError, type ErrorClass, type ErrorCode, PhotonError } from '#model/core/errors.ts';
import { GrantNeeded } from '#ops/write/grant-requests.ts';
import type { Log } from '#platform/ports.ts';

/** An error whose status does not follow from its code. */
export class HttpError extends PhotonError {
  readonly status: number;

  constructor(status: number, ...args: ConstructorParameters<typeof PhotonError>) {
    super(...args);
    this.status = status;
  }
}

const statusByClass: Record<ErrorClass, number> = { invalid: 400, conflict: 409, terminal: 422, retryable: 503 };
const statusByCode: Partial<Record<ErrorCode, number>> = {
  api_denied: 403,
  store_denied: 403,
  policy_refused: 403,
  not_found: 404,
  too_large: 413,
  too_many_requests: 429,
  internal: 500,
  timeout: 504,
};

/** Converts an error to the body of its response. An unexpected exception is logged, and its text is not sent. */
export function apiErrorOf(thrown: unknown, { id }: Pick<FastifyRequest, 'id'>, log: Log): ApiError {
  const error = asPhotonError(fromFastify(thrown));
  const { advice, code, expected, facts, where } = error;
  const status = error instanceof HttpError ? error.status : (statusByCode[code] ?? statusByClass[error.class]);
  const fields = {
    type: `urn:photoncloud:error:${code}`,
    title: STATUS_CODES[status] ?? '',
    status,
    code,
    request_id: id,
  };
  if (code === 'internal') {
    log.error({ request_id: id, err: error }, 'could not respond to a request');
    return { ...fields, detail: 'the controller failed', advice: `See the controller's log, request ${id}` };
  }
  return {
    ...fields,
    detail: error.message,
    ...(where !== undefined && { path: where }),
    ...(expected !== undefined && { expected }),
    ...adviceFields(advice),
    ...(facts.deployKey !== undefined && { deploy_key: facts.deployKey }),
    ...(error instanceof GrantNeeded && { grant_needed: { requests: [...error.requests], may_grant: error.mayGrant } }),
  };
}

/** Converts fastify's own refusals of a body that is too large, no JSON, or of another type. */
export function fromFastify(thrown: unknown): unknown {
  if (
    !(thrown instanceof Error) ||
    !('statusCode' in thrown) ||
    typeof thrown.statusCode !== 'number' ||
    thrown.statusCode >= 500
  )
    return thrown;
  return new HttpError(thrown.statusCode, thrown.statusCode === 413 ? 'too_large' : 'invalid_argument', thrown.message);
}
