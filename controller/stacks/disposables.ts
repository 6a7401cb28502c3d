// The leading controller creates the previews of pull requests, and deletes previews and rehearsals that are over.
// Guarantees: deletes only stacks that were created as disposable, and none whose parent's record is invalid. It acts
// as an operator of the clone, and as a deployer of the stacks that the clone is made from. Slow work delays no other.
// Callers must: call `close`.
import type { Lead } from '#controller/alerts/alerts.ts';
import { asPhotonError } from '#model/core/errors.ts';
import type { GitSource, Stack } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { prefixOf } from '#model/core/keys.ts';
import { oncePer } from '#model/core/once-per.ts';
import type { GitRemote, PullRequest } from '#model/stacks/git.ts';
import { parseRecord } from '#model/validation/parse-entry.ts';
import type { StackContext } from '#ops/stacks/directories.ts';
import { createPreview, deleteDisposable } from '#ops/stacks/disposables.ts';
import { remoteOf } from '#ops/stacks/git-logins.ts';
import { openRepository } from '#ops/stacks/repository.ts';
import { mirroredHistory } from '#ops/store/mirrored-records.ts';
import type { Principal } from '#plan/access/principal.ts';
import { afterFailure, type Backoff } from '#plan/core/backoff.ts';
import { plainText } from '#plan/explain/problems/alert-texts.ts';
import { attemptBackoff, maxMessageLength, pollEveryMs } from '#plan/stacks/following.ts';
import { planPreviews, previewedStackOf, previewName, withPreviewStatus } from '#plan/stacks/previews.ts';
import { keepsRehearsal } from '#plan/stacks/rehearsal.ts';
import type { Guard, KeyValue, Timer } from '#platform/ports.ts';
import { repeat } from '#platform/time/periodic.ts';
import { changeStackStatus } from '#store/stack-status.ts';
import type { FollowerOptions } from './follower.ts';

type Options = Omit<FollowerOptions, 'kills'>;

/** One piece of work. A stack has one on its pull requests, one on its status, and one on each clone. */
interface Work {
  name: string;
  /** What it does, for a message about its failure. Running work with another one is aborted. */
  action: string;
  parent: string;
  /** Those that it needs besides that of a deployer of the parent. */
  roles?: Principal['roles'];
  /** It runs to its end, even if the records no longer ask for it: a deletion removes the record before some secrets. */
  isFinal?: boolean;
  run: (context: StackContext) => Promise<unknown>;
}

interface Task extends Pick<Work, 'action' | 'isFinal'> {
  /** Absent once it has ended. */
  running?: { term: object; stop: AbortController; ended: Promise<void> };
  /** Of its last run. */
  failure?: { problem: string; backoff: Backoff } | undefined;
}

/** The open pull requests of a stack, with what was known before they were listed. */
interface Listing {
  open: PullRequest[];
  git: GitSource;
  /** Kept, because each read of a secret is audited. */
  remote: GitRemote;
  webhookAt: string | undefined;
  atMs: number;
}

const everyMs = 500;

export class Disposables {
  readonly #options: Options;
  readonly #timer: Timer;
  readonly #tasks = new Map<string, Task>();
  /** By stack. */
  readonly #listings = new Map<string, Listing>();
  readonly #stackIn = oncePer((kv: KeyValue) => parseRecord(this.#options.clusterId, 'stack', kv));
  readonly #statusIn = oncePer((kv: KeyValue) => parseRecord(this.#options.clusterId, 'stack-status', kv));

  constructor(options: Options) {
    this.#options = options;
    this.#timer = repeat(options.clock, everyMs, 'disposable clones', () => this.#round());
  }

  /** Ends all work. The next leader continues it. */
  async close(): Promise<void> {
    this.#timer.cancel();
    const running = [...this.#tasks.values()].flatMap((task) => task.running ?? []);
    for (const { stop } of running) stop.abort();
    await Promise.all(running.map(({ ended }) => ended));
  }

  /** Aborts the work that the records no longer ask for, and starts the work that is due. */
  #round(): void {
    const lead = this.#options.lead();
    // Another leader may have seen later pull requests.
    if (!lead?.fence) this.#listings.clear();
    const due = new Map((lead?.fence ? this.#dueWork(lead, lead.fence) : []).map((work) => [work.name, work]));

    for (const [name, { action, isFinal, running }] of this.#tasks) {
      const isDue = due.get(name)?.action === action;
      const isLeading = lead?.fence !== undefined && lead.term === running?.term;
      if (running && !(isLeading && (isDue || isFinal))) running.stop.abort();
      if (!running && !isDue) this.#tasks.delete(name);
    }
    if (lead) for (const work of due.values()) this.#start(work, lead.term);
  }

  #dueWork(lead: Lead, fence: Guard): Work[] {
    const { clock, clusterId } = this.#options;
    const byName = (kind: 'stack' | 'stack-status'): Map<string, KeyValue> => {
      const prefix = prefixOf(clusterId, kind);
      return new Map([...lead.entries(prefix)].map((kv) => [kv.key.slice(prefix.length), kv]));
    };
    const stacks = byName('stack');
    const statuses = byName('stack-status');
    const records = [...stacks.values()].flatMap((kv) => this.#stackIn(kv) ?? []);
    const disposables = records.filter(({ clone }) => clone?.is_disposable);
    const clonesByParent = Map.groupBy(disposables, ({ clone }) => clone?.of ?? '');
    const followers = records.filter(({ source }) => source?.git).map(({ stack }) => stack);
    for (const stack of this.#listings.keys()) if (!followers.includes(stack)) this.#listings.delete(stack);

    return [...new Set([...followers, ...clonesByParent.keys()])].flatMap((parent) => {
      const kv = stacks.get(parent);
      const record = kv && this.#stackIn(kv);
      if (kv && !record) return [];

      const clones = clonesByParent.get(parent) ?? [];
      const { previews = [], rehearsals = [] } = Object.groupBy(clones, (clone) =>
        previewedStackOf(clone) === undefined ? 'rehearsals' : 'previews',
      );
      const ended = rehearsals.filter(
        (clone) => !keepsRehearsal(clone, mirroredHistory(clusterId, lead, parent)[0], clock.now()),
      );
      const previewWork = this.#previewWork(record ?? { stack: parent }, previews, statuses.get(parent), fence);
      return [...ended.map((clone) => deletionOf(clone, parent)), ...previewWork];
    });
  }

  /** Returns the work that lists a stack's pull requests, creates and deletes its previews, and saves their status. */
  #previewWork(record: Stack, previews: readonly Stack[], statusEntry: KeyValue | undefined, fence: Guard): Work[] {
    const { clock } = this.#options;
    const { source: { git } = {}, stack: parent } = record;
    const last = this.#listings.get(parent);
    const listing = sameJson(last?.git, git) ? last : undefined;
    const { toCreate, toDelete, waiting } = planPreviews(git, previews, listing?.open);
    const work = toDelete.map((preview) => deletionOf(preview, parent));
    if (!git) return work;

    for (const pull of toCreate) {
      const name = previewName(parent, pull.number);
      const dataRole = { role: 'deployer', stack: git.previews?.data_from ?? parent } as const;
      const roles = [{ role: 'operator', stack: name } as const, dataRole];
      const run: Work['run'] = (context) => createPreview(context, { record, git, pull });
      work.push({ name, action: `create ${name}`, parent, roles, run });
    }

    const status = statusEntry && this.#statusIn(statusEntry);
    const webhookAt = status?.webhook_at;
    const isFresh = listing && listing.webhookAt === webhookAt && clock.monotonic() < listing.atMs + pollEveryMs;
    if (git.previews && !isFresh) {
      const run: Work['run'] = async (context) => {
        const remote = listing?.remote ?? (await remoteOf(context, parent, git));
        const open = await (await openRepository(context, { stack: parent, remote })).listPullRequests();
        this.#listings.set(parent, { open, git, remote, webhookAt, atMs: clock.monotonic() });
      };
      work.push({ name: `${parent}/pulls`, action: 'list the pull requests', parent, run });
    }

    const [problem] = work.flatMap(({ name }) => this.#tasks.get(name)?.failure?.problem ?? []);
    const stored = status ?? { stack: parent };
    if (!sameJson(withPreviewStatus(stored, waiting, problem), stored)) {
      const run = () =>
        changeStackStatus(this.#options, parent, (current) => withPreviewStatus(current, waiting, problem), fence);
      work.push({ name: `${parent}/status`, action: 'save the status of previews', parent, run });
    }
    return work;
  }

  /** Starts work in the background, unless some with its name runs, or has failed and waits for its retry. */
  #start({ action, isFinal = false, name, parent, roles = [], run }: Work, term: object): void {
    const { clock, log, random } = this.#options;
    const { failure: lastFailure, running } = this.#tasks.get(name) ?? {};
    if (running || (lastFailure && clock.monotonic() < lastFailure.backoff.retryAt)) return;

    const stop = new AbortController();
    const principal: Principal = {
      name: `controller/${parent}`,
      roles: [{ role: 'deployer', stack: parent }, ...roles],
    };
    const failureOf = (err: unknown): Task['failure'] => {
      if (stop.signal.aborted) return undefined;
      const error = asPhotonError(err);
      const { code } = error;
      // The text of another error may quote a variable.
      log.warn({ stack: parent, code, ...(code === 'internal' && { err }) }, `could not ${action}`);
      return {
        problem: plainText(`could not ${action}: ${error.explain()}`, maxMessageLength),
        backoff: afterFailure(attemptBackoff, lastFailure?.backoff, clock.monotonic(), random.next()),
      };
    };
    const ended = run(this.#options.contextOf(principal, stop.signal))
      .then(() => undefined, failureOf)
      .then((failure) => {
        stop.abort();
        this.#tasks.set(name, { action, failure });
      });
    this.#tasks.set(name, { action, isFinal, failure: lastFailure, running: { term, stop, ended } });
  }
}

function deletionOf(clone: Stack, parent: string): Work {
  const { stack } = clone;
  const run: Work['run'] = (context) => deleteDisposable(context, clone);
  return { name: stack, action: `delete ${stack}`, parent, roles: [{ role: 'operator', stack }], isFinal: true, run };
}
