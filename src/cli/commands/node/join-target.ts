// Shared by the commands that let machines join: options for the new node, the state of its id, and the controllers to join.
import { PhotonError } from '#model/errors.ts';
import type { CertificateAuthorities, CertificateBinding, Controller, Labels, RevokedCertificate } from '#model/generated.ts';
import { keyOf } from '#model/keys.ts';
import type { Kind, RecordByKind } from '#model/kinds.ts';
import { describeProblem } from '#model/validation/problem.ts';
import { validateRecord } from '#model/validation/validate.ts';
import { signingCa, trustedRoots } from '#plan/security/ca-record.ts';
import { isCertified, type ClaimedNode } from '#plan/security/node-admission.ts';
import { isRefused } from '#plan/security/revocation.ts';
import type { Context } from '#cli/context.ts';
import { entryOf, listKind, readOne } from '#ops/records/read.ts';

/** Options for the node that a machine becomes. */
export interface NewNodeOptions {
  /** Id of the new node. */
  node?: string;
  roles: string[];
  labels: Labels;
  /** The machine may replace a node that joined before. */
  replace: boolean;
}

/** Parses flags such as `--roles worker,ingress --labels zone=a,disk=ssd`. */
export function newNodeOptions(flags: Record<string, unknown>): NewNodeOptions {
  const list = (value: unknown): string[] => (typeof value === 'string' ? value.split(',').map((part) => part.trim()) : []);
  const labels = list(flags['labels']).map((part): [string, string] => {
    const at = part.indexOf('=');
    if (at > 0) return [part.slice(0, at), part.slice(at + 1)];
    throw new PhotonError('invalid_argument', `${JSON.stringify(part)} is not a label`, {
      where: '--labels',
      expected: 'KEY=VALUE, such as zone=a,disk=ssd',
    });
  });
  const { node } = flags;
  return {
    ...(typeof node === 'string' && { node }),
    roles: list(flags['roles']),
    labels: Object.fromEntries(labels),
    replace: flags['replace'] === true,
  };
}

/** Validates a record that is made from flags. Throws `invalid_argument`. */
export function validated<K extends Kind>(kind: K, record: RecordByKind[K]): RecordByKind[K] {
  const result = validateRecord(kind, record, { unknownFields: 'refuse' });
  if (result.ok) return result.record;
  throw new PhotonError('invalid_argument', `the options give an invalid record: ${result.problems.map(describeProblem).join('; ')}`);
}

/** The state of a node id in the store. */
export async function readClaimedNode(context: Context, nodeId: string): Promise<ClaimedNode> {
  const { store, clusterId, clock } = context;
  const [node, liveness, binding] = await Promise.all([
    store.get(keyOf(clusterId, 'node', nodeId)),
    store.get(keyOf(clusterId, 'liveness', nodeId)),
    readOne(context, 'node-certificate', [nodeId]),
  ]);
  const claimed = { declared: node.kv !== undefined, alive: liveness.kv !== undefined };
  const held = binding && (entryOf(binding)?.record as CertificateBinding | undefined);
  if (!held) return { ...claimed, certified: isCertified(binding && 'broken', false, clock.now()) };
  const found = await readOne(context, 'revoked-certificate', [held.fingerprint_sha256]);
  const revocation = found && (entryOf(found)?.record as RevokedCertificate | undefined);
  const refused = revocation !== undefined && isRefused(revocation, clock.now());
  return { ...claimed, certified: isCertified(held, refused, clock.now()) };
}

/** The controllers that machines join, and the root to verify them. */
export interface JoinTarget {
  /** `https://HOST:PORT` of every controller with the signing CA. */
  controllers: string[];
  /** SHA-256 of the signing CA's root. */
  caFingerprint: string;
}

export async function findJoinTarget(context: Context): Promise<JoinTarget> {
  const { clusterId } = context;
  const found = await readOne(context, 'ca', []);
  const record = found && (entryOf(found)?.record as CertificateAuthorities | undefined);
  const signing = record && signingCa(record);
  const root = signing && trustedRoots(record).find(({ ca_id }) => ca_id === signing.root_id);
  if (!root) {
    throw new PhotonError('not_found', `cluster ${clusterId} has no CA that signs certificates`, {
      next: 'Create one on the machine of a controller: photoncloud-ctl cert init',
    });
  }
  const living = (await listKind(context, 'controller')).flatMap((one) => (entryOf(one)?.record as Controller | undefined) ?? []);
  const controllers = living.filter(({ ca_ids }) => ca_ids.includes(signing.ca_id)).flatMap(({ api }) => api);
  if (controllers.length > 0) return { controllers, caFingerprint: root.fingerprint_sha256 };
  throw new PhotonError(
    'not_found',
    living.length === 0 ? `no controller of cluster ${clusterId} is running` : `no running controller signs with the CA ${signing.ca_id}`,
    {
      next:
        living.length === 0
          ? 'Start photoncloud-controller, then run the command again'
          : 'Copy the directory of this CA into the CA directory of a controller (--ca-dir)',
    },
  );
}
