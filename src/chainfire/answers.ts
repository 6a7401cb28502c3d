// Responses to calls: messages in gRPC's frames, then a status; pages for HTTP requests that are not gRPC.
// Guarantees: a response of any length takes little memory and is sent as fast as the client reads it.
import { headerBlock } from '#http2/hpack.ts';
import type { Call } from './calls.ts';
import { codes, StatusError } from '#chainfire/data/errors.ts';
import { type Steps, turn } from '#chainfire/data/sliced-work.ts';
import type { EncodedList, Part } from './wire/encoded-list.ts';
import { type Draft, framed, type Message } from './wire/protobuf.ts';

/** The largest message that gRPC clients accept. */
const maxBytes = 2 ** 31 - 1;
const headers = { ':status': '200', 'content-type': 'application/grpc' };
const begun = headerBlock(headers);
const ended = headerBlock({ 'grpc-status': '0', 'grpc-message': '' });

export const begin = (call: Call): void => call.headers(begun);
export const end = (call: Call): void => call.end(ended);

export function send<T>(call: Call, type: Message<T>, answer: Draft<T>): void {
  for (const part of framed(type, answer).parts) {
    if (Buffer.isBuffer(part)) call.data(part);
    else for (const piece of part.pieces()) call.data(piece);
  }
}

/** Percent-encodes the characters that a header field cannot contain. */
const headerText = (text: string): string =>
  text.replace(/[^ -~]|%/gu, (character) =>
    [...Buffer.from(character)].map((byte) => `%${byte.toString(16).toUpperCase().padStart(2, '0')}`).join(''),
  );

/** Ends a call with an error status. `hasBegun` says that the response headers were sent already. */
export function fail(call: Call, { code, message }: StatusError, hasBegun = false): void {
  const status = { 'grpc-status': String(code), 'grpc-message': headerText(message) };
  call.end(headerBlock(hasBegun ? status : { ...headers, ...status }));
}

// ---------------------------------------------------------------- pages

/** The response to a request that is not gRPC. */
export interface Page {
  status: number;
  type: string;
  body: string;
}

/** `url`: the path with the query. Never rejects. */
export type Pages = (method: string, url: string) => Promise<Page>;

export function sendPage(call: Call, { status, type, body }: Page): void {
  call.headers(headerBlock({ ':status': String(status), 'content-type': type }));
  call.endWith(Buffer.from(body));
}

// ---------------------------------------------------------------- long responses

/** A response that takes many turns of the event loop to build and to send. */
export class LongAnswer<T> {
  readonly steps: Steps<Draft<T>>;
  /** Called when the response was sent or the client has canceled the call. */
  readonly release: () => void;

  constructor(steps: Steps<Draft<T>>, release: () => void) {
    this.steps = steps;
    this.release = release;
  }
}

/** Computes a long response in steps and sends it in parts. It calls `release` in any case. */
export async function sendLong<T>(
  call: Call,
  type: Message<T>,
  { steps, release }: LongAnswer<T>,
  failed: (thrown: unknown) => StatusError,
): Promise<void> {
  let hasBegun = false;
  try {
    const answer = await runSteps(call, steps);
    if (!answer) return;
    const parts = partsOf(type, answer);
    begin(call);
    hasBegun = true;
    for (const part of parts) await (Buffer.isBuffer(part) ? call.data(part) : sendPieces(call, part));
    // The client's next long response waits until this one was read.
    await call.drained();
    end(call);
  } catch (thrown) {
    fail(call, failed(thrown), hasBegun);
  } finally {
    release();
  }
}

/**
 * Runs the steps of a response, one in each turn of the event loop. Returns their result, or undefined if the client
 * cancels the call.
 */
async function runSteps<T>(call: Call, steps: Steps<T>): Promise<T | undefined> {
  for (;;) {
    await turn();
    if (call.isOver) return undefined;
    const step = steps.next();
    if (step.done) return step.value;
  }
}

/**
 * Encodes a response as a gRPC message, in parts. Throws StatusError, with gRPC's text, if the message is longer than
 * clients accept.
 */
function partsOf<T>(type: Message<T>, answer: Draft<T>): Part[] {
  const { length, parts } = framed(type, answer);
  if (length <= maxBytes) return parts;
  throw new StatusError(
    codes.resourceExhausted,
    `grpc: trying to send message larger than max (${length} vs. ${maxBytes})`,
  );
}

/** Sends a list piece by piece, each after the client has read the previous one. Stops if the call is cancelled. */
async function sendPieces(call: Call, part: EncodedList): Promise<void> {
  const pieces = part.pieces();
  for (;;) {
    await call.drained();
    await turn();
    const piece = call.isOver ? undefined : pieces.next();
    if (!piece || piece.done) return;
    call.data(piece.value);
  }
}
