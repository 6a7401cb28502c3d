// Shared by the operations that let machines join: options for the new node, the state of its id, and the controllers
// to join.
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { JoinToken, Labels } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { refuseNodeFlags } from '#plan/install/flags.ts';
import { signingCa, trustedRoots } from '#plan/certificates/ca-record.ts';
import { isCertified, type ClaimedNode } from '#plan/nodes/join-admission.ts';
import { isRefused } from '#plan/certificates/revocation.ts';
import type { OpContext } from '#ops/core/context.ts';
import { listKind, readOne, readRecord, readRecords } from '#ops/store/read.ts';
import { hostsOfUrls, peersIn } from '#plan/network/wireguard/addresses.ts';
import { recordIn } from '#plan/core/entries.ts';

/** Options for the node that a machine becomes. */
export interface NewNodeOptions {
  /** Id of the new node. */
  node?: string | undefined;
  roles?: string[] | undefined;
  labels?: Labels | undefined;
  /** The machine may replace a node that joined before. */
  replace?: boolean | undefined;
}

/** Returns the fields of a token or an approval that give the new node its roles and labels. */
export function grantFields({
  roles = [],
  labels = {},
  replace,
}: NewNodeOptions): Pick<JoinToken, 'roles' | 'labels' | 'replace'> {
  return {
    ...(roles.length > 0 && { roles }),
    ...(Object.keys(labels).length > 0 && { labels }),
    ...(replace && { replace }),
  };
}

/** Throws `invalid_argument` if the node exists with other roles or labels: a join keeps its record. */
export async function refuseIgnoredOptions(context: OpContext, nodeId: string, options: NewNodeOptions): Promise<void> {
  const node = await readRecord(context, 'node', [nodeId]);
  if (node) refuseNodeFlags(options, node);
}

/**
 * Returns whether a node id is in use: whether it has a record (`declared`), a running agent (`alive`), and a
 * certificate that still counts (`certified`).
 */
export async function readClaimedNode(context: OpContext, nodeId: string): Promise<ClaimedNode> {
  const { store, clusterId, clock } = context;
  const [node, liveness, certificateEntry] = await Promise.all([
    store.get(keyOf(clusterId, 'node', nodeId)),
    store.get(keyOf(clusterId, 'liveness', nodeId)),
    readOne(context, 'node-certificate', [nodeId]),
  ]);
  const claimed = { declared: node.kv !== undefined, alive: liveness.kv !== undefined };
  const certificate = recordIn(certificateEntry);
  if (!certificate) return { ...claimed, certified: isCertified(certificateEntry && 'broken', false, clock.now()) };
  const revocation = await readRecord(context, 'revoked-certificate', [certificate.fingerprint_sha256]);
  const isRevoked = revocation !== undefined && isRefused(revocation, clock.now());
  return { ...claimed, certified: isCertified(certificate, isRevoked, clock.now()) };
}

/** The controllers that machines join, and the root to verify them. */
export interface JoinTarget {
  /** `https://HOST:PORT` of every controller with the signing CA. */
  controllers: string[];
  /** SHA-256 of the signing CA's root. */
  caFingerprint: string;
}

/**
 * Returns the root and the controllers for a join. Throws `not_found` if no CA signs, or no running controller has the
 * signing CA.
 */
export async function findJoinTarget(context: OpContext): Promise<JoinTarget> {
  const { clusterId } = context;
  const record = await readRecord(context, 'ca', []);
  const signing = record && signingCa(record);
  const root = signing && trustedRoots(record).find(({ ca_id }) => ca_id === signing.root_id);
  if (!root) {
    throw new PhotonError('not_found', `cluster ${clusterId} has no CA that signs certificates`, {
      next: advise`Create one on the machine of a controller: ${commandFor('createCa')}`,
    });
  }
  const runningControllers = await readRecords(context, 'controller');
  const apis = runningControllers.filter(({ ca_ids }) => ca_ids.includes(signing.ca_id)).flatMap(({ api }) => api);
  // A machine is outside the WireGuard mesh until it has joined.
  const meshAddresses = new Set(peersIn(await listKind(context, 'peer')).valid.map(({ record }) => record.address));
  const apisOutsideMesh = apis.filter((api) => !meshAddresses.has(hostsOfUrls([api]).join()));
  const controllers = apisOutsideMesh.length > 0 ? apisOutsideMesh : apis;
  if (controllers.length > 0) return { controllers, caFingerprint: root.fingerprint_sha256 };
  throw new PhotonError(
    'not_found',
    runningControllers.length === 0
      ? `no controller of cluster ${clusterId} is running`
      : `no running controller signs with the CA ${signing.ca_id}`,
    {
      next:
        runningControllers.length === 0
          ? 'Start photoncloud-controller, then run the command again'
          : 'Copy the directory of this CA into the CA directory of a controller (--ca-dir)',
    },
  );
}
