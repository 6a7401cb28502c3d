// The error catalog: every failure that an operator or a program may have to act on has a code here.
// Guarantees: a code has exactly one class and one exit code. Callers match on `code` or `class`, never on text.
import { type Advice, asAdvice } from './advice.ts';

/** How a program may react to an error: retry, read and decide again, reject the input, or stop. */
export type ErrorClass = 'retryable' | 'conflict' | 'invalid' | 'terminal';

const catalog = {
  invalid_record: 'invalid',
  invalid_argument: 'invalid',
  invalid_config: 'invalid',
  too_large: 'invalid',
  unsupported: 'invalid',
  unconfirmed: 'invalid',
  build_needed: 'invalid',
  not_found: 'terminal',
  already_exists: 'conflict',
  conflict: 'conflict',
  fenced: 'conflict',
  store_unreachable: 'retryable',
  store_timeout: 'retryable',
  store_full: 'retryable',
  store_denied: 'terminal',
  store_compacted: 'retryable',
  store_foreign: 'terminal',
  store_unsupported: 'terminal',
  lease_lost: 'retryable',
  identity_taken: 'conflict',
  engine_unreachable: 'retryable',
  engine_failed: 'retryable',
  image_missing: 'retryable',
  port_taken: 'retryable',
  unit_broken: 'retryable',
  disk_full: 'retryable',
  mount_missing: 'retryable',
  copy_missing: 'retryable',
  files_missing: 'retryable',
  process_failed: 'retryable',
  policy_refused: 'terminal',
  filter_failed: 'retryable',
  caddy_unreachable: 'retryable',
  caddy_refused: 'retryable',
  api_unreachable: 'retryable',
  api_denied: 'terminal',
  git_unreachable: 'retryable',
  git_denied: 'terminal',
  host_key_changed: 'terminal',
  too_many_requests: 'retryable',
  certificate_invalid: 'terminal',
  clock_skew: 'retryable',
  identity_revoked: 'terminal',
  mesh_unknown_service: 'terminal',
  mesh_no_endpoint: 'retryable',
  mesh_denied: 'terminal',
  mesh_upstream_failed: 'retryable',
  timeout: 'retryable',
  aborted: 'terminal',
  internal: 'terminal',
} as const satisfies Record<string, ErrorClass>;

export type ErrorCode = keyof typeof catalog;
export const errorCodes = Object.keys(catalog) as readonly ErrorCode[];

/**
 * Exit codes of every program: 0 success, 1 failure, 2 usage or invalid input, 3 timeout, 4 conflict, 130 interrupted.
 */
export const exitCodes = { done: 0, failed: 1, invalid: 2, timedOut: 3, conflict: 4, interrupted: 130 } as const;

/** What programs read of a failure instead of its message. */
export interface ErrorFacts {
  address?: string;
  port?: number;
  image?: string;
  /** Requires a login, or another one. */
  registry?: string;
  path?: string;
  /** Names or paths of the copies that the node lacks. */
  volumes?: string[];
  /** A program that does not exist on the node, or in the image. */
  command?: string;
  /** The rule of the node's policy that refuses an instance, and what it refuses. */
  rule?: string;
  value?: string;
  /** The public key that a git server must accept. */
  deployKey?: string;
  /** The operator's next step, if this failure needs another than its code. */
  advice?: string;
}

export interface ErrorDetails {
  facts?: ErrorFacts;
  /** The place of the fault: a file, key, address or JSON path. */
  where?: string | undefined;
  /** The value or state that was expected. */
  expected?: string | undefined;
  /** What the operator can do about it. */
  next?: string | Advice | undefined;
  cause?: unknown;
}

/** A failure with a code of the catalog and a message for the operator. */
export class PhotonError extends Error {
  override readonly name = 'PhotonError';
  readonly code: ErrorCode;
  readonly where: string | undefined;
  readonly expected: string | undefined;
  /** The text of the advice. */
  readonly next: string | undefined;
  readonly facts: ErrorFacts;
  readonly #advice: Advice | undefined;

  constructor(code: ErrorCode, message: string, details: ErrorDetails = {}) {
    super(message, details.cause === undefined ? undefined : { cause: details.cause });
    this.code = code;
    this.where = details.where;
    this.expected = details.expected;
    this.#advice = details.next === undefined ? undefined : asAdvice(details.next);
    this.next = this.#advice?.text;
    this.facts = details.facts ?? {};
  }

  /** What the operator can do about it. Pass this on, not `next`, to keep its actions. */
  get advice(): Advice | undefined {
    return this.#advice;
  }

  get class(): ErrorClass {
    return catalog[this.code];
  }

  get exitCode(): number {
    if (this.code === 'timeout') return exitCodes.timedOut;
    if (this.class === 'invalid') return exitCodes.invalid;
    if (this.class === 'conflict') return exitCodes.conflict;
    return exitCodes.failed;
  }

  /** Formats the error as one line for users: where, what failed, what was expected, what to do next. */
  explain(): string {
    const text = this.describe();
    if (!this.next) return text;
    // Foreign text may end in a full stop, and a suggestion ends in a question mark.
    return /[.?]$/.test(text) ? `${text} ${this.next}` : `${text}. ${this.next}`;
  }

  /** Formats the error as one line, without the next step. */
  describe(): string {
    const where = this.where ? `${this.where}: ` : '';
    return where + (this.expected ? `${this.message.replace(/\.$/, '')}; expected ${this.expected}` : this.message);
  }
}

/** Turns any thrown value into a PhotonError, with code `internal` if it was none. */
export function asPhotonError(thrown: unknown): PhotonError {
  if (thrown instanceof PhotonError) return thrown;
  const message = thrown instanceof Error ? thrown.message : String(thrown);
  return new PhotonError('internal', message, { cause: thrown });
}
