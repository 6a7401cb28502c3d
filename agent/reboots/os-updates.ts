// Runs the machine's own updater when the node's record orders it, and reports how the update has ended.
// Guarantees: the state is on disk before an updater starts, so it survives a restart of the agent and a reboot. The agent does not change
// it while an updater runs. Orders count only while the store is trusted.
import type { AgentPaths } from '#agent/config/config.ts';
import type { AgentInterfaces, OsUpdater } from '#agent/core/interfaces.ts';
import type { Part, PassResult } from '#agent/core/part.ts';
import { asPhotonError } from '#model/core/errors.ts';
import type { Node, OsUpdate } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { isOpen, nextOfUpdate, orderedStep, type SavedUpdate, type UpdateAction, whyInactive, withState } from '#plan/reboots/os-update.ts';
import { parseUpdate } from './updater.ts';

type OsUpdatesOptions = Pick<AgentInterfaces, 'clock' | 'facts' | 'files' | 'log' | 'policy'> & {
  paths: AgentPaths;
  updater: OsUpdater;
  onChange: () => void;
};

const pollMs = 2000;
/** As the schema of the report allows. */
const longestText = 800;

/** Every user of the cluster can read the report, and the URL of a repository may have a token. */
const publicText = (text: string): string => text.replaceAll(/(\w+:\/\/)(?:[^\s/]*@)?([^\s/]*)\S*/g, '$1$2').slice(0, longestText);

export class OsUpdates implements Part {
  readonly #options: OsUpdatesOptions;
  readonly #closing = new AbortController();
  #loop: Promise<void> | undefined;
  #saved: SavedUpdate | undefined;
  #node: Node | undefined;
  #activeSinceMs: number | undefined;

  constructor(options: OsUpdatesOptions) {
    this.#options = options;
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
    this.#activeSinceMs = whyInactive(this.#node, facts.bootId) === undefined ? (this.#activeSinceMs ?? clock.monotonic()) : undefined;
    // It rejects only when it is aborted.
    this.#loop ??= this.#repeat().catch(() => undefined);
  }

  async close(): Promise<void> {
    this.#closing.abort();
    await this.#loop;
  }

  report(): OsUpdate {
    const updater = this.#options.updater.name;
    if (!this.#saved) return { updater };
    const { message, state, update, waits_for: cause } = this.#saved;
    return { updater, update, state, ...(message && { message: publicText(message) }), ...(cause && { waits_for: publicText(cause) }) };
  }

  async #repeat(): Promise<void> {
    const { clock, log, onChange } = this.#options;
    for (;;) {
      const before = this.#saved;
      await this.#advance().catch((err: unknown) => log.warn({ err }, 'could not continue the update of the operating system; retrying'));
      if (!sameJson(before, this.#saved)) onChange();
      await clock.sleep(pollMs, this.#closing.signal);
    }
  }

  async #advance(): Promise<void> {
    const { clock, facts, files, paths, policy, updater } = this.#options;
    const { bootId } = facts;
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
    const activeMs = clock.monotonic() - (this.#activeSinceMs ?? clock.monotonic());
    const action = nextOfUpdate(this.#saved, {
      bootId,
      node: this.#node,
      mayReboot: policy.rules().reboot !== false,
      activeMs,
    });
    if (action) await this.#apply(action);
  }

  #restartActiveTime(): void {
    if (this.#activeSinceMs !== undefined) this.#activeSinceMs = this.#options.clock.monotonic();
  }

  async #apply(action: UpdateAction): Promise<void> {
    if ('save' in action) return this.#save(action.save);
    try {
      await this.#save(action.start);
      await this.#options.updater.start();
    } catch (err) {
      await this.#save(withState(action.start, 'failed', `could not start the updater: ${asPhotonError(err).message}`));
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
