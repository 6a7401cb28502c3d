// Requests to Podman's socket, which serves two APIs: Docker's, and its own.
// Guarantees: an error has the status and the words that Docker has for the same problem.
import { statusOf, messageOf } from '#agent/drivers/docker/api/errors.ts';

/** A request as the client of Docker describes it. */
export interface Request {
  method: string;
  /** Without the version. It ends with `?` if `options` become its query. */
  path: string;
  options?: Record<string, unknown>;
  /** The body of an upload. */
  file?: unknown;
  /** The answer is the response itself, not its parsed body. */
  isStream?: boolean;
  statusCodes?: Record<number, true | string>;
  abortSignal?: AbortSignal | undefined;
}

type Send = <Answer>(request: Request) => Promise<Answer>;

export interface Apis {
  docker: Send;
  /** Paths start below `/libpod`. */
  libpod: Send;
}

export interface Dialer {
  dial(request: Request, done: (error: object | null, answer: unknown) => void): void;
}

/** Podman's message → Docker's message and status; the first match counts. */
const wordings: readonly [RegExp, string, number?][] = [
  [/^.*that name is already in use.*/s, '$&', 409],
  [/^.*can only kill running containers.*/s, 'the container is not running', 409],
  [/^.*requested ip address \S+ is already allocated.*/s, 'Address already in use'],
  [/^.*subnet (\S+) is already used.*/s, 'the subnet $1 is already in use'],
  [/^.*network with name or ID (\S+): network not found.*/s, 'network $1 not found'],
  [/^.*executable file `([^`]+)` not found.*/s, 'OCI runtime: exec: "$1": executable file not found'],
  [
    /^.*(?:statfs |stat(?:'ing file)? `)(\/[^`]{0,4096}?)`?: no such file or directory.*/is,
    'bind source path does not exist: $1',
  ],
];

/** Creates an error as the client of Docker throws it. */
export function failure(statusCode: number, message: string): Error {
  return Object.assign(new Error(message), { statusCode, json: { message } });
}

/** Converts an error of Podman to Docker's message and status for the same problem; unknown errors stay unchanged. */
function inDockersWords(thrown: object): object {
  const status = statusOf(thrown);
  const words = messageOf(thrown);
  const [pattern, wording = '', dockerStatus] = wordings.find(([pattern]) => pattern.test(words)) ?? [];
  return pattern && status !== undefined ? failure(dockerStatus ?? status, words.replace(pattern, wording)) : thrown;
}

/** Returns the functions that send requests to Podman's two APIs: Docker's, and its own. */
export function apisOf(dialDocker: Dialer['dial'], dialLibpod: Dialer['dial']): Apis {
  const statusCodes = { 200: true, 201: true, 204: true, 304: true } as const;
  const sender =
    (dial: Dialer['dial'], prefix: string): Send =>
    <Answer>(request: Request) =>
      new Promise<Answer>((resolve, reject) => {
        dial({ statusCodes, ...request, path: prefix + request.path }, (error, answer) =>
          error ? reject(inDockersWords(error)) : resolve(answer as Answer),
        );
      });
  return { docker: sender(dialDocker, ''), libpod: sender(dialLibpod, '/libpod') };
}
