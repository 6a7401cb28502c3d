// Asks a controller to let this machine join, once the machine has found the root.
// Guarantees: trusts only that root; checks the new certificate like any other. Fails with `api_unreachable` (a retry
// may succeed) or `api_denied`.
import type { Clock, SignedCertificate } from '#platform/ports.ts';
import { PhotonError } from '#model/core/errors.ts';
import { type ApiAnswer, callApi, controllerError } from './client.ts';
import { type ClusterFacts, type JoinAnswer, type JoinRequest, paths } from './protocol.ts';
import { readCertificateAnswer } from './signer-client.ts';

export type JoinOutcome =
  | {
      joined: true;
      nodeId: string;
      cluster: ClusterFacts;
      certificate: SignedCertificate;
      wireguard: JoinAnswer['wireguard'];
    }
  /** The machine must ask again with its key for the mesh in this range. */
  | { joined: false; wireguardRange: string }
  /** An operator must approve the machine first. */
  | { joined: false; retryAfterMs: number; keySha256: string };

/** The answer lists all peers. */
const maxMeshBytes = 2 ** 24;

/**
 * Sends one join request to a controller. Returns the node's id and certificate, or else that the machine must ask
 * again: with a WireGuard key (428), or after an operator's approval (202). Throws the controller's refusal, with the
 * advice `next` if it refuses the credentials.
 */
export async function askToJoin(
  api: string,
  request: JoinRequest,
  { rootPem, clock, next, timeoutMs }: { rootPem: string; clock: Clock; next: string; timeoutMs?: number },
): Promise<JoinOutcome> {
  const limits = {
    ...(timeoutMs && { timeoutMs }),
    ...(request.wireguard_key !== undefined && { maxAnswerBytes: maxMeshBytes }),
  };
  const answer = await callApi(api, { method: 'POST', path: paths.join, roots: rootPem, body: request, ...limits });
  if (answer.status === 428 && request.wireguard_key === undefined)
    return { joined: false, wireguardRange: String(answer.fields['wireguard_range']) };
  if (answer.status === 202) return readWaiting(answer);
  // Only for refused credentials: a new token does not fix an invalid request.
  if (answer.status !== 200)
    throw controllerError(api, answer, answer.status === 401 || answer.status === 403 ? next : undefined);
  const { nodeId, cluster } = readFacts(api, answer);
  const identity = { clusterId: cluster.cluster_id, kind: 'node', name: nodeId } as const;
  const certificate = readCertificateAnswer(api, answer, { identity, csrPem: request.csr_pem, now: clock.now() });
  return {
    joined: true,
    nodeId,
    cluster,
    certificate,
    wireguard: answer.fields['wireguard'] as JoinAnswer['wireguard'],
  };
}

function readWaiting({ fields }: ApiAnswer): JoinOutcome {
  const { retry_after_s: afterS, key_sha256: keySha256 } = fields;
  const seconds = typeof afterS === 'number' && afterS >= 1 && afterS <= 3600 ? afterS : 10;
  return { joined: false, retryAfterMs: 1000 * seconds, keySha256: String(keySha256) };
}

/** Reads the cluster's facts from an answer. The configuration's own checks validate the texts later. */
function readFacts(api: string, { fields }: ApiAnswer): { nodeId: string; cluster: ClusterFacts } {
  const { node_id: nodeId, cluster_id, environment, endpoints, controllers, hardened } = fields;
  const texts = (value: unknown): value is string[] =>
    Array.isArray(value) && value.every((value) => typeof value === 'string');
  if (
    typeof nodeId === 'string' &&
    typeof cluster_id === 'string' &&
    typeof environment === 'string' &&
    texts(endpoints) &&
    texts(controllers)
  )
    return {
      nodeId,
      cluster: { cluster_id, environment, endpoints, controllers, ...(hardened === true && { hardened }) },
    };
  throw new PhotonError('api_unreachable', 'the response does not follow the API', {
    where: api,
    expected: 'node_id, cluster_id, environment, endpoints and controllers',
  });
}
