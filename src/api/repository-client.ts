// Reaches the repository of an order through the controllers, which have the keys of its target.
// Guarantees: each new connection goes to the first controller that accepts it, so restic's retries outlast the loss of
// one.
import { Agent } from 'node:http';
import type { Socket } from 'node:net';
import { urlToHttpOptions } from 'node:url';
import { callbackify } from 'node:util';
import { PhotonError } from '#model/core/errors.ts';
import { openResponse, readBody } from '#platform/net/http-request.ts';
import { contentOf, type RestServer, sendRest } from '#platform/net/rest-relay.ts';
import { ResticUnfinished } from '#platform/system/restic.ts';
import { parseFields, controllerError, unreachable } from './client.ts';
import { paths, repositoryProtocol } from './protocol.ts';
import { apisOf, combinedError, type SignerOptions } from './signer-client.ts';

const timeoutMs = 15_000;
const idleMs = 10_000;

/** Returns the server of the order's repository. Idle connections close by themselves, the others after `signal`. */
export function reachRepository(options: SignerOptions, orderId: string, signal: AbortSignal): RestServer {
  const agent = new Agent({ keepAlive: true, timeout: idleMs });
  agent.createConnection = (_, done = () => undefined) => {
    callbackify(connect)(options, orderId, done);
    return undefined;
  };
  return (request) => sendRest({ agent, signal }, request);
}

/**
 * Lets a controller open the repository, and create it for a backup. Throws `api_unreachable` if a retry may succeed,
 * `ResticUnfinished` if the target is unreachable, `not_found` if it lacks the repository, otherwise `process_failed`.
 */
export async function openThroughController(server: RestServer): Promise<void> {
  const response = await server({ method: 'POST', path: repositoryProtocol.open }).catch((error: unknown) => {
    throw error instanceof PhotonError ? error : unreachable('the controller', error);
  });
  await contentOf(response);
  const { status, reason = '' } = response;
  if (status === repositoryProtocol.unfinished) throw new ResticUnfinished('process_failed', reason);
  if (status === repositoryProtocol.missing) throw new PhotonError('not_found', reason);
  if (status !== 200) throw new PhotonError(status < 500 ? 'process_failed' : 'api_unreachable', reason);
}

/** Opens a connection to the backup repository of an order, through the first controller that accepts it. */
async function connect(options: SignerOptions, orderId: string): Promise<Socket> {
  const { bundlePem: ca, certPem: cert, keyPem: key } = await options.credentials();
  const headers = { connection: 'upgrade', upgrade: repositoryProtocol.name };
  const problems: PhotonError[] = [];
  for (const api of apisOf(options)) {
    try {
      const url = urlToHttpOptions(new URL(`${paths.repository}?order_id=${orderId}`, api));
      const { response, socket } = await openResponse(
        { ...url, protocol: 'https:', ca, cert, key, minVersion: 'TLSv1.3', headers },
        timeoutMs,
      );
      if (socket) {
        options.onAnswer?.(api, []);
        return (socket as Socket).setKeepAlive(true, idleMs).setNoDelay();
      }
      const fields = parseFields(await readBody(response, { timeoutMs, maxAnswerBytes: 65_536 }));
      problems.push(controllerError(api, { status: response.statusCode ?? 0, fields }));
    } catch (error) {
      problems.push(unreachable(api, error));
    }
  }
  throw problems.find(({ code }) => code !== 'api_unreachable') ?? combinedError(problems);
}
