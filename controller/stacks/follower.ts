// The leading controller polls the repository of each stack that follows one, deploys its commits, and reports
// their outcomes.
// Guarantees: does so with the rights of a deployer of that stack. A slow stack delays no other. A poll that finds
// nothing new writes nothing. No deployment waits for the post of a commit's status.
// Callers must: call `close`.
import type { Lead } from '#controller/alerts/alerts.ts';
import type { Kills } from '#loop/kills.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { GitSource, Stack } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { prefixOf } from '#model/core/keys.ts';
import { oncePer } from '#model/core/once-per.ts';
import type { GitRemote } from '#model/stacks/git.ts';
import { parseRecord } from '#model/validation/parse-entry.ts';
import { postCommitStatus } from '#ops/stacks/commit-status.ts';
import type { StackContext } from '#ops/stacks/directories.ts';
import { followedRemoteOf } from '#ops/stacks/git-logins.ts';
import { openRepository } from '#ops/stacks/repository.ts';
import { readValid } from '#ops/store/change.ts';
import { readRecord } from '#ops/store/read.ts';
import type { Principal } from '#plan/access/principal.ts';
import { afterFailure, type Backoff } from '#plan/core/backoff.ts';
import { plainText } from '#plan/explain/problems/alert-texts.ts';
import { type DueStatus, dueStatus } from '#plan/stacks/commit-status.ts';
import {
  afterTrouble,
  attemptBackoff,
  dueCommit,
  type Followed,
  followerOf,
  maxMessageLength,
  pollBackoff,
  pollEveryMs,
  withOutcome,
} from '#plan/stacks/following.ts';
import { previewedStackOf } from '#plan/stacks/previews.ts';
import type { KeptDeployment } from '#model/stacks/deployments.ts';
import { mirroredHistory } from '#ops/store/mirrored-records.ts';
import type { ClusterPorts, Guard, KeyValue, Timer } from '#platform/ports.ts';
import { jittered } from '#platform/random.ts';
import { repeat } from '#platform/time/periodic.ts';
import { commitOne } from '#store/commit.ts';
import { changeStackStatus } from '#store/stack-status.ts';
import { attemptUnlessFrozen, type Work } from './attempt.ts';

export interface FollowerOptions extends ClusterPorts {
  lead(): Lead | undefined;
  contextOf(principal: Principal, signal: AbortSignal): StackContext;
  kills: Kills;
}

const everyMs = 500;

/** Returns the context of a stack's deployer. That of a preview also leads to the git credentials of its parent. */
export function deployerContextOf(
  { contextOf }: Pick<FollowerOptions, 'contextOf'>,
  { name, record }: { name: string; record: Stack },
  signal: AbortSignal,
): StackContext {
  const asDeployerOf = (stack: string) => contextOf({ name, roles: [{ role: 'deployer', stack }] }, signal);
  const parent = previewedStackOf(record);
  const context = asDeployerOf(record.stack);
  return parent === undefined ? context : { ...context, ofPreviewedStack: asDeployerOf(parent) };
}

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
    await Promise.all([...this.#stacks.values()].map((stack) => stack.stop()));
  }

  /**
   * Lets the leader follow the repository of each stack that has one, stops following the others, and deletes their
   * statuses.
   */
  #round(): void {
    const { clusterId, store } = this.#options;
    const lead = this.#options.lead();
    const byName = (kind: 'stack' | 'stack-status'): Map<string, KeyValue> => {
      const prefix = prefixOf(clusterId, kind);
      return new Map([...(lead?.entries(prefix) ?? [])].map((kv) => [kv.key.slice(prefix.length), kv]));
    };
    const stacks = byName('stack');
    const statuses = byName('stack-status');
    const orphans = new Map(statuses);
    for (const [name, following] of this.#stacks) {
      const kv = stacks.get(name);
      if (lead?.fence && lead.term === following.term && sameJson(kv && this.#stackIn(kv)?.source?.git, following.git))
        continue;
      // Its successor starts only after its last write.
      if (!following.isStopped) void following.stop().then(() => this.#stacks.delete(name));
    }
    if (!lead?.fence) return;
    for (const [stack, kv] of stacks) {
      const record = this.#stackIn(kv);
      const statusEntry = statuses.get(stack);
      const git = record?.source?.git;
      // An invalid record may have a source.
      if (git || !record) orphans.delete(stack);
      if (!git) continue;
      const following =
        this.#stacks.get(stack) ?? new Following(this.#options, { record, git, term: lead.term, fence: lead.fence });
      this.#stacks.set(stack, following);
      const followed = { record, revision: kv.modRevision, status: statusEntry && this.#statusIn(statusEntry) };
      // The webhook of a stack also reports the pushes for its previews.
      const webhookEntry = statuses.get(previewedStackOf(record) ?? stack);
      const webhookAt = webhookEntry && this.#statusIn(webhookEntry)?.webhook_at;
      following.advance(followed, mirroredHistory(clusterId, lead, stack), webhookAt);
    }
    for (const { key, modRevision } of orphans.values())
      void commitOne(store, { writes: [{ key, expect: modRevision }] }, lead.fence);
  }
}

type Tools = Omit<Work, 'followed'>;

type TaskKind = 'poll' | 'attempt' | 'outcome' | 'post';

interface Task {
  /** What it works on. */
  subject: unknown;
  stop: AbortController;
  /** Absent after a failure. */
  ended?: Promise<void>;
  failures: Backoff | undefined;
}

/** One source of one stack, during one term of the leader. */
class Following {
  readonly term: object;
  readonly git: GitSource;
  isStopped = false;
  readonly #options: FollowerOptions;
  readonly #stack: string;
  /** As it was at the start: only its name and its parent count. */
  readonly #record: Stack;
  readonly #fence: Guard;
  readonly #tasks = new Map<TaskKind, Task>();
  /** Kept, because each read of a secret is audited. */
  #remote: GitRemote | undefined;
  #head: string | undefined;
  #lastPoll: { nextMs: number; webhookAt: string | undefined } | undefined;

  constructor(
    options: FollowerOptions,
    { fence, git, record, term }: { record: Stack; git: GitSource; term: object; fence: Guard },
  ) {
    this.#options = options;
    this.#stack = record.stack;
    this.#record = record;
    this.#fence = fence;
    this.git = git;
    this.term = term;
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    for (const { stop } of this.#tasks.values()) stop.abort();
    await Promise.all([...this.#tasks.values()].flatMap(({ ended }) => ended ?? []));
  }

  /**
   * Starts the tasks that are due: polling the repository, deploying a new commit, copying the outcome of its
   * deployment to the stack's status, and posting that to the git server. A running task for another commit is aborted.
   */
  advance(followed: Followed, history: readonly KeptDeployment[], webhookAt: string | undefined): void {
    if (this.isStopped) return;
    const { clock } = this.#options;
    const last = this.#lastPoll;
    if (!this.git.paused && (!last || clock.monotonic() >= last.nextMs || webhookAt !== last.webhookAt))
      this.#run('poll', webhookAt, (work) => this.#poll(work, webhookAt));

    const commit = dueCommit(followed, this.#head);
    if (commit !== undefined)
      this.#run('attempt', commit, async (work) => {
        const latest = await this.#read(work);
        if (dueCommit(latest, commit) === commit)
          await attemptUnlessFrozen(this.#options.kills, { ...work, followed: latest }, this.git, commit);
      });

    const { status } = followed;
    if (status && withOutcome(status, history, clock.now()) !== status)
      this.#run('outcome', status.attempt, ({ save }) => save((stored) => withOutcome(stored, history, clock.now())));

    const due = dueStatus(this.git, status);
    const mayHaveToken = !this.#remote || this.#remote.token !== undefined;
    if (due && mayHaveToken) this.#run('post', due, (work) => this.#post(work, due));
  }

  /**
   * Starts a task, unless one of its kind runs, or has failed with the same `subject` (such as the commit) and waits
   * for its retry. A running task with another subject is aborted, except a poll and a post; a later call then starts
   * the new one.
   */
  #run(kind: TaskKind, subject: unknown, run: (work: Tools) => Promise<void>): void {
    const { clock, log, random } = this.#options;
    const stack = this.#stack;
    const before = this.#tasks.get(kind);
    const isSame = sameJson(before?.subject, subject);
    // `ended` is a promise that exists while the task runs. Frequent webhooks must not abort each poll, and an aborted
    // post could reach the server after the next one.
    if (before?.ended) return isSame || kind === 'poll' || kind === 'post' ? undefined : before.stop.abort();
    const failures = isSame ? before?.failures : undefined;
    if (failures && clock.monotonic() < failures.retryAt) return;
    const stop = new AbortController();
    const save: Work['save'] = async (change, ...guards) => {
      stop.signal.throwIfAborted();
      await changeStackStatus(this.#options, stack, change, this.#fence, ...guards);
    };
    const context = deployerContextOf(this.#options, { name: followerOf(stack), record: this.#record }, stop.signal);
    const retry = (err: unknown): void => {
      const { code } = asPhotonError(err);
      // The text of another error may quote a variable.
      if (!stop.signal.aborted)
        log.warn({ stack, task: kind, code, ...(code === 'internal' && { err }) }, 'could not follow a repository');
      const backoff = kind === 'poll' ? pollBackoff : attemptBackoff;
      this.#tasks.set(kind, {
        subject,
        stop,
        failures: afterFailure(backoff, failures, clock.monotonic(), random.next()),
      });
    };
    const ended = run({ context, save })
      .then(() => void this.#tasks.delete(kind), retry)
      .finally(() => stop.abort());
    this.#tasks.set(kind, { subject, stop, ended, failures });
  }

  /** Reads the records again, as the leader's copy may be behind. Throws `conflict` if the source has changed. */
  async #read({ context }: Tools): Promise<Followed> {
    const { modRevision, record } = await readValid(context, 'stack', [this.#stack]);
    if (!sameJson(record.source?.git, this.git))
      throw new PhotonError('conflict', 'the source of the stack has changed');
    return { record, revision: modRevision, status: await readRecord(context, 'stack-status', [this.#stack]) };
  }

  /** Posts the status of a commit if the stack has a token, and saves that the server has accepted or refused it. */
  async #post(work: Tools, due: DueStatus): Promise<void> {
    const { context, save } = work;
    const stack = this.#stack;
    const remote = (this.#remote ??= await followedRemoteOf(context, this.#record, this.git));
    if (remote.token === undefined || !sameJson(dueStatus(this.git, (await this.#read(work)).status), due)) return;

    const refusal = await postCommitStatus(context, { stack, remote }, due);
    const problem = refusal !== undefined && { problem: plainText(refusal, maxMessageLength) };
    await save((status) => ({ ...status, posted: { ...due, request: this.git.request, ...problem } }));
  }

  /** Asks the repository for the latest commit, saves whether that has failed, and sets the time of the next poll. */
  async #poll({ context, save }: Tools, webhookAt: string | undefined): Promise<void> {
    const { clock, random } = this.#options;
    const stack = this.#stack;
    const { ref, request } = this.git;
    try {
      const remote = (this.#remote ??= await followedRemoteOf(context, this.#record, this.git));
      this.#head = (await (await openRepository(context, { stack, remote })).resolve(ref)).commit;
    } catch (thrown) {
      const error = asPhotonError(thrown);
      const failure = { code: error.code, message: plainText(error.explain(), maxMessageLength), request };
      this.#lastPoll = undefined;
      // The parent of a preview may have another token by now.
      if (error.code === 'git_denied') this.#remote = undefined;
      await save((status) => ({ ...status, poll: afterTrouble(status.poll, failure, clock.now()) }));
      throw error;
    }
    await save(({ poll: _over, ...status }) => status);
    this.#lastPoll = { nextMs: clock.monotonic() + jittered(random, pollEveryMs, 0.1), webhookAt };
  }
}
