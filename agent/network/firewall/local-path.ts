// Sends test packets on the kernel path to the containers of each node, and keeps what they have shown.
// Guarantees: no pass waits for a packet. Nothing is sent while no call could take that path. A restarted agent
// continues with its results.
import {
  type LocalProbe,
  localProbesOf,
  pathAfter,
  type PathState,
  probePauseMs,
} from '#plan/network/firewall/local-path.ts';
import type { Clock, Log, Firewall, Timer } from '#platform/ports.ts';
import type { Part, PassResult } from '#agent/core/part.ts';
import type { LastKnown } from './last-known.ts';

export interface LocalPathOptions {
  clock: Clock;
  log: Log;
  firewall?: Firewall | undefined;
  /** The nodes whose path is blocked. */
  saved: LastKnown<{ node: string }>;
  /** Called if a path has changed, or if the next packet is due early: start a pass. */
  onChange: () => void;
}

interface Path {
  state: PathState;
  /** Infinite while a packet is on its way. */
  dueMs: number;
  timer?: Timer;
}

const newPath = ({ isBlocked }: { isBlocked: boolean }): Path => ({
  state: { isBlocked, doubts: 0, failures: 0 },
  dueMs: -Infinity,
});

export class LocalPath implements Part {
  readonly #options: LocalPathOptions;
  /** By node. */
  readonly #paths = new Map<string, Path>();
  #blocked: string[] | undefined;

  constructor(options: LocalPathOptions) {
    this.#options = options;
  }

  /**
   * Returns the sorted ids of the nodes whose containers the test packets do not reach. The first call loads that list
   * from disk; later calls save it if it has changed.
   */
  async observe(): Promise<string[]> {
    const { saved } = this.#options;
    if (!this.#blocked) {
      const savedNodes = (await saved.after(undefined)) ?? [];
      for (const { node } of savedNodes) this.#paths.set(node, newPath({ isBlocked: true }));
    }

    const blocked = [...this.#paths].flatMap(([node, { state }]) => (state.isBlocked ? [node] : [])).sort();
    if (this.#blocked && this.#blocked.join() !== blocked.join()) await saved.after(blocked.map((node) => ({ node })));
    this.#blocked = blocked;
    return blocked;
  }

  /** Sends the test packets to other nodes that are due after a pass, and forgets the nodes that need none. */
  follow({ snapshot, work }: PassResult): void {
    const probes = localProbesOf(snapshot, work, (node) => this.#paths.get(node)?.state.failures ?? 0);
    // The result for a node that gets no more test packets would become outdated. It stays while the table or
    // Docker's networks are unknown, because a missing probe means nothing then.
    for (const node of this.#paths.keys())
      if (probes?.has(node) === false && snapshot.networks.known) this.#forget(node);
    for (const [node, probe] of probes ?? []) {
      const path = this.#paths.get(node) ?? newPath({ isBlocked: false });
      this.#paths.set(node, path);
      if (this.#options.clock.monotonic() >= path.dueMs) void this.#send(node, path, probe);
    }
  }

  close(): void {
    for (const { timer } of this.#paths.values()) timer?.cancel();
    this.#paths.clear();
  }

  #forget(node: string): void {
    const { state, timer } = this.#paths.get(node) ?? {};
    timer?.cancel();
    this.#paths.delete(node);
    if (state?.isBlocked) this.#options.onChange();
  }

  /**
   * Sends one test packet to a container of a node, updates whether the kernel path to it is blocked, and sets when the
   * next packet is due. Logs and reports a change between blocked and open. An error counts as a lost packet.
   */
  async #send(node: string, path: Path, probe: LocalProbe): Promise<void> {
    const { clock, log, onChange, firewall } = this.#options;
    path.dueMs = Infinity;
    let err: unknown;
    // Undefined if the table was rewritten meanwhile: the test is then repeated at once.
    const hasPassed = await firewall?.probeLocalCall(probe.pid, probe.address).catch((thrown: unknown) => {
      err = thrown;
      return false;
    });
    const isForgotten = this.#paths.get(node) !== path;
    if (isForgotten) return;

    const wasBlocked = path.state.isBlocked;
    if (hasPassed !== undefined) path.state = pathAfter(path.state, hasPassed);
    const pauseMs = hasPassed === undefined ? 0 : probePauseMs(path.state);
    path.dueMs = clock.monotonic() + pauseMs;
    // A result that contradicts the state (a doubt) needs confirmation before the next regular pass.
    if (hasPassed === undefined || path.state.doubts > 0) path.timer = clock.after(pauseMs, onChange);
    if (path.state.isBlocked === wasBlocked) return;

    const fields = { source: probe.source, target: probe.target, target_node: node };
    if (hasPassed)
      log.info(fields, 'test packets get through again: calls to the containers of this node stay in the kernel');
    else
      log.warn(
        { ...fields, err },
        'test packets did not get through: calls to the containers of this node pass the sidecars',
      );
    onChange();
  }
}
