// The leading controller polls the repository of each stack that follows one, and deploys its commits.
// Guarantees: does so with the rights of a deployer of that stack. A slow stack delays no other. A poll that finds nothing new writes nothing.
// Callers must: call `close`.
import type { Lead } from '#controller/alerts/alerts.ts';
import { asPhotonError } from '#model/core/errors.ts';
import type { GitSource } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { prefixOf } from '#model/core/keys.ts';
import { oncePer } from '#model/core/once-per.ts';
import type { GitRemote } from '#model/stacks/git.ts';
import { parseRecord } from '#model/validation/parse-entry.ts';
import { remoteOf } from '#ops/stacks/commit.ts';
import type { StackContext } from '#ops/stacks/directories.ts';
import { openRepository } from '#ops/stacks/repository.ts';
import type { Person } from '#plan/access/person.ts';
import { afterFailure, type Backoff } from '#plan/core/backoff.ts';
import { afterTrouble, attemptBackoff, dueCommit, type Followed, followerOf, pollBackoff, pollEveryMs } from '#plan/stacks/following.ts';
import type { ClusterPorts, Guard, KeyValue, Timer } from '#platform/ports.ts';
import { jittered } from '#platform/random.ts';
import { repeat } from '#platform/time/periodic.ts';
import { commitOne } from '#store/commit.ts';
import { changeStackStatus } from '#store/stack-status.ts';
import { Attempt, failureOf } from './attempt.ts';

export interface FollowerOptions extends ClusterPorts {
  lead(): Lead | undefined;
  contextOf(person: Person, signal: AbortSignal): StackContext;
}

const everyMs = 500;

export class Follower {
  readonly #options: FollowerOptions;
  readonly #timer: Timer;
  readonly #stacks = new Map<string, Following>();
  readonly #stackIn = oncePer((kv: KeyValue) => parseRecord(this.#options.clusterId, 'stack', kv));
  readonly #statusIn = oncePer((kv: KeyValue) => parseRecord(this.#options.clusterId, 'stack-status', kv));

  constructor(options: FollowerOptions) {
    this.#options = options;
    this.#timer = repeat(options.clock, everyMs, 'stacks', () => this.#round());
  }

  /** Ends all work. The next leader continues it. */
  async close(): Promise<void> {
    this.#timer.cancel();
    await Promise.all([...this.#stacks.values()].map((one) => one.stop()));
  }

  #round(): void {
    const { clusterId, store } = this.#options;
    const lead = this.#options.lead();
    const byName = (kind: 'stack' | 'stack-status'): Map<string, KeyValue> => {
      const prefix = prefixOf(clusterId, kind);
      return new Map([...(lead?.entries(prefix) ?? [])].map((kv) => [kv.key.slice(prefix.length), kv]));
    };
    const [stacks, statuses] = [byName('stack'), byName('stack-status')];
    for (const [name, one] of this.#stacks) {
      const kv = stacks.get(name);
      if (lead?.fence && lead.term === one.term && sameJson(kv && this.#stackIn(kv)?.source?.git, one.git)) continue;
      // Its successor starts only after its last write.
      if (!one.isStopped) void one.stop().then(() => this.#stacks.delete(name));
    }
    if (!lead?.fence) return;
    for (const [stack, kv] of stacks) {
      const [record, ofStatus] = [this.#stackIn(kv), statuses.get(stack)];
      const git = record?.source?.git;
      // An invalid record may have a source.
      if (git || !record) statuses.delete(stack);
      if (!git || git.paused) continue;
      const following = this.#stacks.get(stack) ?? new Following(this.#options, { stack, git, term: lead.term, fence: lead.fence });
      this.#stacks.set(stack, following);
      following.advance({ record, revision: kv.modRevision, status: ofStatus && this.#statusIn(ofStatus) });
    }
    for (const { key, modRevision } of statuses.values()) void commitOne(store, { writes: [{ key, expect: modRevision }] }, lead.fence);
  }
}

interface Task {
  stop: AbortController;
  ended: Promise<void>;
}

/** One source of one stack, during one term of the leader. */
class Following {
  readonly term: object;
  readonly git: GitSource;
  isStopped = false;
  readonly #options: FollowerOptions;
  readonly #stack: string;
  readonly #fence: Guard;
  /** Kept, because each read of a secret is audited. */
  #remote: GitRemote | undefined;
  #head: string | undefined;
  #poll: Task | undefined;
  #pollAtMs = Number.NEGATIVE_INFINITY;
  #pollFailures: Backoff | undefined;
  #webhookAt: string | undefined;
  #attempt: (Task & { commit: string }) | undefined;
  #failures: (Backoff & { commit: string }) | undefined;

  constructor(options: FollowerOptions, { fence, git, stack, term }: { stack: string; git: GitSource; term: object; fence: Guard }) {
    this.#options = options;
    this.#stack = stack;
    this.#fence = fence;
    this.git = git;
    this.term = term;
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    const tasks = [this.#poll, this.#attempt].flatMap((task) => task ?? []);
    for (const { stop } of tasks) stop.abort();
    await Promise.all(tasks.map(({ ended }) => ended));
  }

  /** Starts the poll and the attempt that are due, and ends an attempt whose commit is no longer the latest. */
  advance(followed: Followed): void {
    if (this.isStopped) return;
    const nowMs = this.#options.clock.monotonic();
    const webhookAt = followed.status?.webhook_at;
    if (!this.#poll && (nowMs >= this.#pollAtMs || webhookAt !== this.#webhookAt)) {
      this.#webhookAt = webhookAt;
      this.#poll = this.#start((context) => this.#resolve(context).finally(() => (this.#poll = undefined)));
    }
    const commit = dueCommit(followed, this.#head);
    if (commit === undefined) return;
    if (this.#attempt) return this.#attempt.commit === commit ? undefined : this.#attempt.stop.abort();
    if (this.#failures?.commit === commit && nowMs < this.#failures.retryAt) return;
    this.#attempt = { commit, ...this.#start((context) => this.#try(context, commit).finally(() => (this.#attempt = undefined))) };
  }

  #start(work: (context: StackContext) => Promise<void>): Task {
    const [stack, stop] = [this.#stack, new AbortController()];
    const ended = work(this.#options.contextOf({ name: followerOf(stack), roles: [{ role: 'deployer', stack }] }, stop.signal))
      .catch((err: unknown) => this.#options.log.warn({ err, stack }, 'could not save the status of a stack; retrying'))
      .finally(() => stop.abort());
    return { stop, ended };
  }

  async #resolve(context: StackContext): Promise<void> {
    const { clock, random } = this.#options;
    const [stack, { ref, request }] = [this.#stack, this.git];
    try {
      const remote = (this.#remote ??= await remoteOf(context, stack, this.git));
      this.#head = (await (await openRepository(context, { stack, remote })).resolve(ref)).commit;
      this.#pollFailures = undefined;
      this.#pollAtMs = clock.monotonic() + jittered(random, pollEveryMs, 0.1);
      await changeStackStatus(this.#options, stack, ({ poll: _over, ...status }) => status, this.#fence);
    } catch (thrown) {
      this.#pollFailures = afterFailure(pollBackoff, this.#pollFailures, clock.monotonic(), random.next());
      this.#pollAtMs = this.#pollFailures.retryAt;
      if (context.signal.aborted) return;
      const failure = { ...failureOf(asPhotonError(thrown)), request };
      await changeStackStatus(
        this.#options,
        stack,
        (status) => ({ ...status, poll: afterTrouble(status.poll, failure, clock.now()) }),
        this.#fence,
      );
    }
  }

  async #try(context: StackContext, commit: string): Promise<void> {
    const { clock, random } = this.#options;
    const before = this.#failures?.commit === commit ? this.#failures : undefined;
    let hasEnded = false;
    try {
      hasEnded = await new Attempt(this.#options, context, { stack: this.#stack, git: this.git, commit, fence: this.#fence }).run();
    } finally {
      this.#failures = hasEnded ? undefined : { commit, ...afterFailure(attemptBackoff, before, clock.monotonic(), random.next()) };
    }
  }
}
