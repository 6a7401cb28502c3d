// The leading controller sends the files of a stack to a node that lacks them, and builds its lost images again.
// Guarantees: does so with the rights of a deployer of that stack. Slow work delays no other. Viewers read the status
// of a stack, so that gets no text of an error, which may quote a variable.
// Callers must: call `close`.
import type { Lead } from '#controller/alerts/alerts.ts';
import { asPhotonError, type ErrorCode, type PhotonError } from '#model/core/errors.ts';
import type { StackStatus } from '#model/core/generated.ts';
import { prefixOf } from '#model/core/keys.ts';
import { oncePer } from '#model/core/once-per.ts';
import { parseRecord } from '#model/validation/parse-entry.ts';
import { withTimeLimit } from '#ops/core/agents.ts';
import type { StackContext } from '#ops/stacks/directories.ts';
import { deployRebuilt, rebuildImages, resendFiles } from '#ops/stacks/recreate.ts';
import { GrantNeeded } from '#ops/write/grant-requests.ts';
import { afterFailure, type Backoff } from '#plan/core/backoff.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { describeCommitError } from '#plan/stacks/commit-errors.ts';
import { afterTrouble, dueCommit, followerOf } from '#plan/stacks/following.ts';
import { findMissingFiles, findRebuilds, type LostImages, recreationBackoff } from '#plan/stacks/recreation.ts';
import type { Guard, KeyValue, Timer } from '#platform/ports.ts';
import { repeat } from '#platform/time/periodic.ts';
import { changeStackStatus } from '#store/stack-status.ts';
import { deployerContextOf, type FollowerOptions } from './follower.ts';

export interface RecreatorOptions extends FollowerOptions {
  /** Returns the records of the cluster; undefined unless the controller has read all of them. */
  tables(): ClusterTables | undefined;
}

interface Task {
  /** Absent once it has ended. */
  running?: { term: object; stop: AbortController; ended: Promise<void> };
  backoff: Backoff | undefined;
}

const everyMs = 1000;
const sendLimitMs = 1_800_000;

export class Recreator {
  readonly #options: RecreatorOptions;
  readonly #timer: Timer;
  readonly #tasks = new Map<string, Task>();
  readonly #statusIn = oncePer((kv: KeyValue) => parseRecord(this.#options.clusterId, 'stack-status', kv));

  constructor(options: RecreatorOptions) {
    this.#options = options;
    this.#timer = repeat(options.clock, everyMs, 'recreation', () => this.#round());
  }

  /** Ends all work. The next leader repeats it. */
  async close(): Promise<void> {
    this.#timer.cancel();
    const running = [...this.#tasks.values()].flatMap((task) => task.running ?? []);
    for (const { stop } of running) stop.abort();
    await Promise.all(running.map(({ ended }) => ended));
  }

  /** Aborts the tasks of an earlier term, and lets the leader send lost files and build lost images again. */
  #round(): void {
    const lead = this.#options.lead();
    const nowMs = this.#options.clock.monotonic();
    for (const [name, { backoff, running }] of this.#tasks) {
      if (running && (!lead?.fence || lead.term !== running.term)) running.stop.abort();
      if (!running && backoff && nowMs - backoff.failedAt > recreationBackoff.forgetAfterMs) this.#tasks.delete(name);
    }

    const tables = this.#options.tables();
    if (!lead?.fence || !tables) return;
    this.#sendFiles(lead, tables);
    this.#buildImages(lead, lead.fence, tables);
  }

  #sendFiles(lead: Lead, tables: ClusterTables): void {
    for (const missing of findMissingFiles(tables)) {
      const { node, service, stack } = missing;
      this.#run(lead, `files of ${service} on ${node}`, (stop) => {
        const context = this.#contextOf(`controller/${stack}`, stack, stop);
        return withTimeLimit(context, sendLimitMs, (signal) => resendFiles({ ...context, signal }, missing));
      });
    }
  }

  /** Starts a build for each stack from git that has lost images, and clears the status of rebuilds that are over. */
  #buildImages(lead: Lead, fence: Guard, tables: ClusterTables): void {
    const rebuilds = findRebuilds(tables);
    const statuses = [...lead.entries(prefixOf(this.#options.clusterId, 'stack-status'))].flatMap(
      (kv) => this.#statusIn(kv) ?? [],
    );

    for (const [stack, lost] of rebuilds) {
      const entry = tables.stacks.get(stack);
      const request = entry?.record.source?.git?.request;
      if (!entry || request === undefined) continue;
      // That commit brings its own images, and a second build of the stack would cancel its build.
      const status = statuses.find((status) => status.stack === stack);
      if (dueCommit({ record: entry.record, revision: entry.modRevision, status }, undefined) !== undefined) continue;

      this.#run(lead, `images of ${stack}`, async (stop) => {
        try {
          await this.#rebuild(this.#contextOf(followerOf(stack), stack, stop), stack, lost);
        } catch (thrown) {
          stop.throwIfAborted();
          const failure = { ...describeFailure(asPhotonError(thrown)), request };
          const withFailure = (before: StackStatus): StackStatus => ({
            ...before,
            rebuild: afterTrouble(before.rebuild, failure, this.#options.clock.now()),
          });
          await changeStackStatus(this.#options, stack, withFailure, fence);
          throw thrown;
        }
      });
    }

    for (const { rebuild, stack } of statuses)
      if (rebuild && !rebuilds.has(stack))
        this.#run(lead, `status of ${stack}`, () =>
          changeStackStatus(this.#options, stack, ({ rebuild: _over, ...status }) => status, fence),
        );
  }

  async #rebuild(context: StackContext, stack: string, lost: LostImages): Promise<void> {
    const rebuilt = await rebuildImages(context, stack, lost);
    // During the build, a node may have returned with the images.
    const tables = this.#options.tables();
    if (rebuilt && tables && findRebuilds(tables).has(stack)) await deployRebuilt(context, rebuilt);
  }

  #contextOf(name: string, stack: string, signal: AbortSignal): StackContext {
    const record = this.#options.tables()?.stacks.get(stack)?.record ?? { stack };
    return deployerContextOf(this.#options, { name, record }, signal);
  }

  /**
   * Starts named work in the background, unless it runs or waits for its backoff, which grows even after a success.
   * Work that has repeatedly killed this controller is refused. Failures are only logged.
   */
  #run({ term }: Lead, name: string, work: (stop: AbortSignal) => Promise<unknown>): void {
    const { clock, kills, log, random } = this.#options;
    const { backoff, running } = this.#tasks.get(name) ?? {};
    if (running || (backoff && clock.monotonic() < backoff.retryAt)) return;

    const stop = new AbortController();
    const report = (err: unknown): void => {
      const { code } = asPhotonError(err);
      // The text of another error may quote a variable.
      if (!stop.signal.aborted)
        log.warn({ task: name, code, ...(code === 'internal' && { err }) }, 'could not recreate a part of a stack');
    };
    const ended = kills
      .unlessFrozen(name, `the ${name}`, () => work(stop.signal))
      .then(() => undefined, report)
      .finally(() => {
        stop.abort();
        this.#tasks.set(name, { backoff: afterFailure(recreationBackoff, backoff, clock.monotonic(), random.next()) });
      });
    this.#tasks.set(name, { running: { term, stop, ended }, backoff });
  }
}

function describeFailure(error: PhotonError): { code: ErrorCode; message: string } {
  const { code } = error;
  if (error instanceof GrantNeeded) return { code, message: 'the new image needs the grant of an operator' };
  if (code === 'conflict') return { code, message: 'the stack has changed since its images were built' };
  if (code === 'invalid_argument') return { code, message: 'the commit is refused now, or builds other images' };
  if (code === 'unsupported') return { code, message: 'no commit is deployed, or no node is a builder' };
  return { code, message: describeCommitError(error) };
}
