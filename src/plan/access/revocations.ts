// Decides which changes of records take access away, so that a command must wait until the nodes enforce them. Pure.
import type { Revocation } from '#model/access/revocation.ts';
import type { ClusterMeta, Grant, MTLSPolicy, Service } from '#model/core/generated.ts';
import type { AnyRecord, Kind } from '#model/core/kinds.ts';
import { joinedNetworksOf } from '#model/network/defaults.ts';
import { meshAccessOf } from '#plan/network/policies/access-policy.ts';

/** The kinds of records whose enforcement a node confirms. */
export const enforcedKinds: ReadonlySet<Kind> = new Set([
  'cluster',
  'grant',
  'peer',
  'policy',
  'revoked-certificate',
  'service-address',
]);

/** `before` is undefined for a new record, and `after` for a deleted one. */
interface RecordChange {
  kind: Kind;
  key: string;
  before: AnyRecord | undefined;
  after: AnyRecord | undefined;
}

/** Returns the field `revocation` for the result of a change; empty unless the change may take access away. */
export function revocationIn(change: RecordChange): { revocation?: Revocation } {
  return mayTakeAccess(change) ? { revocation: { keys: [change.key] } } : {};
}

/** Checks whether a change of a record may take access away from a caller, a peer or an app. */
function mayTakeAccess({ after, before, kind }: RecordChange): boolean {
  switch (kind) {
    case 'peer':
      return before !== undefined || after === undefined;
    case 'revoked-certificate':
      return after !== undefined;
    case 'policy':
      return mayRefuseCalls(before as MTLSPolicy | undefined, after as MTLSPolicy | undefined);
    case 'grant':
      return isNarrower(before as Grant | undefined, after as Grant | undefined);
    case 'service':
      return before !== undefined && after !== undefined && leavesNetwork(before as Service, after as Service);
    case 'cluster':
      return before !== undefined && after !== undefined && isDenying(after) && !isDenying(before);
    default:
      return false;
  }
}

type Member = Pick<Service, 'networks' | 'stack'>;

/** Checks whether a service, or its address, has a network before that it lacks afterwards. */
export function leavesNetwork(before: Member, after: Member): boolean {
  return joinedNetworksOf(before).some((network) => !joinedNetworksOf(after).includes(network));
}

const isDenying = (meta: AnyRecord): boolean => meshAccessOf(meta as ClusterMeta) === 'deny';

/** Checks whether the creation, update or deletion of a policy may refuse a call that was allowed before. */
function mayRefuseCalls(before: MTLSPolicy | undefined, after: MTLSPolicy | undefined): boolean {
  if (!after) return before?.access !== 'deny';
  if (after.access === 'deny' || after.mode === 'strict' || after.mtls_required) return true;
  // It may no longer match calls that it has allowed.
  return before !== undefined && before.access !== 'deny';
}

function isNarrower(before: Grant | undefined, after: Grant | undefined): boolean {
  // The valid fields of an invalid record may lack the list.
  const had: readonly string[] = before?.access ?? [];
  return !after || had.some((access) => !after.access.includes(access));
}
