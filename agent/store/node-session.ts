// Keeps a session while the node exists in a trusted store.
// Guarantees: without a session no reading counts as trusted, as another agent may have this node id. Closing keeps the
// lease for the next run; only the deletion of the node revokes it.
import type { PhotonError } from '#model/core/errors.ts';
import { keyOf } from '#model/core/keys.ts';
import { explain } from '#model/explain/reasons.ts';
import type { EventRecorder } from '#store/events.ts';
import type { AgentPaths } from '#agent/config/config.ts';
import type { AgentInterfaces } from '#agent/core/interfaces.ts';
import type { Part, StoreReading } from '#agent/core/part.ts';
import type { AgentIdentity } from './agent-identity.ts';
import { Session } from './session.ts';

interface NodeSessionOptions
  extends Pick<AgentInterfaces, 'clock' | 'files' | 'leaseThread' | 'log' | 'random' | 'store'> {
  clusterId: string;
  nodeId: string;
  paths: AgentPaths;
  identity: AgentIdentity;
  events: EventRecorder;
  /** Called if a session has begun, ended, or must wait. */
  onChange: () => void;
  /** Called if another agent has this node id: this one must stop its work. */
  onRefused: (error: PhotonError) => void;
}

/** Opens the session of session.ts when the store is first trusted. */
export class NodeSession implements Part {
  readonly #options: NodeSessionOptions;
  #session: Session | undefined;
  #everHeld = false;
  /** The meta record of the currently trusted store. */
  #meta: StoreReading['meta'];

  constructor(options: NodeSessionOptions) {
    this.#options = options;
  }

  /** Returns the session; undefined before the store is trusted, and after the deletion of the node. */
  get current(): Session | undefined {
    return this.#session;
  }

  /**
   * Opens the session once the store is trusted, and ends it if the node is deleted. Returns the reading, downgraded to
   * `frozen` or `waiting` while the agent holds no session. Call in each pass.
   */
  confirm(reading: StoreReading): StoreReading {
    this.#meta = reading.meta;
    if (reading.nodeDeleted) this.#leave();
    if (reading.trustLevel !== 'trusted') return reading;
    this.#session ??= this.#open(reading.leaseS);
    if (this.#session.guard()) return reading;
    this.#session.proceed();
    const trustLevel = this.#everHeld ? 'frozen' : 'waiting';
    return { ...reading, trustLevel, reason: this.#session.waitsFor() ?? 'the agent has no session in it' };
  }

  async close(): Promise<void> {
    await this.#session?.close({ revoke: false });
  }

  /**
   * Revokes the lease, so that the next machine with this node id, or this one, can join without waiting for its
   * expiry.
   */
  #leave(): void {
    const session = this.#session;
    this.#session = undefined;
    void session?.close({ revoke: true });
  }

  /** Creates the session that holds the node's liveness key with a lease of this duration. */
  #open(ttlS: number): Session {
    const { store, clock, random, log, files, clusterId, nodeId, paths, identity, events, onChange, onRefused } =
      this.#options;
    return new Session({
      store,
      clock,
      random,
      log,
      leaseThread: this.#options.leaseThread,
      ttlS,
      key: keyOf(clusterId, 'liveness', nodeId),
      nodeKey: keyOf(clusterId, 'node', nodeId),
      identity: identity.liveness(),
      kept: { files, path: paths.lease },
      ofOurStore: () => this.#meta && { key: this.#meta.key, modRevision: this.#meta.modRevision },
      onChange: () => {
        this.#everHeld ||= this.#session?.guard() !== undefined;
        onChange();
      },
      onCopy: (message) => {
        log.warn({}, message);
        events.note([{ kind: 'node', id: nodeId, ...explain('copy_refused', { problem: message }) }]);
      },
      onRefused: (error) => {
        log.error({ err: error }, 'stopping: another agent uses this node id');
        onRefused(error);
      },
    });
  }
}
