// Asks the client of an operation about its machine: the question is a line of the response, and the answer a request
// of its own.
// Guarantees: only the credential of the operation can answer. Each answer is checked, and no more than one chunk of a
// stream is in memory.
import type { FastifyInstance } from 'fastify';
import { type Answer, answerPath, maxChunkBytes, type OperationLine, type Question } from '#api/user-protocol.ts';
import { errorCodes, PhotonError } from '#model/core/errors.ts';
import { isObject } from '#model/core/json.ts';
import type { PlacedInstance } from '#ops/core/agents.ts';
import type { CallerPorts } from '#ops/caller.ts';
import type { RouteAnswer } from '#plan/explain/doctor/ingress.ts';
import { isImageId } from '#plan/images/reference.ts';
import type { Random } from '#platform/ports.ts';
import type { Caller, Callers } from './callers.ts';

/** Throws the client's error, `invalid_argument` if the response is not valid, and `aborted` if the client has left. */
type Ask = <T>(question: Question, isValid: (value: unknown) => value is T) => Promise<T>;

export class Questions {
  readonly #random: Random;
  /** By credential and id. */
  readonly #open = new Map<string, (answer: unknown) => void>();

  constructor(app: FastifyInstance, { callers, random }: { callers: Callers; random: Random }) {
    this.#random = random;
    app.post<{ Params: { id: string } }>(
      answerPath(':id'),
      { onRequest: callers.admit, bodyLimit: 2 * maxChunkBytes },
      (request, reply) => {
        const take = this.#open.get(`${callers.of(request).credential} ${request.params.id}`);
        if (!take)
          throw new PhotonError('not_found', 'this controller has no such question', { next: 'Run the command again' });
        take(request.body);
        return reply.code(204).send();
      },
    );
  }

  /**
   * Returns the functions with which an operation reaches the client's machine, limited to those that the header
   * `offered` names. Each sends a question as a line of the response, and waits for the client's request with the
   * answer.
   */
  portsOf(
    offered: unknown,
    { credential, signal }: Caller,
    send: (line: OperationLine) => Promise<void>,
  ): CallerPorts<unknown> {
    const ask: Ask = async (question, isValid) => {
      const id = this.#random.hex(8);
      const { promise, resolve } = Promise.withResolvers<unknown>();
      const leave = (): void => resolve(undefined);
      this.#open.set(`${credential} ${id}`, resolve);
      signal.addEventListener('abort', leave);
      const [answer] = signal.aborted ? [] : await Promise.all([promise, send({ question, id })]);
      signal.removeEventListener('abort', leave);
      this.#open.delete(`${credential} ${id}`);
      if (signal.aborted) throw new PhotonError('aborted', 'the client has left');
      const { error, value }: Partial<Record<string, unknown>> = isObject(answer) ? answer : {};
      if (isValid(value)) return value;
      throw isObject(error)
        ? errorOf(error)
        : new PhotonError('invalid_argument', `the client's answer to ${question.what} is not valid`);
    };
    const names = String(offered).split(',');
    const { attach, ...ports } = askingPorts(ask);
    return {
      ...Object.fromEntries(Object.entries(ports).filter(([name]) => names.includes(name))),
      ...(names.includes('converse') && { attach }),
    };
  }
}

/** Converts an error that a client has sent, without trusting its fields. */
function errorOf({
  advice,
  code,
  detail,
}: Partial<Record<keyof Extract<Answer, { error: unknown }>['error'], unknown>>): PhotonError {
  const known = errorCodes.find((candidate) => candidate === code && candidate !== 'internal') ?? 'process_failed';
  return new PhotonError(
    known,
    isText(detail) ? detail : 'the client has failed',
    isText(advice) ? { next: advice } : {},
  );
}

const isText = (value: unknown): value is string => typeof value === 'string';
const isCount = (value: unknown): value is number => Number.isSafeInteger(value) && Number(value) >= 0;
const isNull = (value: unknown): value is null => value === null;
const isBoolean = (value: unknown): value is boolean => typeof value === 'boolean';
const isId = (value: unknown): value is string => isText(value) && isImageId(value);

function listOf<T>(isValid: (value: unknown) => value is T) {
  return (value: unknown): value is T[] => Array.isArray(value) && value.every(isValid);
}

function orNull<T>(isValid: (value: unknown) => value is T) {
  return (value: unknown): value is T | null => isNull(value) || isValid(value);
}

function isArchive(value: unknown): value is { sha256: string; bytes: number } {
  return (
    isObject(value) && isText(value['sha256']) && /^[0-9a-f]{64}$/.test(value['sha256']) && isCount(value['bytes'])
  );
}

function isRouteAnswer(value: unknown): value is RouteAnswer {
  if (!isObject(value)) return false;
  const { status, ...texts } = value;
  return Object.values(texts).every(isText) && (status === undefined ? 'problem' in texts : isCount(status));
}

/** Returns the functions with which an operation reaches the caller's machine. Each sends a question to the client. */
function askingPorts(ask: Ask): Required<Omit<CallerPorts<unknown>, 'local'>> {
  let streams = 0;
  async function* read(
    question: { what: 'read_path'; path: string } | { what: 'read_image'; image: string },
  ): AsyncGenerator<Uint8Array> {
    const next = { ...question, stream: streams++ };
    for (let text = await ask(next, orNull(isText)); text; text = await ask(next, orNull(isText)))
      yield Buffer.from(text, 'base64');
  }
  return {
    directories: {
      measure: async (path) => {
        const { bytes, sha256 } = await ask({ what: 'measure', path }, isArchive);
        return { bytes, sha256 };
      },
      read: (path) => read({ what: 'read_path', path }),
      isMissing: (path) => ask({ what: 'is_missing', previous_path: path }, isBoolean),
      writers: (path) => ask({ what: 'writers', path }, listOf(isText)),
    },
    findImage: async (image) => ({
      name: image,
      id: await ask({ what: 'image_id', image }, isId),
      arch: (await ask({ what: 'image_arch', image }, orNull(isText))) ?? undefined,
      open: async () => ({
        sizes: await ask({ what: 'image_sizes', image }, listOf(isCount)),
        read: () => read({ what: 'read_image', image }),
      }),
    }),
    fetchRoute: (request) => ask({ what: 'fetch_route', request }, isRouteAnswer),
    attach: ({ instance_id, node_id, service }: PlacedInstance) =>
      ask({ what: 'attach', instance: { instance_id, node_id, service } }, isNull),
    converse: async () => (await ask({ what: 'converse' }, orNull(isCount))) ?? undefined,
  };
}
