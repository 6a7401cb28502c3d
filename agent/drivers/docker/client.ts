// Creates clients of the Docker engine, and lists the parts of its API that PhotonCloud uses.
// Guarantees: an error of a client names its request, so that it can tell what a proxy of the Docker socket refuses. No
// client follows a redirect: the library would do so over TCP, to any address that the path names. All clients of a
// socket use one version of the API, which they negotiate at the first request, and again if the engine refuses it or
// the connection fails.
import { callbackify, promisify } from 'node:util';
import Docker from 'dockerode';
import { type EngineVersion, negotiateApi } from '#plan/apps/instances/engine-api.ts';
import { type EngineRequest, isVersionRefused, statusOf } from '#agent/drivers/docker/api/errors.ts';
import { imageReaderOf } from '#agent/drivers/docker/api/image-responses.ts';
import { speakPodman } from './podman/dialect.ts';
import type { Dialer, Request } from './podman/requests.ts';

/** Of Podman's own API. */
const libpodVersion = 'v4.0.0';

/** How to reach the engine. */
export interface EngineSocket {
  /** Default: DOCKER_HOST, or Docker's default socket. */
  socketPath?: string | undefined;
  isPodman?: boolean | undefined;
}

export interface ClientOptions extends EngineSocket {
  /** How long an answer may pause; default: no limit. */
  timeout?: number | undefined;
}

type Done = (error: object | null, answer: unknown) => void;

interface Modem {
  dial(request: Request, done: Done): void;
  buildRequest(options: object, context: { hijack?: boolean; openStdin?: boolean }, body: unknown, done: Done): void;
}

const attachHeaders = { Connection: 'Upgrade', Upgrade: 'tcp', 'Content-Length': 0 };

/** The negotiated version of the API, by the path of the socket. */
const versions = new Map<string | undefined, string>();

/**
 * Creates a client for Docker or Podman that negotiates the API version, and does so again if the engine refuses it.
 */
export function dockerClient(options: ClientOptions): Docker {
  const docker = plainClient(options);
  const modem = docker.modem as object as Modem;
  const dial = promisify(modem.dial.bind(modem));
  const send = async (request: Request, mayRepeat: boolean): Promise<unknown> => {
    const version = versions.get(options.socketPath) ?? (await negotiate(options, request.abortSignal));
    try {
      return await dial({ ...request, path: `/v${version}${request.path}` });
    } catch (error) {
      const isRefused = isVersionRefused(error);
      if (isRefused || (statusOf(error) === undefined && !request.abortSignal?.aborted)) forgetApiVersion(options);
      // The engine has not acted on a request whose version it refuses.
      if (isRefused && mayRepeat) return send(request, false);
      throw error;
    }
  };
  // An upload can be read only once.
  modem.dial = callbackify((request: Request) => send(request, request.file === undefined));
  if (options.isPodman) speakPodman(modem, plainClient(options, libpodVersion).modem as object as Dialer);
  return docker;
}

/** Returns the version of the API that the clients of this socket use, such as `1.44`. */
export async function apiVersionOf(options: ClientOptions): Promise<string> {
  return versions.get(options.socketPath) ?? negotiate(options);
}

/** Makes the next request negotiate again. Call it if the engine may have been upgraded. */
export function forgetApiVersion({ socketPath }: EngineSocket): void {
  versions.delete(socketPath);
}

/** Chooses the API version from `/version`: a ping would not show the oldest version that the engine accepts. */
async function negotiate(options: ClientOptions, abortSignal?: AbortSignal): Promise<string> {
  const modem = plainClient(options).modem as object as Modem;
  const answer = await promisify(modem.dial.bind(modem))({
    method: 'GET',
    path: '/version',
    statusCodes: { 200: true },
    abortSignal,
  });
  const version = negotiateApi(answer as EngineVersion);
  versions.set(options.socketPath, version);
  return version;
}

/**
 * Creates a client with a fixed API version. It follows no redirects, limits the size of responses about images, and
 * names the request in its errors.
 */
function plainClient({ socketPath, timeout }: ClientOptions, version?: string): Docker {
  const docker = new Docker({
    version,
    ...(socketPath !== undefined && { socketPath }),
    ...(timeout !== undefined && { timeout }),
  });
  const modem = docker.modem as object as Modem;
  const dial = modem.dial.bind(modem);
  modem.dial = (request, done) => {
    const { method, path } = request;
    const imageReader = imageReaderOf(request);
    dial(imageReader ? { ...request, isStream: true } : request, (error, answer) => {
      if (imageReader && !error) callbackify(imageReader)(answer as AsyncIterable<Buffer>, done);
      else done(error && Object.assign(error, { request: { method, path } satisfies EngineRequest }), answer);
    });
  };
  const build = modem.buildRequest.bind(modem);
  // For an attach, the client repeats the query in the body, and HAProxy upgrades no connection whose request has a
  // body. So the body is dropped. Only EXEC needs one.
  modem.buildRequest = (request, context, body, done) =>
    context.hijack && context.openStdin
      ? build(
          { ...request, maxRedirects: 0, headers: attachHeaders },
          { ...context, openStdin: false },
          undefined,
          done,
        )
      : build({ ...request, maxRedirects: 0 }, context, body, done);
  return docker;
}
