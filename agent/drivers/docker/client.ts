// Creates clients of the Docker engine, and lists the parts of its API that PhotonCloud uses.
// Guarantees: an error of a client names its request, so that it can tell what a proxy of the Docker socket refuses. No client
// follows a redirect: the library would do so over TCP, to any address that the path names.
import Docker from 'dockerode';
import type { EngineRequest } from './errors.ts';
import { speakPodman } from './podman/dialect.ts';
import type { Dialer } from './podman/requests.ts';

/** The client does not negotiate a version. Docker 20.10 and newer support this one. */
const apiVersion = 'v1.41';
/** Of Podman's own API. */
const libpodVersion = 'v4.0.0';

/**
 * Families of the API, as proxies of the Docker socket name them, with their methods. Tests refuse all other requests, and compare this list
 * with docs/settings.md, where operators find it. Not EXEC: only a person's command uses it, and a proxy may deny it.
 */
export const usedApi: Readonly<Record<string, readonly string[]>> = {
  CONTAINERS: ['GET', 'POST', 'PUT', 'DELETE'],
  EVENTS: ['GET'],
  IMAGES: ['GET', 'POST', 'DELETE'],
  INFO: ['GET'],
  NETWORKS: ['GET', 'POST', 'DELETE'],
  PING: ['GET'],
  VERSION: ['GET'],
  VOLUMES: ['GET', 'POST', 'DELETE'],
};

/** How to reach the engine. */
export interface EngineSocket {
  /** Default: DOCKER_HOST, or Docker's default socket. */
  socketPath?: string | undefined;
  isPodman?: boolean | undefined;
}

export interface ClientOptions extends EngineSocket {
  /** How long an answer may pause; default: no limit. */
  timeout?: number | undefined;
  version?: string;
}

type Done = (error: object | null, answer: unknown) => void;

interface Modem {
  dial(request: EngineRequest, done: Done): void;
  buildRequest(options: object, context: { hijack?: boolean; openStdin?: boolean }, body: unknown, done: Done): void;
}

const attachHeaders = { Connection: 'Upgrade', Upgrade: 'tcp', 'Content-Length': 0 };

export function dockerClient({ isPodman, socketPath, timeout, version = apiVersion }: ClientOptions): Docker {
  const docker = new Docker({ version, ...(socketPath !== undefined && { socketPath }), ...(timeout !== undefined && { timeout }) });
  const modem = docker.modem as object as Modem;
  const dial = modem.dial.bind(modem);
  modem.dial = (request, done) =>
    dial(request, (error, answer) => {
      const { method, path } = request;
      done(error && Object.assign(error, { request: { method, path } satisfies EngineRequest }), answer);
    });
  const build = modem.buildRequest.bind(modem);
  // The client repeats the query in the body. HAProxy upgrades no connection whose request has a body. Only EXEC needs one.
  modem.buildRequest = (request, context, body, done) =>
    context.hijack && context.openStdin
      ? build({ ...request, maxRedirects: 0, headers: attachHeaders }, { ...context, openStdin: false }, undefined, done)
      : build({ ...request, maxRedirects: 0 }, context, body, done);
  if (isPodman) speakPodman(modem, dockerClient({ socketPath, timeout, version: libpodVersion }).modem as object as Dialer);
  return docker;
}
