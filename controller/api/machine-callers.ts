// Finds out which node a request is from, and answers the requests of machines that fail.
// Guarantees: each refusal is logged with its reason and request id, and counted in the audit log, never with a secret.
// Only errors in the request itself are explained to the caller.
import { X509Certificate } from 'node:crypto';
import type { TLSSocket } from 'node:tls';
import type { FastifyRequest } from 'fastify';
import { commandLine } from '#model/core/advice.ts';
import { senderOf } from '#model/core/address.ts';
import { asPhotonError, type ErrorCode, type PhotonError } from '#model/core/errors.ts';
import { unlessThrown } from '#model/core/unless-thrown.ts';
import type { CaDirectory } from '#pki/ca/ca-directory.ts';
import { type PeerVerdict, presentedLeaf, verifyPeer } from '#pki/verify.ts';
import { readCertificate } from '#pki/x509/certificate.ts';
import { nodeDeleted } from '#plan/certificates/revocation.ts';
import { FailureLimit } from '#platform/net/rate-limit.ts';
import type { ClusterPorts, Log } from '#platform/ports.ts';
import type { ClusterCache } from '#controller/certificates/cluster-cache.ts';
import type { Refusals } from '#controller/certificates/handshake-refusals.ts';
import { SpentToken, WrongToken } from '#controller/nodes/join.ts';

const maxIssuers = 4096;

export type ApiOutcome = 'issued' | 'waiting' | 'unauthenticated' | 'limited' | 'refused' | 'failed';

export interface MachineCallersOptions extends Pick<ClusterPorts, 'clock' | 'clusterId' | 'log'> {
  authorities: CaDirectory;
  known: ClusterCache;
  refusals: Refusals;
  /** Called once for each request to join or for a certificate. */
  onOutcome?: (outcome: ApiOutcome) => void;
}

/** A node that was authenticated by its certificate. */
export interface NodeCaller {
  nodeId: string;
  spiffeId: string;
  fingerprint: string;
  /** Set if the certificate may only be used to replace itself. */
  flaw: 'revoked' | 'not_yet_valid' | undefined;
}

export interface Answer {
  status: number;
  body?: object;
}

export const limited: Answer = { status: 429, body: { code: 'api_denied', message: 'denied' } };

export class MachineCallers {
  readonly #options: MachineCallersOptions;
  readonly #failures: FailureLimit;
  /** By fingerprint of a node's certificate. */
  readonly #issuers = new Map<string, string>();

  constructor(options: MachineCallersOptions) {
    this.#options = options;
    this.#failures = new FailureLimit({ clock: options.clock, burst: 20, refillMs: 3000, maxAddresses: 4096 });
  }

  /**
   * Returns the id of the node that a connection belongs to, if that is certain now. Its requests are checked again.
   */
  nodeOf(socket: TLSSocket): string | undefined {
    return unlessThrown(() => this.callerOf(socket, true).nodeId);
  }

  /** Logs a connection that ended before a request. */
  dropped(remote: string, reason: string): void {
    if (this.#failures.fail(senderOf(remote)) !== 'limited')
      this.#options.log.warn({ remote, reason }, 'dropped an API connection');
  }

  /**
   * Authenticates the caller by its certificate. Only a request that `mayReplace` it can use one that is revoked with a
   * reissue, or that a wrong clock has dated into the future. Throws `Unauthenticated`.
   */
  callerOf(socket: TLSSocket, mayReplace = false): NodeCaller {
    const { authorities, known, clusterId, clock } = this.#options;
    const rules = {
      anchors: [],
      clusterId,
      now: clock.now(),
      tls: {
        authorized: socket.authorized,
        error: socket.authorizationError === undefined ? undefined : String(socket.authorizationError),
      },
    };
    const chain = presentedLeaf(socket);
    const verdictNow = verifyPeer(chain, { ...rules, revoked: new Set<string>() });
    const isEarly = mayReplace && !verdictNow.ok && verdictNow.reason === 'not_yet_valid';
    const verdict = isEarly ? this.#verifyAtStart(chain[0] as Buffer) : verdictNow;
    if (!verdict.ok) throw new Unauthenticated(verdict.reason, 'anonymous');
    const { identity, spiffeId: id, fingerprintSha256: fingerprint } = verdict;
    // TLS has checked the chain when the connection began, and against all roots in the directory: one of them may be
    // retired by now.
    const issuer = this.#issuerOf(chain[0] as Buffer, fingerprint);
    if (!authorities.trusted().some(({ issuing }) => issuing.caId === issuer))
      throw new Unauthenticated('untrusted_ca', 'anonymous');
    if (identity.kind !== 'node') throw new Unauthenticated('wrong_kind', id);
    const revoked = known.revoked.has(fingerprint);
    const record = known.revocationOf(fingerprint);
    if (revoked && (!record || record.reissue === false))
      throw new Unauthenticated('revoked', id, joinAgain(identity.name, record?.reason));
    if (revoked && !mayReplace) throw new Unauthenticated('revoked', id);
    const caller = { nodeId: identity.name, spiffeId: id, fingerprint };
    if (isEarly) return { ...caller, flaw: 'not_yet_valid' };
    return { ...caller, flaw: revoked ? 'revoked' : undefined };
  }

  /** Repeats all checks of a certificate for the time at which it begins: TLS reports only one of its faults. */
  #verifyAtStart(leaf: Buffer): PeerVerdict {
    const { authorities, clusterId } = this.#options;
    const anchors = authorities.trusted().map(({ issuing }) => issuing.certificate);
    return verifyPeer([leaf], { anchors, clusterId, now: readCertificate(leaf).notBefore, revoked: new Set<string>() });
  }

  /**
   * Returns the id of the CA that signed this certificate. Cached: finding it costs a signature, and nodes keep a
   * certificate for weeks.
   */
  #issuerOf(leaf: Buffer, fingerprint: string): string | undefined {
    const known = this.#issuers.get(fingerprint);
    if (known !== undefined) return known;
    const certificate = new X509Certificate(leaf);
    const { authorities } = this.#options;
    const found = authorities.trusted().find(({ issuing }) => certificate.verify(issuing.certificate.publicKey))
      ?.issuing.caId;
    if (this.#issuers.size >= maxIssuers) this.#issuers.clear();
    if (found !== undefined) this.#issuers.set(fingerprint, found);
    return found;
  }

  logOf(request: FastifyRequest): Log {
    return this.#options.log.child({ request_id: request.id, remote: remoteOf(request) });
  }

  /**
   * Converts the error of a machine's request into a response, and logs and counts it. A refusal (4xx) is also audited.
   */
  refusal(thrown: unknown, request: FastifyRequest): Answer {
    const requestId = request.id;
    const remote = remoteOf(request);
    const log = this.logOf(request);
    const { refusals, onOutcome } = this.#options;
    if (thrown instanceof WrongToken || thrown instanceof Unauthenticated)
      return this.#unauthenticated(thrown, request);
    const error = asPhotonError(thrown);
    const answer = answerOf(error, requestId);
    onOutcome?.(answer.status < 500 ? 'refused' : 'failed');
    if (answer.status >= 500) log.error({ reason: error.code, err: error }, 'could not respond to a request');
    else {
      log.warn({ reason: error.code, err: error }, 'refused a request');
      const what =
        error instanceof SpentToken
          ? { action: 'token_refused', reason: error.message }
          : { action: 'certificate_refused', reason: error.code };
      refusals.note({ actor: 'anonymous', subject: remote, ...what });
    }
    return answer;
  }

  /**
   * Responds 401 to a caller with a wrong token or certificate, and audits it. After many failures, it responds 429.
   */
  #unauthenticated(thrown: WrongToken | Unauthenticated, request: FastifyRequest): Answer {
    const remote = remoteOf(request);
    const { refusals, onOutcome } = this.#options;
    const [action, reason, actor] =
      thrown instanceof Unauthenticated
        ? ['certificate_refused', thrown.reason, thrown.actor]
        : ['token_refused', 'wrong_token', 'anonymous'];
    refusals.note({ actor, action, subject: remote, reason });
    const counted = this.#failures.fail(senderOf(remote));
    onOutcome?.(counted === 'limited' ? 'limited' : 'unauthenticated');
    if (counted === 'limited') return limited;
    const more = counted === 'last' ? '; further failures from this address get 429 and are not logged for now' : '';
    this.logOf(request).warn({ reason }, `refused an unauthenticated caller${more}`);
    const details = thrown instanceof Unauthenticated ? thrown.details : undefined;
    return { status: 401, body: { code: 'api_denied', message: 'denied', ...details, request_id: request.id } };
  }
}

/**
 * Returns the response for a node with a revoked certificate, which must join again. A secured store no longer lets it
 * read the reason.
 */
function joinAgain(nodeId: string, reason: string | undefined): object {
  const next = `To have this machine join again: ${commandLine('createToken', { node: nodeId, replace: true })}`;
  const message =
    reason === nodeDeleted
      ? 'an operator deleted this node'
      : `the certificate of the node ${nodeId} is revoked and will not be replaced`;
  return { code: 'identity_revoked', message, next };
}

/** The caller is not a node of this cluster, or no longer. */
export class Unauthenticated extends Error {
  readonly reason: string;
  readonly actor: string;
  /** Additional fields of the response. */
  readonly details: object | undefined;

  constructor(reason: string, actor: string, details?: object) {
    super(reason);
    this.reason = reason;
    this.actor = actor;
    this.details = details;
  }
}

/** Codes for errors in the request itself. */
const requestErrors: ReadonlySet<ErrorCode> = new Set([
  'invalid_argument',
  'too_large',
  'certificate_invalid',
  'identity_taken',
]);

/**
 * Returns the HTTP response for an error. The caller learns only of faults in its request; other reasons appear only in
 * the log.
 */
function answerOf(error: PhotonError, requestId: string): Answer {
  const seeLog = `; see the controller's log (request ${requestId})`;
  if (requestErrors.has(error.code)) {
    const status = error.code === 'too_large' ? 413 : error.code === 'identity_taken' ? 409 : 400;
    return { status, body: { code: error.code, message: error.message, next: error.next, request_id: requestId } };
  }
  if (error.code === 'api_denied')
    return { status: 403, body: { code: 'api_denied', message: `refused${seeLog}`, request_id: requestId } };
  return {
    status: 503,
    body: { code: 'api_unreachable', message: `not possible now${seeLog}`, request_id: requestId },
  };
}

export function remoteOf(request: FastifyRequest): string {
  return (request.socket.remoteAddress ?? 'unknown').replace(/^::ffff:|%.*/g, '');
}
