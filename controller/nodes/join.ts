// Lets machines join, with a token or an operator's approval. src/plan/nodes/join-admission.ts decides.
// Guarantees: secrets are compared in constant time; the token's use, the node's records and the audit record are
// written in one transaction before the certificate is returned; a replayed request is refused. Machines without a
// token wait in the store, in a limited list, and are identified by their key.
import { timingSafeEqual } from 'node:crypto';
import { type Advice, advise, commandFor, commandName } from '#model/core/advice.ts';
import type { Guard, KeyValue } from '#platform/ports.ts';
import { isLoopback, normalizedIp, senderOf } from '#model/core/address.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { parseEntry, parseRecord, parseRecords } from '#model/validation/parse-entry.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { JoinUse, Node, WaitingMachine } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { type CertificateRequest, readCsr } from '#pki/x509/csr.ts';
import { publicKeyInfo } from '#pki/x509/keys.ts';
import { readPem } from '#pki/x509/pem.ts';
import type { JoinRequest } from '#api/protocol.ts';
import { type SpiffeIdentity, spiffeId } from '#pki/spiffe.ts';
import {
  type Admission,
  admissionOfToken,
  type Candidate,
  type JoinRefusal,
  isCertified,
  checkJoin,
  checkMachine,
  mayStateAddress,
  nodeIdOf,
  nodeOfMachine,
  type ClaimedNode,
} from '#plan/nodes/join-admission.ts';
import { revocationsOf } from '#plan/certificates/revocation.ts';
import { isDone, type Write } from '#store/commit.ts';
import { machineToReplace } from '#plan/nodes/waiting-machines.ts';
import { FailureLimit } from '#platform/net/rate-limit.ts';
import {
  denied,
  refuseForeignNames,
  revocationWrite,
  type Signed,
  type Signing,
  type SigningOptions,
} from '#controller/certificates/sign.ts';
import { KeyedMutex } from '#platform/keyed-mutex.ts';
import { wireguardRangeOf } from '#model/network/wireguard.ts';
import { type Place, placeInMesh } from './join-wireguard.ts';
import { withSource } from './node-addresses.ts';
import { nodeAtAddress } from '#plan/install/recovery/restore.ts';

const maxAttempts = 16;

export interface Joined extends Signed {
  nodeId: string;
  wireguard?: Place['answer'];
}

export type JoinOutcome = { joined: Joined } | { waitingKeySha256: string } | { keyNeededFor: string };

/** Thrown for a wrong secret: the caller learns nothing, not even whether the token exists. */
export class WrongToken extends Error {}

/** Thrown for a token with the right secret that admits no more machines. */
export class SpentToken extends PhotonError {}

/** A request, in the forms of the records. */
interface JoinFacts {
  request: JoinRequest;
  csr: CertificateRequest;
  keySha256: string;
  requestSha256: string;
  /** Address of the caller. */
  remote: string;
  /** Address of the machine for other nodes. */
  ip: string;
  /** Undefined without a WireGuard mesh. */
  range: string | undefined;
}

/** An admission, and how to record its use. */
interface AdmissionRecord {
  admission: Admission;
  actor: string;
  /** Revision of the admission's record. */
  revision: number;
  used: (used: JoinUse[]) => Write;
}

export class Joining {
  readonly #options: SigningOptions;
  readonly #signing: Signing;
  readonly #mutex = new KeyedMutex();
  /** Machines that join a WireGuard mesh at once would all try the same address. */
  readonly #ranges = new KeyedMutex();
  /** New waiting machines by address, so that one address cannot fill the list. */
  readonly #announced: FailureLimit;

  constructor(options: SigningOptions, signing: Signing) {
    this.#options = options;
    this.#signing = signing;
    this.#announced = new FailureLimit({ clock: options.clock, burst: 100, refillMs: 10 * 60_000, maxAddresses: 4096 });
  }

  /**
   * Admits a machine, or lets it wait. `from`: the caller's address. `isOneMachine`: the store or this API is on
   * loopback only.
   * Throws WrongToken; `api_denied` if it may not join; `identity_taken`
   * if another node id would work; `certificate_invalid`, `too_large` or `invalid_argument` for the request; store_*.
   */
  async join(request: JoinRequest, from: string, isOneMachine: boolean): Promise<JoinOutcome> {
    const remote = normalizedIp(from.replace(/%.*/, '')) ?? '::';
    const ip = normalizedIp(request.ip ?? remote) ?? '';
    if (!mayStateAddress(ip, isOneMachine && isLoopback(remote)))
      throw new PhotonError('invalid_argument', `other machines cannot reach this one at ${ip}`, {
        next: "Set --ip to the machine's address in the network of the cluster",
      });
    const csr = readCsr(request.csr_pem);
    const facts: JoinFacts = {
      request,
      csr,
      keySha256: sha256Hex(publicKeyInfo(csr.publicKey)),
      requestSha256: sha256Hex(readPem(request.csr_pem, 'CERTIFICATE REQUEST')[0] ?? ''),
      remote,
      ip,
      range: await this.#readRange(),
    };
    return this.#mutex.take(request.token ?? request.machine_id, () => this.#retryJoin(facts));
  }

  async #readRange(): Promise<string | undefined> {
    const { clusterId, store } = this.#options;
    const { kv } = await store.get(keyOf(clusterId, 'cluster'));
    const parsed = kv && parseEntry(clusterId, kv);
    if (parsed?.ok === false)
      throw new PhotonError('invalid_record', 'the record of the cluster is invalid, so its network is unknown');
    return parsed?.kind === 'cluster' ? wireguardRangeOf(parsed.entry.record) : undefined;
  }

  async #place(nodeId: string, { ip, range, request }: JoinFacts): Promise<Place | undefined> {
    if (range === undefined || request.wireguard_key === undefined) return undefined;
    return placeInMesh(this.#options, range, { nodeId, endpoint: ip, key: request.wireguard_key });
  }

  /**
   * Admits a machine by its token or by an operator's approval, or lets it wait. Retries if its records change
   * meanwhile.
   */
  async #retryJoin(facts: JoinFacts): Promise<JoinOutcome> {
    const { token } = facts.request;
    for (let attempt = 0; attempt < maxAttempts; attempt++) {
      const record = token === undefined ? await this.#admissionByOperator(facts) : await this.#admissionByToken(token);
      if (record === 'written') return { waitingKeySha256: facts.keySha256 };
      if (facts.range !== undefined && facts.request.wireguard_key === undefined) return { keyNeededFor: facts.range };
      if (!record) continue;
      const admit = (): Promise<Joined | undefined> => this.#admit(record, facts);
      const joined = await (facts.range === undefined ? admit() : this.#ranges.take(facts.range, admit));
      if (joined) return { joined };
    }
    throw new PhotonError('conflict', `the records of this machine changed ${maxAttempts} times while it joined`);
  }

  /** Checks a join token in constant time, and returns what it admits. Throws `WrongToken`. */
  async #admissionByToken(token: string): Promise<AdmissionRecord> {
    const [, id = '', secret = ''] = /^([a-z0-9]{10})\.([A-Za-z0-9_-]+)$/.exec(token) ?? [];
    const { clusterId, store, clock } = this.#options;
    // An invalid id is not a key: compare with an empty hash, in the same time.
    const key = keyOf(clusterId, 'join-token', id || 'none');
    const { kv } = await store.get(key);
    const record = parseRecord(clusterId, 'join-token', kv);
    const same = timingSafeEqual(
      Buffer.from(sha256Hex(secret), 'hex'),
      Buffer.from(record?.hash_sha256 ?? sha256Hex(''), 'hex'),
    );
    if (!record || !same || secret === '') throw new WrongToken();
    return {
      admission: admissionOfToken(record, clock.now()),
      actor: `token/${id}`,
      revision: kv?.modRevision ?? 0,
      used: (used) => ({ key, value: encodeRecord({ ...record, used }), expect: kv?.modRevision ?? 0 }),
    };
  }

  /**
   * Returns the operator's decision about this machine; 'written' if it must wait; undefined if the record has changed
   * meanwhile.
   */
  async #admissionByOperator(facts: JoinFacts): Promise<AdmissionRecord | 'written' | undefined> {
    const { clusterId, store, clock } = this.#options;
    const key = keyOf(clusterId, 'waiting-machine', facts.request.machine_id);
    const { kv } = await store.get(key);
    const record = parseRecord(clusterId, 'waiting-machine', kv);
    const verdict = checkMachine(record, facts.keySha256, clock.now());
    if (verdict.action === 'wait') return 'written';
    if (verdict.action === 'list') return (await this.#putWaiting(facts, kv, verdict.isKnown)) ? 'written' : undefined;
    if (verdict.action === 'refuse') throw waitingRefusal(verdict.reason, facts.request.machine_id);
    return {
      admission: verdict.admission,
      actor: record?.decided_by ?? 'operator',
      revision: kv?.modRevision ?? 0,
      used: (used) => ({
        key,
        value: encodeRecord({ ...(record as WaitingMachine), used }),
        expect: kv?.modRevision ?? 0,
      }),
    };
  }

  /**
   * Saves the record of a machine that waits for approval, and audits it unless it `isKnown`. Returns false after a
   * conflict. If its address has announced too many machines, nothing is saved, and the result is true.
   */
  async #putWaiting(
    { request, keySha256, ip, remote }: JoinFacts,
    kv: KeyValue | undefined,
    isKnown: boolean,
  ): Promise<boolean> {
    const { clusterId, clock, audit } = this.#options;
    // The machine keeps asking, and is listed later.
    if (!kv && !this.#mayAnnounce(remote)) return true;
    const { machine_id, hostname, capacity } = request;
    const key = keyOf(clusterId, 'waiting-machine', machine_id);
    const value = encodeRecord({
      machine_id,
      hostname,
      ip,
      remote_ip: remote,
      key_sha256: keySha256,
      announced_at: timestamp(clock.now()),
      ...(capacity && { capacity }),
    });
    const writes: Write[] = [
      { key, value, expect: kv?.modRevision ?? 0 },
      ...(kv ? [] : await this.#evictionsFor(remote)),
    ];
    const act = {
      actor: 'anonymous',
      action: 'machine_waiting',
      subject: `machine/${machine_id}`,
      result: 'done' as const,
    };
    return isDone(await audit.commit({ writes }, isKnown ? [] : [act]));
  }

  #mayAnnounce(remote: string): boolean {
    const counted = this.#announced.fail(senderOf(remote));
    if (counted === 'last')
      this.#options.log.warn({ remote }, 'many machines wait at this address: only a few more per hour will be listed');
    return counted !== 'limited';
  }

  /** Returns the deletion that makes room in a full list of waiting machines for one from this address, or none. */
  async #evictionsFor(remote: string): Promise<Write[]> {
    const { clusterId, store, log } = this.#options;
    const listed = (await store.list(prefixOf(clusterId, 'waiting-machine'))).kvs.flatMap((kv) => {
      const parsed = parseEntry(clusterId, kv);
      return parsed?.ok && parsed.kind === 'waiting-machine' ? [parsed.entry] : [];
    });
    const replaced = machineToReplace(
      listed.map(({ record }) => record),
      remote,
    );
    return listed.flatMap(({ record, key, modRevision }) => {
      if (record !== replaced) return [];
      log.warn(
        { remote: replaced.remote_ip, machine_id: replaced.machine_id },
        'too many machines wait: this one is no longer listed',
      );
      return [{ key, expect: modRevision }];
    });
  }

  /**
   * Admits a machine: issues its certificate, and writes in one transaction the use of its token or approval, the
   * node's records, and the revocation of a previous machine's certificates. Returns undefined if a record has changed
   * meanwhile, and the caller must decide again. Throws if the machine may not join under this node id.
   */
  async #admit(record: AdmissionRecord, facts: JoinFacts): Promise<Joined | undefined> {
    const { clusterId, clock, store, audit } = this.#options;
    const { request, csr, keySha256, requestSha256 } = facts;
    const nodeId = record.admission.nodeId ?? request.node_id ?? nodeIdOf(request.hostname);
    if (nodeId === undefined)
      throw new PhotonError('invalid_argument', 'the host name cannot be used as a node id; choose one');
    const identity: SpiffeIdentity = { clusterId, kind: 'node', name: nodeId };
    const subject = spiffeId(identity);
    refuseForeignNames(csr, subject);
    const keys = {
      node: keyOf(clusterId, 'node', nodeId),
      liveness: keyOf(clusterId, 'liveness', nodeId),
      certificate: keyOf(clusterId, 'node-certificate', nodeId),
    };
    const [node, liveness, certificate] = await Promise.all([
      store.get(keys.node),
      store.get(keys.liveness),
      store.get(keys.certificate),
    ]);
    const existing: ClaimedNode = {
      declared: node.kv !== undefined,
      alive: liveness.kv !== undefined,
      certified: this.#isCertified(certificate.kv),
      renewed: (certificate.kv?.modRevision ?? 0) > record.revision,
    };
    const candidate: Candidate = {
      nodeId: request.node_id ?? nodeId,
      machineId: request.machine_id,
      keySha256,
      requestSha256,
    };
    const verdict = checkJoin(record.admission, candidate, existing, clock.now());
    if (!verdict.ok) {
      if (request.token !== undefined && verdict.reason.startsWith('token_'))
        throw new SpentToken('api_denied', verdict.reason);
      throw joinError(verdict.reason, nodeId);
    }
    const meshPlace = await this.#place(nodeId, facts);
    const signed = this.#signing.issue(identity, csr.publicKey);
    // A repeated request adds no use of the token or approval, and revokes nothing.
    const revocationWrites =
      verdict.used.length > record.admission.used.length ? this.#revokePrevious(certificate.kv, record.actor) : [];
    const act = { actor: record.actor, subject, result: 'done' as const };
    const guards: Guard[] = existing.alive ? [] : [{ key: keys.liveness, modRevision: 0 }];
    const writes = [
      record.used(verdict.used),
      ...nodeWrites(
        clusterId,
        node.kv,
        nodeOfMachine(nodeId, { ...request, ip: facts.ip, remote_ip: facts.remote }, record.admission, 'provisioning'),
        meshPlace,
        facts.remote,
      ),
      ...this.#signing.recordsOf(identity, { nodeId }, signed.leaf, certificate.kv),
      ...revocationWrites,
    ];
    const group = { writes: [...new Map(writes.map((write) => [write.key, write])).values()], guards };
    const outcome = await audit.commit(group, [
      ...(revocationWrites.length > 0
        ? [{ ...act, action: 'certificate_revoked', reason: 'replaced', count: revocationWrites.length }]
        : []),
      { ...act, action: 'node_joined' },
    ]);
    return isDone(outcome) ? { ...signed, nodeId, ...(meshPlace && { wireguard: meshPlace.answer }) } : undefined;
  }

  /** Returns the writes that revoke the certificates of the machine that had the node id before. */
  #revokePrevious(kv: KeyValue | undefined, by: string): Write[] {
    const { clusterId, clock } = this.#options;
    const nodes = parseRecords(clusterId, 'node-certificate', kv ? [kv] : []);
    return revocationsOf({ nodes, issued: [] }, { reason: 'replaced', by, atMs: clock.now(), reissue: false }).map(
      (record) => revocationWrite(this.#options, record),
    );
  }

  /** Checks whether the node has a certificate that may still be in use. */
  #isCertified(kv: KeyValue | undefined): boolean {
    const { clusterId, clock, known } = this.#options;
    const binding = parseRecord(clusterId, 'node-certificate', kv);
    const isRevoked = binding !== undefined && known.revoked.has(binding.fingerprint_sha256);
    return isCertified(binding ?? (kv && 'broken'), isRevoked, clock.now());
  }
}

function waitingRefusal(reason: 'other_key_waits' | 'rejected', machineId: string): PhotonError {
  if (reason === 'rejected') return denied(`an operator has rejected the machine ${machineId}`);
  return denied(
    `the machine ${machineId} is waiting with another key. To make room for this one: ${commandName('rejectMachine').text}`,
  );
}

/**
 * Returns the writes of a joining node's record, and of its peer record in a WireGuard mesh (`place`). An existing
 * record stays, except that a pending node becomes `provisioning`, and that it gets its mesh address or the address
 * `remote` from which it connects. An invalid record is not touched.
 */
function nodeWrites(
  clusterId: string,
  kv: KeyValue | undefined,
  node: Node,
  place: Place | undefined,
  remote: string,
): Write[] {
  const peerWrites = place ? [place.write] : [];
  const declared = parseRecord(clusterId, 'node', kv);
  const isPending = (declared?.state ?? 'pending') === 'pending';
  if (kv && (!declared || (!isPending && !place))) return peerWrites;
  const record: Node = { ...(declared ?? node), ...(isPending && { state: 'provisioning' }) };
  const { joined_from: _caller, ...verified } = record;
  const value = encodeRecord(
    place ? nodeAtAddress(verified, place.answer.address) : (withSource(record, remote) ?? record),
  );
  return [...peerWrites, { key: keyOf(clusterId, 'node', node.node_id), value, expect: kv?.modRevision ?? 0 }];
}

/**
 * Returns the error for a refused join. The caller of a valid token gets advice, but does not learn that the token is
 * used up.
 */
function joinError(reason: JoinRefusal, nodeId: string): PhotonError {
  const again = commandFor('createToken', { node: nodeId });
  const advice: Partial<Record<JoinRefusal, [message: string, next: string | Advice]>> = {
    node_not_named: [`this token is for the node ${nodeId}`, `Leave out --node-id, or set it to ${nodeId}`],
    node_alive: [
      `the node ${nodeId} is alive`,
      "Choose another --node-id, or stop that node's agent and retry within a minute, when its lease has expired",
    ],
    node_joined_before: [
      `the node ${nodeId} has joined before`,
      advise`If this machine replaces it: ${commandFor('createToken', { node: nodeId, replace: true })}`,
    ],
    node_declared: [`the node ${nodeId} is already declared`, advise`If this is its machine: ${again}`],
  };
  const [message, next] = advice[reason] ?? [];
  if (message === undefined || next === undefined) return denied(reason);
  return new PhotonError('identity_taken', message, { next });
}
