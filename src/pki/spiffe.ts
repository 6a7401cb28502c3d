// SPIFFE ids of the cluster's identities: `spiffe://photoncloud/{cluster_id}/service/{name}` and `…/node/{node_id}`.
// Guarantees: each identity has exactly one id, so comparing texts compares identities. Stricter than SPIFFE-ID §2:
// names are lower-case DNS labels (node ids: labels joined by dots).
import { PhotonError } from '#model/core/errors.ts';

export const trustDomain = 'photoncloud';

/** The parts of a SPIFFE id. */
export interface SpiffeIdentity {
  clusterId: string;
  kind: 'service' | 'node';
  /** Name of the service, or id of the node. */
  name: string;
}

export type SpiffeRefusal = 'not_a_spiffe_id' | 'wrong_trust_domain' | 'malformed_spiffe_id';

export type ParsedSpiffeId =
  { ok: true; identity: SpiffeIdentity } | { ok: false; reason: SpiffeRefusal; message: string };

const label = /^[a-z0-9](?:[a-z0-9-]*[a-z0-9])?$/;
const dottedLabels = /^[a-z0-9](?:[a-z0-9-]*[a-z0-9])?(?:\.[a-z0-9](?:[a-z0-9-]*[a-z0-9])?)*$/;
const maxName = 63;

/** Returns the identity of a certificate on a node: a service's, or the node's own if no service is given. */
export function identityOn(clusterId: string, nodeId: string, service: string | undefined): SpiffeIdentity {
  return service === undefined
    ? { clusterId, kind: 'node', name: nodeId }
    : { clusterId, kind: 'service', name: service };
}

/** Returns the SPIFFE id of an identity. Throws `invalid_argument` if a part is not allowed. */
export function spiffeId(identity: SpiffeIdentity): string {
  const problem = problemOf(identity);
  if (problem !== undefined) throw new PhotonError('invalid_argument', `invalid identity: ${problem}`);
  return `spiffe://${trustDomain}/${identity.clusterId}/${identity.kind}/${identity.name}`;
}

/** Parses a SPIFFE id of this system, of any cluster. */
export function parseSpiffeId(text: string): ParsedSpiffeId {
  // SPIFFE-ID §2.3: 2048 bytes at most.
  if (text.length > 2048 || !text.startsWith('spiffe://'))
    return { ok: false, reason: 'not_a_spiffe_id', message: `${quote(text)} is not a SPIFFE id` };
  const rest = text.slice('spiffe://'.length);
  const slash = rest.indexOf('/');
  const domain = slash < 0 ? rest : rest.slice(0, slash);
  if (domain !== trustDomain) {
    return {
      ok: false,
      reason: 'wrong_trust_domain',
      message: `${quote(text)} belongs to the trust domain ${quote(domain)}, not ${trustDomain}`,
    };
  }
  const [clusterId = '', kind = '', name = '', ...more] = slash < 0 ? [] : rest.slice(slash + 1).split('/');
  const identity = { clusterId, kind, name } as SpiffeIdentity;
  const problem = more.length > 0 ? 'it has more than three path segments' : problemOf(identity);
  if (problem !== undefined)
    return {
      ok: false,
      reason: 'malformed_spiffe_id',
      message: `${quote(text)} is not an id of this system: ${problem}`,
    };
  return { ok: true, identity };
}

/** Returns why an identity cannot be a SPIFFE id, or undefined. */
function problemOf({ clusterId, kind, name }: SpiffeIdentity): string | undefined {
  if (!named(label, clusterId)) return `the cluster ${quote(clusterId)} is not a DNS label`;
  if (kind !== 'service' && kind !== 'node') return `the kind ${quote(kind)} is neither service nor node`;
  if (kind === 'service' && !named(label, name)) return `the service ${quote(name)} is not a DNS label`;
  if (kind === 'node' && !named(dottedLabels, name)) return `the node ${quote(name)} does not consist of DNS labels`;
  return undefined;
}

function named(pattern: RegExp, value: string): boolean {
  return value.length <= maxName && pattern.test(value);
}

/** Escapes and shortens untrusted text for a log. */
function quote(text: string): string {
  return JSON.stringify(text.length > 200 ? `${text.slice(0, 200)}…` : text);
}
