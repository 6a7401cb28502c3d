// Runs the machine's own updater when the node's record orders it, and reports how the update has ended.
// Guarantees: the state is on disk before an updater starts, so it survives a restart of the agent and a reboot. The
// agent does not change it while an updater runs. Orders count only while the store is trusted.
import type { AgentPaths } from '#agent/config/config.ts';
import type { AgentInterfaces, OsUpdater } from '#agent/core/interfaces.ts';
import type { Part, PassResult } from '#agent/core/part.ts';
import { asPhotonError } from '#model/core/errors.ts';
import type { Node, OsUpdate } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import type { ConditionView } from '#plan/core/conditions.ts';
import { skipsOf } from '#plan/install/upgrade/unattended.ts';
import {
  isOpen,
  nextOfUpdate,
  orderedStep,
  type SavedUpdate,
  steadyMs,
  type UpdateAction,
  type UpdateFacts,
  whyInactive,
  withState,
} from '#plan/reboots/os-update.ts';
import { version } from '#platform/version.ts';
import { parseUpdate } from './updater.ts';

type OsUpdatesOptions = Pick<AgentInterfaces, 'clock' | 'facts' | 'files' | 'log' | 'policy'> & {
  paths: AgentPaths;
  updater: OsUpdater;
  onChange: () => void;
};

const pollMs = 2000;
/** As the schema of the report allows. */
const maxTextLength = 800;

/**
 * Shortens a text, and cuts its URLs down to their hosts: every user can read the report, and a URL may have a token.
 */
const publicText = (text: string): string =>
  text.replaceAll(/(\w:\/\/)(?:[^\s/]*@)?([^\s/]*)\S*/g, '$1$2').slice(0, maxTextLength);

export class OsUpdates implements Part {
  readonly #options: OsUpdatesOptions;
  readonly #closing = new AbortController();
  #loop: Promise<void> | undefined;
  #saved: SavedUpdate | undefined;
  #node: Node | undefined;
  #slot: UpdateFacts['slot'];
  #slotDueAtMs = 0;
  #activeSinceMs: number | undefined;

  constructor(options: OsUpdatesOptions) {
    this.#options = options;
    this.#slot = options.updater.slots && 'unknown';
  }

  async start(): Promise<void> {
    const { files, paths } = this.#options;
    this.#saved = await files.readAs(paths.osUpdate, parseUpdate);
  }

  follow({ reading, snapshot }: PassResult): void {
    const { clock, facts } = this.#options;
    // An update that continues after a reboot must not blame the shutdown.
    if (snapshot.isShuttingDown) return this.#closing.abort();
    this.#node = reading.trustLevel === 'trusted' ? reading.node : undefined;
    this.#activeSinceMs =
      whyInactive(this.#node, facts.bootId) === undefined ? (this.#activeSinceMs ?? clock.monotonic()) : undefined;
    // It rejects only when it is aborted.
    this.#loop ??= this.#repeat().catch(() => undefined);
  }

  async close(): Promise<void> {
    this.#closing.abort();
    await this.#loop;
  }

  /** Returns the state of the current update, for the node's report. */
  report(): OsUpdate {
    const updater = this.#options.updater.name;
    if (!this.#saved) return { updater };
    const { message, state, update, waits_for: cause } = this.#saved;
    return {
      updater,
      update,
      state,
      ...(message && { message: publicText(message) }),
      ...(cause && { waits_for: publicText(cause) }),
    };
  }

  conditions(): ConditionView[] {
    const skips = skipsOf(this.#saved, { version, bootId: this.#options.facts.bootId });
    return skips.map((skip) => ({ type: skip.reason, ...skip }));
  }

  async #repeat(): Promise<void> {
    const { clock, log, onChange } = this.#options;
    for (;;) {
      const before = this.#saved;
      await this.#advance().catch((err: unknown) =>
        log.warn({ err }, 'could not continue the update of the operating system; retrying'),
      );
      if (!sameJson(before, this.#saved)) onChange();
      await clock.sleep(pollMs, this.#closing.signal);
    }
  }

  /**
   * Reads the state that the updater has saved, and takes the next step of an update of the operating system, if there
   * is one. No step is taken while the updater runs.
   */
  async #advance(): Promise<void> {
    const { clock, facts, files, paths, policy, updater } = this.#options;
    const { bootId } = facts;
    await this.#readSlot();
    if (isOpen(this.#saved, bootId) || orderedStep(this.#saved, this.#node, bootId)) {
      // In this order: an updater writes its result before it exits.
      const isRunning = await updater.isRunning();
      const saved = await files.readAs(paths.osUpdate, parseUpdate);
      const isBusy = saved?.state === 'checking' || saved?.state === 'installing';
      if (this.#saved?.state === 'installing') this.#restartActiveTime();
      // A result counts only after the updater has exited: until then, the agent refuses to reboot.
      if (!isRunning || isBusy) this.#saved = saved;
      if (isRunning) return;
    }
    const newerKernel = isOpen(this.#saved, bootId) ? await updater.newerKernel?.() : undefined;
    const activeMs = clock.monotonic() - (this.#activeSinceMs ?? clock.monotonic());
    const action = nextOfUpdate(this.#saved, {
      bootId,
      node: this.#node,
      mayReboot: policy.rules().reboot !== false,
      activeMs,
      newerKernel,
      slot: this.#slot,
    });
    if (action) await this.#apply(action);
  }

  /** Restarts the measurement of how long the node has been active, if it is. */
  #restartActiveTime(): void {
    if (this.#activeSinceMs !== undefined) this.#activeSinceMs = this.#options.clock.monotonic();
  }

  /** Finds out from which A/B slot the machine has booted, if that is still unknown. After a failure, it pauses. */
  async #readSlot(): Promise<void> {
    const { clock, log, updater } = this.#options;
    if (this.#slot !== 'unknown' || clock.monotonic() < this.#slotDueAtMs) return;
    try {
      this.#slot = await updater.slots?.booted();
    } catch (err) {
      this.#slotDueAtMs = clock.monotonic() + steadyMs;
      log.warn({ err }, 'could not find the booted slot');
    }
  }

  /** Carries out one action of an OS update: saves its state, starts the updater, or marks the booted slot as good. */
  async #apply(action: UpdateAction): Promise<void> {
    const { facts, log, updater } = this.#options;
    if ('save' in action) return this.#save(action.save);
    try {
      if ('start' in action) {
        await this.#save(action.start);
        return await updater.start();
      }
      await updater.slots?.markGood(action.markGood);
      this.#slot = { name: action.markGood, isGood: true };
      log.info({ slot: action.markGood }, 'the node is active: marked the booted slot as good');
    } catch (err) {
      const problem = `could not ${'start' in action ? 'start the updater' : 'mark the booted slot as good'}: ${asPhotonError(err).message}`;
      log.warn({}, problem);
      this.#restartActiveTime();
      const open = isOpen(this.#saved, facts.bootId) ? this.#saved : orderedStep(this.#saved, this.#node, facts.bootId);
      if (open) await this.#save(withState(open, 'failed', problem));
    }
  }

  async #save(saved: SavedUpdate): Promise<void> {
    const { files, log, paths } = this.#options;
    // Even if the disk is full: the operator must learn of a failure.
    if (saved.state === 'failed') this.#saved = saved;
    await files.write(paths.osUpdate, `${JSON.stringify(saved)}\n`, 0o600);
    this.#saved = saved;
    log.info({ state: saved.state, result: saved.message }, 'the update of the operating system has a new state');
  }
}
