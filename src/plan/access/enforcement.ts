// Finds the parts of a node that do not act on the current version of a record yet. Pure.
// Guarantees: what is unknown counts as not enforced.
import type {
  ClusterMeta,
  Grant,
  MTLSPolicy,
  Peer,
  RevokedCertificate,
  ServiceAddress,
} from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import type { AnyRecord, Kind } from '#model/core/kinds.ts';
import { joinedNetworksOf } from '#model/network/defaults.ts';
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import { type NodePlan, type NodeSnapshot, writtenRulesOf } from '#plan/core/node/snapshot.ts';
import { runGap, workloadOfAssignment } from '#plan/grants/grants.ts';
import { reservedBy } from '#plan/grants/reserved.ts';
import type { CallRules } from '#plan/network/firewall/local-targets.ts';
import { filterFailureOf, firewallKey } from '#plan/network/firewall/updates.ts';
import { meshAccessOf } from '#plan/network/policies/access-policy.ts';

/** What each part of a node does while it lags behind, for messages. */
export const enforcers = {
  store: 'its agent does not follow the store',
  wireguard: 'its WireGuard interface still has the previous peer',
  firewall: 'its firewall still has the previous rules',
  sidecar: 'its sidecar has not confirmed the change',
  instances: 'instances still use the access',
};
export type Enforcer = keyof typeof enforcers;

/** A record as the store has it now. */
export interface CurrentRecord {
  kind: Kind;
  /** The last part of its key. */
  id: string;
  /** Undefined if it is deleted. */
  record: AnyRecord | undefined;
  /** Whether all sidecars of the node have this version. */
  isInSidecars: boolean;
}

/** The last pass of an agent, and what it has applied beside its passes. */
export interface AppliedState {
  snapshot: NodeSnapshot;
  plan: Pick<NodePlan, 'actions'>;
  work: readonly LocalInstance[];
  callRules: CallRules | undefined;
  /** Of the WireGuard interface; undefined if its last update has failed. */
  peers: readonly Peer[] | undefined;
}

/** Returns the parts of the node that lag behind a record. */
export function laggingBehind(applied: AppliedState, { id, isInSidecars, kind, record }: CurrentRecord): Enforcer[] {
  if (applied.snapshot.trustLevel !== 'trusted') return ['store'];
  if (kind === 'peer') return hasPeer(applied, id, record as Peer | undefined) ? [] : ['wireguard'];
  if (kind === 'grant') return enforcesGrant(applied, id, record as Grant | undefined) ? [] : ['instances'];

  const lagging: Enforcer[] = isInSidecars ? [] : ['sidecar'];
  if (!isInRules(applied, { id, kind, record }) || !isFirewallWritten(applied)) lagging.push('firewall');
  return lagging;
}

function hasPeer({ peers }: AppliedState, address: string, current: Peer | undefined): boolean {
  return peers?.every((peer) => peer.address !== address || sameJson(peer, current)) ?? false;
}

/** Checks whether an agent has applied a service's current grant, and runs no instance that exceeds it. */
function enforcesGrant(
  { snapshot: { grants }, work }: AppliedState,
  service: string,
  current: Grant | undefined,
): boolean {
  const known = grants.find((grant) => grant.service === service);
  const reserved = reservedBy(grants);
  const isBeyond = ({ assignment, unit }: LocalInstance): boolean => {
    const hasEnded = assignment.managed && unit.known && unit.value?.state !== 'running';
    return assignment.service === service && !hasEnded && !!runGap(current, workloadOfAssignment(assignment, reserved));
  };
  // An agent keeps only the grants of the services on its node.
  return (known === undefined || sameJson(known, current)) && !work.some(isBeyond);
}

/**
 * Checks whether the agent's last pass has planned the firewall with this version of a record: the cluster's, a policy,
 * a service's address, or a revoked certificate.
 */
function isInRules(
  { callRules, snapshot }: AppliedState,
  { id, kind, record }: Omit<CurrentRecord, 'isInSidecars'>,
): boolean {
  if (!callRules) return false;
  if (kind === 'cluster') return callRules.meshAccess === meshAccessOf(record as ClusterMeta | undefined);
  if (kind === 'policy') {
    const known = callRules.policies.find(({ policy_id: policy }: MTLSPolicy) => policy === id);
    return sameJson(known, record);
  }
  if (kind === 'service-address') {
    const address = record as ServiceAddress | undefined;
    return !address || callRules.networksOf(address.service).every((name) => joinedNetworksOf(address).includes(name));
  }

  // A revocation concerns the firewall only if it bars a service on this node, without a new certificate.
  const { node_id: node, reissue, subject = '' } = (record as RevokedCertificate | undefined) ?? {};
  const service = subject.split('/service/')[1];
  return reissue !== false || node !== snapshot.nodeId || service === undefined || snapshot.mesh.barred.has(service);
}

/** Checks whether the planned firewall rules are in effect: no write has failed, runs or is due. */
function isFirewallWritten({ plan, snapshot }: AppliedState): boolean {
  if (filterFailureOf(snapshot) !== undefined) return false;
  if (!snapshot.firewall?.view.known) return true;
  const isDue = snapshot.busy.has(firewallKey) || plan.actions.some(({ key }) => key === firewallKey);
  // Without rules of this run of the agent, the table of a previous one may be in effect.
  return !isDue && (writtenRulesOf(snapshot) !== undefined || snapshot.firewall.view.value.table === 'absent');
}
