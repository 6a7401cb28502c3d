// Issues certificates for joined nodes: their own, and those of their assigned services.
// Guarantees: a service's certificate needs an assignment on the node, read from the store itself; deleted and barred
// nodes get nothing, checked until the certificate is recorded; of a request only the public key is used. A certificate
// and its audit record are in the store before it is returned. Runs on any controller.
// Callers must: authenticate the node.
import type { KeyObject } from 'node:crypto';
import { advise, commandFor } from '#model/core/advice.ts';
import type { ClusterPorts, Guard, KeyValue } from '#platform/ports.ts';
import { jittered } from '#platform/random.ts';
import { Slices } from '#platform/time/time-slices.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { parseEntry, parseRecord } from '#model/validation/parse-entry.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { CertificateBinding, IssuedCertificate, RevokedCertificate } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import type { CaDirectory } from '#pki/ca/ca-directory.ts';
import { type CertificateRequest, readCsr } from '#pki/x509/csr.ts';
import { type IssuedLeaf, issueLeaf } from '#pki/ca/issue.ts';
import { type SpiffeIdentity, spiffeId } from '#pki/spiffe.ts';
import { isOnRecord, previousCertificates } from '#plan/certificates/lifetime.ts';
import { checkReissue } from '#plan/certificates/revocation.ts';
import type { AuditChain } from '#store/audit/chain.ts';
import { isDone, type Write, type WriteGroup } from '#store/commit.ts';
import { LatestBindings } from './certificate-bindings.ts';
import type { ClusterCache } from './cluster-cache.ts';
import { KeyedMutex } from '#platform/keyed-mutex.ts';

/** Attempts while other controllers write the same record. */
const maxAttempts = 32;
const conflictPauseMs = 20;

export interface SigningOptions extends ClusterPorts {
  authorities: CaDirectory;
  known: ClusterCache;
  audit: AuditChain;
  leafLifetimeMs?: number;
}

export interface SigningRequest {
  /** The calling node. */
  nodeId: string;
  /** Absent: the node's own certificate. */
  service?: string;
  /**
   * Fingerprint of the certificate that authenticates the call. A revoked one works once, to replace the node's own.
   */
  shown: string;
  /** That certificate is not valid yet. */
  isEarly?: boolean;
  /** Fingerprint of the certificate that stays in use until then. */
  inUse?: string;
  csrPem: string;
}

export interface Signed {
  leaf: IssuedLeaf;
  /** Intermediate authorities up to the root. */
  chainPem: string;
}

export class Signing {
  readonly #options: SigningOptions;
  readonly #bindings: LatestBindings;
  readonly #mutex = new KeyedMutex();
  /** Signs in slices, as all nodes may ask at once. */
  readonly #slices = new Slices();

  constructor(options: SigningOptions) {
    this.#options = options;
    this.#bindings = new LatestBindings(options);
  }

  /**
   * Signs a certificate. Throws `api_denied` if the caller may not have the certificate, `certificate_invalid` or
   * `too_large` for its request, store_* if it cannot be decided now.
   */
  async sign(ask: SigningRequest): Promise<Signed> {
    const { clusterId, known } = this.#options;
    const { nodeId, service } = ask;
    const identity: SpiffeIdentity = {
      clusterId,
      ...(service === undefined ? { kind: 'node', name: nodeId } : { kind: 'service', name: service }),
    };
    // Checks the id too, before it becomes a part of keys.
    const subject = spiffeId(identity);
    const signed = await this.#slices.run(() => {
      const request = readCsr(ask.csrPem);
      refuseForeignNames(request, subject);
      const barred = service === undefined ? undefined : known.barred(subject, nodeId);
      if (barred !== undefined)
        throw denied(`${subject} was revoked on ${nodeId} and gets no other certificate: ${barred}`);
      return this.issue(identity, request.publicKey);
    });
    await this.#mutex.take(`${nodeId} ${subject}`, () => this.#record(ask, identity, signed.leaf));
    if (service !== undefined) this.#bindings.note(service, bindingOf(signed.leaf, this.#options.clock.now()));
    return signed;
  }

  /** Saves the record of an issued certificate with its audit entry, and retries after a conflict. */
  async #record(ask: SigningRequest, identity: SpiffeIdentity, leaf: IssuedLeaf): Promise<void> {
    const { clusterId, store, audit, clock, random } = this.#options;
    const { nodeId, service } = ask;
    const { subject } = leaf;
    const key =
      service === undefined
        ? keyOf(clusterId, 'node-certificate', nodeId)
        : keyOf(clusterId, 'issued-certificate', service, nodeId);
    for (let attempt = 0; attempt < maxAttempts; attempt++) {
      const [current, nodeExistsGuard] = await Promise.all([store.get(key), this.#authorize(ask)]);
      refuseUnrecorded(clusterId, ask, current.kv);
      const revocations = await this.#checkRevocations(ask, current.kv, attempt > 0);
      const writes = [...this.recordsOf(identity, ask, leaf, current.kv), ...revocations.writes];
      const action = current.kv ? 'certificate_renewed' : 'certificate_issued';
      const actor = spiffeId({ clusterId, kind: 'node', name: nodeId });
      if (
        isDone(
          await audit.commit({ writes, guards: [nodeExistsGuard, ...revocations.guards] }, [
            { actor, action, subject, result: 'done' },
          ]),
        )
      )
        return;
      // A random pause, as two controllers with the same pace could conflict for long.
      await clock.sleep(jittered(random, conflictPauseMs, 0.9));
    }
    throw new PhotonError('conflict', `the record changed during all ${maxAttempts} attempts to write it`, {
      where: key,
    });
  }

  /** Issues a certificate without a record: the caller must write `recordsOf` it before it returns the certificate. */
  issue(identity: SpiffeIdentity, publicKey: KeyObject): Signed {
    const { authorities, clock, leafLifetimeMs } = this.#options;
    const issuer = authorities.signing();
    try {
      const leaf = issueLeaf(issuer, {
        identity,
        publicKey,
        now: clock.now(),
        ...(leafLifetimeMs && { lifetimeMs: leafLifetimeMs }),
      });
      return { leaf, chainPem: authorities.chainPem(issuer) };
    } catch (error) {
      // An expired CA is not an error of the request.
      throw new PhotonError('internal', asPhotonError(error).message, {
        next: advise`Rotate the CA: ${commandFor('rotateCa')}`,
        cause: error,
      });
    }
  }

  /**
   * Returns the writes for a new certificate: its holder's record, which also lists the previous certificates, and the
   * revocations of those beyond the limit. `inUse`: the fingerprint of the one that the holder still uses.
   */
  recordsOf(
    identity: SpiffeIdentity,
    { inUse, isEarly, nodeId, shown }: { nodeId: string } & Partial<SigningRequest>,
    leaf: IssuedLeaf,
    current: KeyValue | undefined,
  ): Write[] {
    const { clusterId, clock, known } = this.#options;
    const nowMs = clock.now();
    const parsed = current && parseEntry(clusterId, current);
    const before = parsed?.ok ? (parsed.entry.record as CertificateBinding | IssuedCertificate) : undefined;
    const { previous, tooMany } = previousCertificates(before, nowMs, isEarly ? shown : inUse);
    const fields = identity.kind === 'node' ? bindingOf(leaf, nowMs) : issuedOf(leaf, nodeId);
    const key =
      identity.kind === 'node'
        ? keyOf(clusterId, 'node-certificate', nodeId)
        : keyOf(clusterId, 'issued-certificate', identity.name, nodeId);
    // Keeps fields that this version does not know; the list of previous certificates is always written again.
    const { previous: _previous, ...existing } = before ?? {};
    const value = encodeRecord({ ...existing, ...fields, ...(previous.length > 0 && { previous }) });
    const unrevoked = tooMany.filter(({ fingerprint_sha256 }) => !known.revocation(fingerprint_sha256));
    const revoked = unrevoked.map(({ fingerprint_sha256, expires_at }) =>
      revocationWrite(this.#options, {
        fingerprint_sha256,
        subject: leaf.subject,
        node_id: nodeId,
        reason: 'superseded: its holder asked for many others',
        revoked_at: timestamp(nowMs),
        until: expires_at,
      }),
    );
    return [{ key, value, expect: current?.modRevision ?? 0 }, ...revoked];
  }

  /** Writes the remaining bindings of services. */
  close(): Promise<void> {
    return this.#bindings.close();
  }

  /**
   * Checks the certificate that the caller has presented (`shown`), the one that it replaces, and the latest one on
   * record. Throws `api_denied` if a revocation forbids a new one. Returns guards against a revocation meanwhile, and the write that
   * uses up a revoked certificate's one replacement. `fresh`: reads the store instead of the cache.
   */
  async #checkRevocations(
    ask: SigningRequest,
    current: KeyValue | undefined,
    fresh: boolean,
  ): Promise<Required<WriteGroup>> {
    const { shown, service } = ask;
    const { store, clusterId, clock, known } = this.#options;
    const parsed = current && parseEntry(clusterId, current);
    const latest = parsed?.ok
      ? (parsed.entry.record as CertificateBinding | IssuedCertificate).fingerprint_sha256
      : shown;
    const found: Required<WriteGroup> = { writes: [], guards: [] };
    for (const fingerprint of new Set([shown, latest, invalidCertificateOf(ask) ?? shown])) {
      const key = keyOf(clusterId, 'revoked-certificate', fingerprint);
      const kv = fresh ? (await store.get(key)).kv : known.revocation(fingerprint);
      const revocation = kv && parseEntry(clusterId, kv);
      found.guards = [...found.guards, { key, modRevision: kv?.modRevision ?? 0 }];
      if (!revocation) continue;
      const record = revocation.ok ? (revocation.entry.record as RevokedCertificate) : 'broken';
      const verdict = checkReissue(
        record,
        { isShown: fingerprint === shown, ofService: service !== undefined },
        clock.now(),
      );
      if (verdict === 'denied')
        throw denied(`the certificate ${fingerprint} is revoked, and was already replaced or must not be`);
      if (verdict === 'once' && record !== 'broken')
        found.writes = [revocationWrite(this.#options, { ...record, reissue: false }, kv)];
    }
    return found;
  }

  /** Reads the store itself, as a cached record may be outdated. The returned guard holds while the node exists. */
  async #authorize({ nodeId, service }: SigningRequest): Promise<Guard> {
    const { store, clusterId } = this.#options;
    const [node, assigned] = await Promise.all([
      store.get(keyOf(clusterId, 'node', nodeId)),
      service === undefined
        ? undefined
        : store.list(prefixOf(clusterId, 'assignment', nodeId, service), { keysOnly: true }),
    ]);
    if (!node.kv) throw denied(`the node ${nodeId} does not exist`);
    if (assigned?.kvs.length === 0) throw denied(`the service ${service} has no assignment on the node ${nodeId}`);
    return { key: node.kv.key, createRevision: node.kv.createRevision };
  }
}

/**
 * Returns the fingerprint of the node's own certificate if a request replaces it although it is not valid now. Either
 * the node presents it before its start, or a machine with the CA presents a temporary certificate in its place.
 */
function invalidCertificateOf({ inUse, isEarly, service, shown }: SigningRequest): string | undefined {
  if (isEarly) return shown;
  return service === undefined && inUse !== shown ? inUse : undefined;
}

/**
 * Throws `api_denied` if a request replaces an invalid certificate that the node's record does not list. Its revocation
 * may be gone, as after another machine has joined under this id.
 */
function refuseUnrecorded(clusterId: string, ask: SigningRequest, current: KeyValue | undefined): void {
  const fingerprint = invalidCertificateOf(ask);
  if (fingerprint === undefined) return;

  const record = parseRecord(clusterId, 'node-certificate', current);
  // A certificate from the future may stay on record for years. It counts only until the node uses another one.
  const recent = record && ask.isEarly ? { ...record, previous: record.previous?.slice(0, 1) ?? [] } : record;
  if (!recent || !isOnRecord(recent, fingerprint))
    throw denied(`the certificate ${fingerprint} is not valid now, and is not on record for the node ${ask.nodeId}`);
}

/** Writes a revocation, over the known record or the given one. */
export function revocationWrite(
  { clusterId, known }: Pick<SigningOptions, 'clusterId' | 'known'>,
  record: RevokedCertificate,
  existing = known.revocation(record.fingerprint_sha256),
): Write {
  const key = keyOf(clusterId, 'revoked-certificate', record.fingerprint_sha256);
  return { key, value: encodeRecord(record), expect: existing?.modRevision ?? 0 };
}

/** Throws if a request names anything but its subject: such a caller gets no certificate at all. */
export function refuseForeignNames({ askedNames }: CertificateRequest, subject: string): void {
  const foreign = [...askedNames.uris.filter((uri) => uri !== subject), ...askedNames.dns, ...askedNames.ips];
  if (foreign.length + askedNames.others > 0)
    throw denied(`the certificate request asks for names other than ${subject}`);
}

export function denied(message: string): PhotonError {
  return new PhotonError('api_denied', message);
}

export function bindingOf(leaf: IssuedLeaf, nowMs: number): CertificateBinding {
  return {
    subject: leaf.subject,
    ca_id: leaf.caId,
    expires_at: timestamp(leaf.notAfter),
    last_rotated_at: timestamp(nowMs),
    fingerprint_sha256: leaf.fingerprintSha256,
  };
}

function issuedOf(leaf: IssuedLeaf, nodeId: string): IssuedCertificate {
  return {
    subject: leaf.subject,
    node_id: nodeId,
    ca_id: leaf.caId,
    serial: leaf.serial,
    not_before: timestamp(leaf.notBefore),
    expires_at: timestamp(leaf.notAfter),
    fingerprint_sha256: leaf.fingerprintSha256,
  };
}
