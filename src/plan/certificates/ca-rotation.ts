// Replaces the cluster's CA step by step. Trust: every living node must trust the next root. Renewal: the next issuing
// CA signs. When no certificate of the previous CA is valid, the previous root is retired.
// Guarantees: pure; each step is one write of `mtls/ca`. All state is in the store, so a new leader continues the
// rotation. A CA signs only if every living node trusts its root and a controller has its key. A root is trusted while
// a certificate below it may be in use. Unreadable records block a step.
import type { CertificateAuthorities, Controller } from '#model/core/generated.ts';
import { explain, type Explained, explainReason } from '#model/explain/reasons.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import type { Act } from '#plan/core/cluster/actions.ts';
import { type AuthorityRecord, caAuditEntries, isIssuing, nextCa, signingCa, trustedRoots } from './ca-record.ts';
import { backdateMs, type NamedCertificate } from './lifetime.ts';
import { refusedFrom } from './revocation.ts';
import { confirmedNowMs } from '#plan/nodes/clock-skew.ts';
import { type CoreContext, replace } from '#plan/core/cluster/context.ts';
import { invalidReason } from '#plan/core/cluster/status.ts';
import { assignedNodesOf } from './revoke-orphaned.ts';

/** The node, controller, store or service that blocks a step, and why. */
export interface Waiting extends Explained {
  who: string;
  /** When the wait ends by itself, ms since 1970. */
  untilMs?: number;
}

/** The current step of a CA rotation, and what it waits for. */
export interface Rotation {
  /**
   * trust: nodes learn the next root. renewal: the next CA signs, and the certificates of the previous CA are replaced.
   */
  step: 'trust' | 'renewal';
  /** Ids of issuing CAs. */
  from: string[];
  to: string;
  /** When the step began. */
  since: string;
  waits: Waiting[];
  /** The record after the step. */
  next: CertificateAuthorities;
}

/**
 * With `finish`, the rotation does not wait for unreachable nodes, or for certificates that are replaced or unused but
 * have not expired.
 */
export interface RotationOptions {
  finish?: boolean;
}

/** A replaced certificate is no longer presented after this time. */
const settledMs = 60_000;

/**
 * Plans the write that completes the current step of a CA rotation. If that step must still wait, or the record of the
 * CAs is invalid, adds the reason to `context.blocked`.
 */
export function planAuthorities(context: CoreContext): void {
  const { authorities, invalid } = context.snapshot.tables;
  const invalidRecord = invalid.get(context.key('ca'));
  if (invalidRecord) {
    context.blocked.push({ key: invalidRecord.key, ...explainReason(invalidReason(invalidRecord)) });
  }

  const rotation = evaluateRotation(context);
  if (!authorities || !rotation) return;

  const { step, to, waits, next: recordAfterStep } = rotation;
  if (waits.length === 0) {
    const reason =
      step === 'trust'
        ? `every live node trusts the CA ${to}`
        : 'all certificates of the previous CA have expired or are revoked';
    const writes = [replace(authorities, recordAfterStep)];
    const acts = caAuditEntries(authorities.record, recordAfterStep).map(
      (entry): Act => ({ ...entry, actor: 'controller', result: 'done' }),
    );
    context.actions.push({ kind: 'ca_step', key: authorities.key, reason, writes, guards: [], acts });
    return;
  }

  const blocked = explain('ca_rotation', { to, problems: waits.map(({ message }) => message) });
  const waitEndsMs = waits.flatMap(({ untilMs }) => untilMs ?? []);
  const retry = waitEndsMs.length > 0 && { retryAt: Math.min(...waitEndsMs) };
  context.blocked.push({ key: authorities.key, ...blocked, ...retry });
}

/**
 * Returns the current step of the CA rotation and what it waits for; undefined if no rotation is in progress. The step
 * is `trust` while a published CA does not sign yet, and `renewal` after that.
 */
export function evaluateRotation(context: CoreContext, options: RotationOptions = {}): Rotation | undefined {
  const record = context.snapshot.tables.authorities?.record;
  if (!record) return undefined;

  const next = nextCa(record);
  return next ? evaluateTrust(context, record, next, options) : evaluateRenewal(context, record, options);
}

/** Returns a copy of the record in which the CAs in `states` (by id) have their new state, since `nowMs`. */
function withState(
  record: CertificateAuthorities,
  states: ReadonlyMap<string, AuthorityRecord['state']>,
  nowMs: number,
): CertificateAuthorities {
  const since = timestamp(nowMs);
  const authorities = record.authorities.map((authority): AuthorityRecord => {
    const state = states.get(authority.ca_id);
    return state === undefined ? authority : { ...authority, state, since };
  });
  return { ...record, authorities };
}

// ---------------------------------------------------------------- trust

/**
 * Evaluates the first step of a rotation, `trust`. The CA `next` may sign once the controllers have its key, the store
 * accepts its client certificates, and the nodes trust its root. The step then retires the CA that signs now.
 */
function evaluateTrust(
  context: CoreContext,
  record: CertificateAuthorities,
  next: AuthorityRecord,
  { finish }: RotationOptions,
): Rotation {
  const signingIds = record.authorities
    .filter((authority) => isIssuing(authority) && authority.state === 'signing')
    .map(({ ca_id }) => ca_id);
  const statesAfterStep = new Map<string, AuthorityRecord['state']>(signingIds.map((id) => [id, 'retired']));
  statesAfterStep.set(next.ca_id, 'signing');

  return {
    step: 'trust',
    from: signingIds,
    to: next.ca_id,
    since: next.since,
    waits: [
      ...controllersWithoutKey(context, next.ca_id),
      ...storeTlsProblems(context, ({ takes: acceptedCas }) =>
        acceptedCas.includes(next.ca_id) ? undefined : explain('ca_store_distrusts', { ca: next.ca_id }),
      ),
      ...nodesWithoutTrust(context, next.root_id ?? '', finish === true),
    ],
    next: withState(record, statesAfterStep, context.snapshot.nowMs),
  };
}

/**
 * Returns one wait for each controller that has keys of CAs, but not that of `caId`. If no controller has any key,
 * returns a single wait that says so.
 */
function controllersWithoutKey({ snapshot }: CoreContext, caId: string): Waiting[] {
  const signing = [...snapshot.tables.controllers.values()]
    .map(({ record }) => record)
    .filter(({ ca_ids }) => ca_ids.length > 0);
  if (signing.length === 0) return [{ who: 'controller', ...explain('ca_signer_missing') }];
  return signing
    .filter(({ ca_ids }) => !ca_ids.includes(caId))
    .map(({ controller_id, name }) => name ?? controller_id)
    .sort()
    .map((name) => ({ who: `controller/${name}`, ...explain('ca_key_missing', { controller: name, ca: caId }) }));
}

/**
 * Applies `findProblem` to what each controller reports about the store's TLS. Returns the first problem as a single
 * wait, or an empty list.
 */
function storeTlsProblems(
  { snapshot }: CoreContext,
  findProblem: (store: NonNullable<Controller['store']>) => Explained | undefined,
): Waiting[] {
  for (const { record } of snapshot.tables.controllers.values()) {
    const problem = record.store && findProblem(record.store);
    if (problem) return [{ who: 'store', ...problem }];
  }
  return [];
}

/**
 * Returns one wait for each node that has not reported that it trusts the root, and for each unreadable node record.
 * Nodes that never had an agent, or have failed, are skipped. With `finish`, only live nodes with a valid record count.
 */
function nodesWithoutTrust({ invalid, nodes }: CoreContext, rootId: string, finish: boolean): Waiting[] {
  const waits: Waiting[] = [];
  for (const { id, health, entry } of nodes.known) {
    if (health === 'new' || health === 'failed' || (finish && health !== 'alive')) continue;
    const trustedRootIds = entry?.record.trusted_cas;
    // A node that reports an empty list has no certificates and checks none.
    if (trustedRootIds?.includes(rootId) || trustedRootIds?.length === 0) continue;
    const why =
      health === 'alive'
        ? explain('ca_node_distrusts', { node: id, root: rootId })
        : explain('ca_node_absent', { node: id });
    waits.push({ who: `node/${id}`, ...why });
  }
  if (finish) return waits;

  for (const [id, broken] of invalid.nodes) waits.push({ who: `node/${id}`, ...explainReason(invalidReason(broken)) });
  return waits;
}

// ---------------------------------------------------------------- renewal

/** The certificates of one node, or of one service on a node. */
interface Holder {
  who: string;
  nodeId: string;
  /** Latest first. */
  certificates: NamedCertificate[];
  /** When the latest one was issued, ms since 1970. */
  issuedMs: number;
  /** A job without a task on the node: only its next run replaces the certificate. */
  isIdle?: boolean;
}

/**
 * Evaluates the second step of a rotation, `renewal`. The old roots, which are all trusted roots except that of the
 * signing CA, retire once neither the store nor a valid certificate needs them. Returns undefined if there is no old
 * root, or if the root of the signing CA is not trusted.
 */
function evaluateRenewal(
  context: CoreContext,
  record: CertificateAuthorities,
  options: RotationOptions,
): Rotation | undefined {
  const signing = signingCa(record);
  const currentRootId = signing?.root_id;
  // Without a signing CA, no replacement for the roots is known.
  if (!signing || currentRootId === undefined) return undefined;

  const trustedRootIds = new Set(trustedRoots(record).map(({ ca_id }) => ca_id));
  const oldRootIds = trustedRootIds.difference(new Set([currentRootId]));
  if (!trustedRootIds.has(currentRootId) || oldRootIds.size === 0) return undefined;

  const issuing = record.authorities
    .filter(isIssuing)
    .map((authority) => ({ id: authority.ca_id, rootId: authority.root_id }));
  const currentCaIds = new Set(issuing.filter(({ rootId }) => rootId === currentRootId).map(({ id }) => id));
  return {
    step: 'renewal',
    from: issuing.filter(({ rootId }) => rootId !== undefined && oldRootIds.has(rootId)).map(({ id }) => id),
    to: signing.ca_id,
    since: signing.since,
    waits: [
      ...storeTlsProblems(context, ({ shows: storeRootIds }) => {
        const root = storeRootIds.find((id) => oldRootIds.has(id));
        return root === undefined ? undefined : explain('ca_store_outdated', { root });
      }),
      ...holdersOfOldCertificates(context, currentCaIds, options.finish === true),
    ],
    next: withState(record, new Map([...oldRootIds].map((id) => [id, 'retired'])), context.snapshot.nowMs),
  };
}

/**
 * Returns one wait for each node, and each service on a node, with a valid certificate from a CA outside
 * `currentCaIds`. The wait ends when the last of those expires or is revoked. Unreadable certificate records are waits
 * too. `finish` skips holders that no longer use the old certificate, idle jobs, and nodes that are not alive.
 */
function holdersOfOldCertificates(context: CoreContext, currentCaIds: ReadonlySet<string>, finish: boolean): Waiting[] {
  const { tables } = context.snapshot;
  const nowMs = confirmedNowMs(context.snapshot);
  const isOld = ({ ca_id }: NamedCertificate): boolean => !currentCaIds.has(ca_id);
  const validUntilMs = ({ expires_at, fingerprint_sha256 }: NamedCertificate): number => {
    const revoked = tables.revoked.get(fingerprint_sha256);
    const expiresMs = parseTimestamp(expires_at) ?? Number.POSITIVE_INFINITY;
    return revoked ? Math.min(expiresMs, refusedFrom(revoked.record)) : expiresMs;
  };

  const waits: Waiting[] = [];
  for (const { who, nodeId, certificates, issuedMs, isIdle } of certificateHolders(context)) {
    const [latest] = certificates;
    const hasNewCertificate = latest !== undefined && !isOld(latest);
    const isReplaced = hasNewCertificate && nowMs - issuedMs >= settledMs;
    if (finish && (isReplaced || isIdle || context.nodes.get(nodeId).health !== 'alive')) continue;
    const untilMs = Math.max(0, ...certificates.filter(isOld).map(validUntilMs));
    if (untilMs <= nowMs) continue;
    const details = { holder: who, until: timestamp(untilMs) };
    waits.push({
      who,
      ...explain(hasNewCertificate ? 'ca_certificate_valid' : 'ca_certificate_pending', details),
      untilMs,
    });
  }
  for (const broken of tables.invalid.values())
    if (broken.kind === 'node-certificate' || broken.kind === 'issued-certificate')
      waits.push({ who: broken.key, ...explainReason(invalidReason(broken)) });
  return waits;
}

/** Lists each node, and each service on a node, with its current and its previous certificates. */
function certificateHolders({ snapshot }: CoreContext): Holder[] {
  const { nodeBindings, issued } = snapshot.tables;
  const holders: Holder[] = [];
  for (const [nodeId, { record }] of nodeBindings) {
    const issuedMs = parseTimestamp(record.last_rotated_at) ?? 0;
    holders.push({ who: `node/${nodeId}`, nodeId, certificates: [record, ...(record.previous ?? [])], issuedMs });
  }
  for (const [service, issuedByNode] of issued) {
    const isJob = snapshot.tables.services.get(service)?.record.kind === 'job';
    const assignedNodes = assignedNodesOf(snapshot.tables, service);
    for (const [nodeId, { record }] of issuedByNode) {
      const issuedMs = (parseTimestamp(record.not_before) ?? 0) + backdateMs;
      holders.push({
        who: `service/${service} on ${nodeId}`,
        nodeId,
        certificates: [record, ...(record.previous ?? [])],
        issuedMs,
        isIdle: isJob && !assignedNodes.has(nodeId),
      });
    }
  }
  return holders.sort((a, b) => (a.who < b.who ? -1 : 1));
}
