// Creates clients of the Docker engine, and lists the parts of its API that PhotonCloud uses.
// Guarantees: an error of a client names its request, so that it can tell what a proxy of the Docker socket refuses. No client
// follows a redirect: the library would do so over TCP, to any address that the path names.
import Docker from 'dockerode';

/** The client does not negotiate a version. Docker 20.10 and newer support this one. */
const apiVersion = 'v1.41';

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

export interface EngineRequest {
  method: string;
  /** With the version and the query. */
  path: string;
}

/** The family of a request: `CONTAINERS` for `/v1.41/containers/json`. */
export function familyOf({ path }: Pick<EngineRequest, 'path'>): string {
  const [, family = '', exec] = /^(?:\/v[\d.]+)?\/_?(\w+)(?:\/[^/]+\/(exec)\b)?/.exec(path) ?? [];
  return (exec ?? family).toUpperCase();
}

export interface ClientOptions {
  /** Default: DOCKER_HOST, or Docker's default socket. */
  socketPath?: string | undefined;
  /** How long an answer may pause; default: no limit. */
  timeout?: number;
  version?: string;
}

type Done = (error: object | null, answer: unknown) => void;

interface Modem {
  dial(request: EngineRequest, done: Done): void;
  buildRequest(options: object, context: { hijack?: boolean; openStdin?: boolean }, body: unknown, done: Done): void;
}

const attachHeaders = { Connection: 'Upgrade', Upgrade: 'tcp', 'Content-Length': 0 };

export function dockerClient({ socketPath, timeout, version = apiVersion }: ClientOptions): Docker {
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
  return docker;
}
