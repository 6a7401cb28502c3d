// The session of an agent: its liveness record, which is bound to its lease, and the guard for all its writes.
// Guarantees: never overwrites the record of another living agent, but is refused with an error that names both. A
// record of the same agent (same uid and machine) is claimed, and taken over unless its run is still alive. An
// unreadable record never ends an agent: it is reported with its key, and replaced when no living agent can own it. A
// lost lease ends the session, and the next lease begins a new one.
import type { Files, Guard, KeyValue, Store } from '#platform/ports.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { Liveness } from '#model/core/generated.ts';
import { show } from '#model/core/problem.ts';
import { type Claimant, claimLiveness, claimMs, type Holder } from '#plan/store/liveness-claim.ts';
import { LeaseHolder, type LeasePorts } from '#store/lease.ts';
import { parseJsonObject } from '#model/core/json.ts';

export interface SessionOptions extends LeasePorts {
  store: Store;
  /** Key of the liveness record. */
  key: string;
  /** Key of the node's own record. Without that record there is no session. */
  nodeKey: string;
  identity: Omit<Liveness, 'session'>;
  ttlS: number;
  kept: { files: Files; path: string };
  /** Guard that holds only in the trusted store: its meta record. Undefined if no store is trusted. */
  ofOurStore: () => Guard | undefined;
  /** Called if a session has begun, ended, or must wait. */
  onChange: () => void;
  /** Called if a copy of this agent's data directory was started. The copy is refused. */
  onCopy: (message: string) => void;
  /** Called if another agent has this node id: this one must stop its work. */
  onRefused: (error: PhotonError) => void;
}

const retryMs = 1000;

type Written = Pick<KeyValue, 'modRevision' | 'createRevision' | 'version'>;

export class Session {
  readonly #options: SessionOptions;
  readonly #holder: LeaseHolder;
  readonly #closed = new AbortController();
  readonly #session: string;
  #modRevision: number | undefined;
  #wrote: Claimant['wrote'];
  #found: { modRevision: number; atMs: number } | undefined;
  #waitsFor: string | undefined;
  #working: Promise<void> | undefined;

  constructor(options: SessionOptions) {
    this.#options = options;
    this.#session = options.random.hex(16);
    const { store, clock, random, log, leaseThread, ttlS, kept } = options;
    this.#holder = new LeaseHolder(store, {
      ttlS,
      clock,
      random,
      log,
      leaseThread,
      kept,
      onHeld: () => this.#begin(),
      onLost: () => this.#end(),
    });
  }

  /** Returns the guard for every write; undefined while there is no session. */
  guard(): Guard | undefined {
    return this.#modRevision === undefined ? undefined : { key: this.#options.key, modRevision: this.#modRevision };
  }

  /** Checks whether the session still exists. Call after its guard has refused a write. */
  recheck(): void {
    this.#end();
    this.#begin();
  }

  /**
   * Takes the mirrored record and its store revision. If another program has changed or deleted the record, the agent
   * checks its session again.
   */
  seen(kv: KeyValue | undefined, revision: number): void {
    if (this.#modRevision !== undefined && (kv?.modRevision ?? revision) > this.#modRevision) this.recheck();
  }

  /** Returns why there is no session yet, as text. */
  waitsFor(): string | undefined {
    return this.#waitsFor;
  }

  /** Begins a session that had to wait for a trusted store. Call while the store is trusted. */
  proceed(): void {
    if (this.#modRevision === undefined && !this.#closed.signal.aborted && this.#holder.current() !== undefined)
      this.#begin();
  }

  /** Ends the session. Unless it is revoked, the lease and the record stay for the next run. */
  async close(options: { revoke: boolean }): Promise<void> {
    this.#closed.abort();
    await this.#holder.close(options);
    await this.#working;
  }

  #end(): void {
    if (this.#modRevision === undefined) return;
    this.#modRevision = undefined;
    this.#options.onChange();
  }

  #begin(): void {
    this.#working ??= this.#retryUntilStarted().finally(() => {
      this.#working = undefined;
    });
  }

  /** Tries to start the node's session until that succeeds, the lease is lost, or another machine has this identity. */
  async #retryUntilStarted(): Promise<void> {
    const { clock, log, onChange, onRefused } = this.#options;
    while (!this.#closed.signal.aborted && this.#modRevision === undefined) {
      const lease = this.#holder.current();
      // After a lost lease, the next one starts this again.
      const trustedStoreGuard = this.#options.ofOurStore();
      if (lease === undefined || trustedStoreGuard === undefined) return;
      try {
        this.#modRevision = await this.#establish(lease, trustedStoreGuard);
        if (this.#modRevision !== undefined) {
          this.#waitsFor = undefined;
          log.info({ session: this.#session }, 'started the session');
          onChange();
          return;
        }
      } catch (thrown) {
        const error = asPhotonError(thrown);
        if (error.code === 'identity_taken') {
          this.#closed.abort();
          onRefused(error);
          return;
        }
        // The next lease starts this again.
        if (error.code === 'lease_lost') this.#holder.check();
        else log.warn({ err: error }, 'could not start the session; the agent retries');
      }
      await clock.sleep(retryMs, this.#closed.signal).catch(() => undefined);
    }
  }

  /**
   * Writes this agent's liveness record, and returns its mod_revision; undefined if it can't be written now. Throws
   * `identity_taken` if another agent holds it. A record of an earlier run is first claimed: it is marked with
   * `claims`, and taken over after `claimMs` unless that run, still alive, has overwritten the mark.
   */
  async #establish(lease: string, trustedStoreGuard: Guard): Promise<number | undefined> {
    const { store, clock, key, nodeKey, identity, log, ttlS, onCopy } = this.#options;
    const [{ kv }, { kv: node }] = await Promise.all([store.get(key), store.get(nodeKey)]);
    // The node was deleted. After a lost connection, the agent may get a lease before it learns of that.
    if (!node) return undefined;
    const holder = kv && readHolder(kv);
    const self: Claimant = { session: this.#session, ...identity, lease, leaseMs: ttlS * 1000, wrote: this.#wrote };
    const decision = claimLiveness(self, kv && { ...kv, holder, seenForMs: this.#seenForMs(kv) });
    if (decision.action === 'refuse' && holder) throw this.#refusal(holder, key);
    if (kv && decision.action === 'wait') {
      this.#reportWaiting(kv, decision.leftMs, holder?.claims);
      return undefined;
    }
    if (kv && decision.action === 'hold') {
      this.#wrote = kv;
      return kv.modRevision;
    }
    const guards = [trustedStoreGuard, { key: nodeKey, createRevision: node.createRevision }];
    const put = async (before: Written | undefined, claims: boolean): Promise<Written | undefined> => {
      const value = JSON.stringify({
        session: this.#session,
        ...identity,
        ...(claims && { claims }),
      } satisfies Liveness);
      const result = await store.transact(
        [...guards, { key, modRevision: before?.modRevision ?? 0 }],
        [{ type: 'put', key, value, lease }],
      );
      if (!result.succeeded) return undefined;
      const { revision: modRevision } = result;
      const written = {
        modRevision,
        createRevision: before?.createRevision ?? modRevision,
        version: (before?.version ?? 0) + 1,
      };
      this.#wrote = written;
      return written;
    };
    // After a lost answer, the claim may already be there.
    const isClaimed = holder?.claims && holder.session === this.#session && kv?.lease === lease;
    const written = isClaimed ? (this.#wrote = kv) : await put(kv, decision.action === 'claim');
    if (!written) return undefined;
    if (holder?.claims && decision.action === 'take')
      onCopy(`refused a copy of this node's agent: ${nameOf(holder)}; the original is ${nameOf(identity)}`);
    if (kv && holder?.agent_uid !== identity.agent_uid)
      log.warn({ key, found: show(kv.value), lease: kv.lease }, 'replaced an invalid liveness record');
    if (decision.action !== 'claim') return written.modRevision;
    await clock.sleep(claimMs, this.#closed.signal).catch(() => undefined);
    return this.#closed.signal.aborted ? undefined : (await put(written, false))?.modRevision;
  }

  /** Returns how long this agent has seen the liveness record unchanged. */
  #seenForMs({ modRevision }: KeyValue): number {
    const nowMs = this.#options.clock.monotonic();
    if (this.#found?.modRevision !== modRevision) this.#found = { modRevision, atMs: nowMs };
    return nowMs - this.#found.atMs;
  }

  /** Logs why the session must wait, once per reason. */
  #reportWaiting({ key, value, lease, modRevision }: KeyValue, leftMs: number | undefined, claimed = false): void {
    // The record belongs to an agent that starts at the same time with the same data directory or a copy.
    if (claimed) return;
    const until =
      leftMs === undefined
        ? `the store deletes it when lease ${lease} expires. To delete it now: etcdctl del ${key}`
        : `the agent replaces it if it does not change for ${this.#options.ttlS} s`;
    const text = `the liveness record ${key} is invalid (mod_revision ${modRevision}); ${until}`;
    if (text === this.#waitsFor) return;
    this.#waitsFor = text;
    this.#options.log.warn({ key, found: show(value) }, text);
    this.#options.onChange();
  }

  /** Returns the error for a node id that another agent holds. */
  #refusal(other: Holder, where: string): PhotonError {
    const { identity } = this.#options;
    const isTwin = other.agent_uid === identity.agent_uid;
    return new PhotonError(
      'identity_taken',
      `this node id is in use by ${nameOf(other)}; this is ${nameOf(identity)}`,
      {
        where,
        expected: 'one running agent for each node id',
        next: isTwin
          ? 'If this data_dir is a copy, delete it and the configuration file, and join this machine with its own token. Otherwise stop the other agent first'
          : 'Give this node another node_id, or stop the other agent and wait until its lease expires',
      },
    );
  }
}

function nameOf({
  agent_uid: uid,
  machine_id: machine,
  address,
  boot_id: boot,
}: Omit<Liveness, 'session' | 'version'>): string {
  return `agent ${uid} on machine ${machine} (${address === undefined ? '' : `address ${address}, `}boot ${boot})`;
}

/** Returns the fields that identify an agent, also from records of later versions. */
function readHolder(kv: KeyValue): Holder | undefined {
  const { session, agent_uid, machine_id, boot_id, address, claims }: Partial<Liveness> =
    parseJsonObject(kv.value) ?? {};
  if (typeof session !== 'string' || typeof agent_uid !== 'string' || typeof machine_id !== 'string') return undefined;
  return {
    session,
    agent_uid,
    machine_id,
    boot_id: String(boot_id),
    ...(address !== undefined && { address }),
    claims: claims === true,
  };
}
