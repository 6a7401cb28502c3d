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

/** `finish` ignores unreachable nodes, and certificates that are replaced or unused but have not expired. */
export interface RotationOptions {
  finish?: boolean;
}

/** A replaced certificate is no longer presented after this time. */
const settledMs = 60_000;

/** Adds the next step of a CA rotation to the plan, or what that step waits for. */
export function planAuthorities(context: CoreContext): void {
  const { authorities, invalid } = context.snapshot.tables;
  const broken = invalid.get(context.key('ca'));
  if (broken) {
    context.blocked.push({ key: broken.key, ...explainReason(invalidReason(broken)) });
  }
  const rotation = evaluateRotation(context);
  if (!authorities || !rotation) return;
  const { step, to, waits, next } = rotation;
  if (waits.length === 0) {
    const reason =
      step === 'trust'
        ? `every live node trusts the CA ${to}`
        : 'all certificates of the previous CA have expired or are revoked';
    const writes = [replace(authorities, next)];
    const acts = caAuditEntries(authorities.record, next).map(
      (entry): Act => ({ ...entry, actor: 'controller', result: 'done' }),
    );
    context.actions.push({ kind: 'ca_step', key: authorities.key, reason, writes, guards: [], acts });
    return;
  }
  const blocked = explain('ca_rotation', { to, problems: waits.map(({ message }) => message) });
  const until = waits.flatMap(({ untilMs }) => untilMs ?? []);
  context.blocked.push({ key: authorities.key, ...blocked, ...(until.length > 0 && { retryAt: Math.min(...until) }) });
}

/** Returns the state of the current CA rotation; undefined if there is none. */
export function evaluateRotation(context: CoreContext, options: RotationOptions = {}): Rotation | undefined {
  const record = context.snapshot.tables.authorities?.record;
  const next = record && nextCa(record);
  if (!record) return undefined;
  return next ? evaluateTrust(context, record, next, options) : evaluateRenewal(context, record, options);
}

/** Returns the record in which the named CAs have these states from now on. */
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

/** Evaluates the step `trust` of a rotation: the next CA signs once the controllers have its key and all trust it. */
function evaluateTrust(
  context: CoreContext,
  record: CertificateAuthorities,
  next: AuthorityRecord,
  { finish }: RotationOptions,
): Rotation {
  const previous = record.authorities
    .filter((authority) => isIssuing(authority) && authority.state === 'signing')
    .map(({ ca_id }) => ca_id);
  const states = new Map<string, AuthorityRecord['state']>(previous.map((id) => [id, 'retired']));
  return {
    step: 'trust',
    from: previous,
    to: next.ca_id,
    since: next.since,
    waits: [
      ...withoutKey(context, next.ca_id),
      ...storeTlsProblems(context, ({ takes }) =>
        takes.includes(next.ca_id) ? undefined : explain('ca_store_distrusts', { ca: next.ca_id }),
      ),
      ...withoutTrust(context, next.root_id ?? '', finish === true),
    ],
    next: withState(record, states.set(next.ca_id, 'signing'), context.snapshot.nowMs),
  };
}

/** Lists the signing controllers that lack the key of this CA. */
function withoutKey({ snapshot }: CoreContext, caId: string): Waiting[] {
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

/** Returns the first problem with the store's TLS that any controller reports. */
function storeTlsProblems(
  { snapshot }: CoreContext,
  problem: (store: NonNullable<Controller['store']>) => Explained | undefined,
): Waiting[] {
  for (const { record } of snapshot.tables.controllers.values()) {
    const found = record.store && problem(record.store);
    if (found) return [{ who: 'store', ...found }];
  }
  return [];
}

/**
 * Lists the nodes that do not trust a root yet, and for which a rotation waits. With `finish`, only live ones count.
 */
function withoutTrust({ invalid, nodes }: CoreContext, rootId: string, finish: boolean): Waiting[] {
  const waits: Waiting[] = [];
  for (const { id, health, entry } of nodes.known) {
    if (health === 'new' || health === 'failed' || (finish && health !== 'alive')) continue;
    const trusted = entry?.record.trusted_cas;
    // A node that reports an empty list has no certificates and checks none.
    if (trusted?.includes(rootId) || trusted?.length === 0) continue;
    const why =
      health === 'alive'
        ? explain('ca_node_distrusts', { node: id, root: rootId })
        : explain('ca_node_absent', { node: id });
    waits.push({ who: `node/${id}`, ...why });
  }
  for (const [id, broken] of finish ? [] : invalid.nodes)
    waits.push({ who: `node/${id}`, ...explainReason(invalidReason(broken)) });
  return waits;
}

// ---------------------------------------------------------------- renewal

/** The certificates of one node, or of one service on a node. */
interface Holding {
  who: string;
  nodeId: string;
  /** Latest first. */
  certificates: NamedCertificate[];
  issuedMs: number;
  /** A job without a task on the node: only its next run replaces the certificate. */
  isIdle?: boolean;
}

/**
 * Evaluates the step `renewal` of a rotation: old roots retire once no certificate needs them. Returns undefined
 * without old roots.
 */
function evaluateRenewal(
  context: CoreContext,
  record: CertificateAuthorities,
  options: RotationOptions,
): Rotation | undefined {
  const signing = signingCa(record);
  const kept = signing?.root_id;
  const roots = new Set(trustedRoots(record).map(({ ca_id }) => ca_id));
  // Without a signing CA, no replacement for the roots is known.
  if (!signing || kept === undefined || !roots.delete(kept) || roots.size === 0) return undefined;
  const issuing = record.authorities
    .filter(isIssuing)
    .map((authority) => ({ id: authority.ca_id, rootId: authority.root_id }));
  const existing = new Set(issuing.filter(({ rootId }) => rootId === kept).map(({ id }) => id));
  return {
    step: 'renewal',
    from: issuing.filter(({ rootId }) => rootId !== undefined && roots.has(rootId)).map(({ id }) => id),
    to: signing.ca_id,
    since: signing.since,
    waits: [
      ...storeTlsProblems(context, ({ shows }) => {
        const root = shows.find((id) => roots.has(id));
        return root === undefined ? undefined : explain('ca_store_outdated', { root });
      }),
      ...holdersOfOldCertificates(context, existing, options.finish === true),
    ],
    next: withState(record, new Map([...roots].map((id) => [id, 'retired'])), context.snapshot.nowMs),
  };
}

/** Lists the nodes and services that have valid certificates of CAs other than `existing`. */
function holdersOfOldCertificates(context: CoreContext, existing: ReadonlySet<string>, finish: boolean): Waiting[] {
  const { tables } = context.snapshot;
  const nowMs = confirmedNowMs(context.snapshot);
  const isOld = ({ ca_id }: NamedCertificate): boolean => !existing.has(ca_id);
  const endOf = ({ expires_at, fingerprint_sha256 }: NamedCertificate): number => {
    const revoked = tables.revoked.get(fingerprint_sha256);
    const expiresMs = parseTimestamp(expires_at) ?? Number.POSITIVE_INFINITY;
    return revoked ? Math.min(expiresMs, refusedFrom(revoked.record)) : expiresMs;
  };
  const waits: Waiting[] = [];
  for (const { who, nodeId, certificates, issuedMs, isIdle } of holdings(context)) {
    const [latest] = certificates;
    const hasNext = latest !== undefined && !isOld(latest);
    const isReplaced = hasNext && nowMs - issuedMs >= settledMs;
    if (finish && (isReplaced || isIdle || context.nodes.get(nodeId).health !== 'alive')) continue;
    const untilMs = Math.max(0, ...certificates.filter(isOld).map(endOf));
    if (untilMs <= nowMs) continue;
    const details = { holder: who, until: timestamp(untilMs) };
    waits.push({ who, ...explain(hasNext ? 'ca_certificate_valid' : 'ca_certificate_pending', details), untilMs });
  }
  for (const broken of tables.invalid.values())
    if (broken.kind === 'node-certificate' || broken.kind === 'issued-certificate')
      waits.push({ who: broken.key, ...explainReason(invalidReason(broken)) });
  return waits;
}

/** Lists each node, and each service on a node, with its current and its previous certificates. */
function holdings({ snapshot }: CoreContext): Holding[] {
  const { nodeBindings, issued } = snapshot.tables;
  const found: Holding[] = [];
  for (const [nodeId, { record }] of nodeBindings) {
    const issuedMs = parseTimestamp(record.last_rotated_at) ?? 0;
    found.push({ who: `node/${nodeId}`, nodeId, certificates: [record, ...(record.previous ?? [])], issuedMs });
  }
  for (const [service, row] of issued) {
    const isJob = snapshot.tables.services.get(service)?.record.kind === 'job';
    const nodes = assignedNodesOf(snapshot.tables, service);
    for (const [nodeId, { record }] of row) {
      const issuedMs = (parseTimestamp(record.not_before) ?? 0) + backdateMs;
      found.push({
        who: `service/${service} on ${nodeId}`,
        nodeId,
        certificates: [record, ...(record.previous ?? [])],
        issuedMs,
        isIdle: isJob && !nodes.has(nodeId),
      });
    }
  }
  return found.sort((a, b) => (a.who < b.who ? -1 : 1));
}
