// A call that the mesh agent could not make, with the error code for its caller.
import { STATUS_CODES } from 'node:http';
import { errorHeader, type MeshFailureCode, meshFailures } from '#client/failures.ts';
import { noteException } from '#platform/exceptions.ts';
import { asPhotonError } from '#model/core/errors.ts';

/** `message` is one line for users, in the response's body and the log. */
export class CallFailure extends Error {
  readonly code: MeshFailureCode;
  /** Of a request: the last instance that was tried. */
  instanceId: string | undefined;

  constructor(code: MeshFailureCode, message: string, options?: { cause?: unknown }) {
    super(message.replaceAll(/[\r\n]+/g, ' '), options);
    this.code = code;
  }

  get status(): number {
    return meshFailures[this.code].status;
  }

  get grpcStatus(): number {
    return meshFailures[this.code].grpc;
  }
}

export function asCallFailure(thrown: unknown): CallFailure {
  if (thrown instanceof CallFailure) return thrown;
  return new CallFailure('upstream_failed', asPhotonError(thrown).message, { cause: thrown });
}

/**
 * Returns the reason why a call ended. Anything but a CallFailure is a fault of this program, and counted as an
 * exception.
 */
export function thrownFailure(thrown: unknown): CallFailure {
  if (!(thrown instanceof CallFailure)) noteException('call', thrown);
  return asCallFailure(thrown);
}

/**
 * Returns the complete HTTP/1 response for a failure, as Latin-1 text whose body has the bytes of UTF-8. Without
 * `keep`, it announces that the connection closes. `bodiless` leaves the body out, as for a HEAD request.
 */
export function failureAnswer(failure: CallFailure, { keep, bodiless }: { keep: boolean; bodiless: boolean }): string {
  const body = `${failure.message}\n`;
  return (
    `HTTP/1.1 ${failure.status} ${STATUS_CODES[failure.status] ?? ''}\r\n${keep ? '' : 'connection: close\r\n'}` +
    `content-type: text/plain; charset=utf-8\r\ncontent-length: ${Buffer.byteLength(body)}\r\n${errorHeader}: ${failure.code}\r\n\r\n` +
    (bodiless ? '' : Buffer.from(body).toString('latin1'))
  );
}
