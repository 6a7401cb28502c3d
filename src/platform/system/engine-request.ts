// Reads from the API of Docker or Podman, for commands that need no client library.
import { PhotonError } from '#model/core/errors.ts';
import { type EngineVersion, negotiateApi } from '#plan/apps/instances/engine-api.ts';
import { exchange } from '#platform/net/http-request.ts';

type Answer = Record<string, unknown>;

/**
 * Returns the engine's answer to `GET /version`, even if no version of the API is common. Throws `engine_unreachable`.
 */
export function readEngineVersion(socketPath: string): Promise<Answer & EngineVersion> {
  return read(socketPath, '/version');
}

/**
 * Reads a path with the newest version of the API that both sides support. Throws `engine_unreachable` if that fails,
 * or there is none.
 */
export async function askEngine<T = Answer>(socketPath: string, path: string, engine?: EngineVersion): Promise<T> {
  return read(socketPath, `/v${negotiateApi(engine ?? (await readEngineVersion(socketPath)))}${path}`);
}

/** Checks whether a proxy of the socket refuses to get a path. Throws if the socket does not respond. */
export async function isForbidden(socketPath: string, path: string, engine: EngineVersion): Promise<boolean> {
  const { status } = await get(socketPath, `/v${negotiateApi(engine)}${path}`);
  return status === 403;
}

function get(socketPath: string, path: string) {
  return exchange({ socketPath, path, headers: { host: 'docker' } }, { timeoutMs: 5000, maxAnswerBytes: 4_000_000 });
}

/** Gets a path of the container engine's API, and returns the parsed response. */
async function read<T>(socketPath: string, path: string): Promise<T> {
  try {
    const { status, text } = await get(socketPath, path);
    // Such as from a proxy of the socket, which may refuse a part of the API.
    if (status !== 200) throw new Error(`GET ${path} was answered with status ${status}`);
    return JSON.parse(text) as T;
  } catch (cause) {
    throw new PhotonError('engine_unreachable', `could not ask the engine: ${(cause as Error).message}`, {
      where: socketPath,
      cause,
    });
  }
}
