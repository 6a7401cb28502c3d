// Checks the passwords of routes with `basic_auth` (ADR 56).
// Guarantees: guesses use one thread at most, which serves no request. A password that was right before never waits,
// unless its sender is new to it and guesses. Stacks take turns, and so do the routes of a stack. Within a route, the
// sender with the fewest recent failures goes first, and displaces others from a full queue. An unknown user takes as
// long as a known one.
import { hash as digest } from 'node:crypto';
import { once } from 'node:events';
import PQueue from 'p-queue';
import type { PasswordResult } from '#model/ingress/password-check.ts';
import { startThread } from './password-thread/program.ts';

/** The passwords that may wait for their check. One check takes about 0.3 s with the cost 12. */
const maxWaitingPerRoute = 32;
const maxWaitingPerSender = 8;
/** Further requests with a waiting password. Each uses one of its stack's connections, even if its visitor has left. */
const maxRepeatsPerRoute = 512;
const maxRecentFailures = 1024;
const maxCachedLogins = 4096;

export interface Login {
  /** Empty outside of a stack. */
  stack: string;
  route: string;
  /** The bcrypt hashes of the route by user; not empty. */
  accounts: ReadonlyMap<string, string>;
  /** The visitor's address or network. */
  sender: string;
  user: string;
  password: string;
}

interface Waiting {
  key: string;
  login: Login;
  result: PromiseWithResolvers<PasswordResult>;
  /** How many further requests wait for the result. */
  repeats: number;
}

interface RouteQueue {
  stack: string;
  /** Shared by the routes of the stack. Has at most one check of each. */
  stackQueue: PQueue;
  /** By the digest of the login: a browser sends many requests with one password at once. */
  waiting: Map<string, Waiting>;
}

/** Sorts the waiting logins by how many wrong and waiting passwords their senders have, and then by arrival. */
function inTurn({ waiting }: RouteQueue, failures: readonly string[]): Waiting[] {
  const logins = [...waiting.values()];
  const senders = [...failures, ...logins.map(({ login }) => login.sender)];
  const bySender = Map.groupBy(senders, (sender) => sender);
  const countOf = ({ login }: Waiting): number => bySender.get(login.sender)?.length ?? 0;
  return logins.sort((a, b) => countOf(a) - countOf(b));
}

/** Removes a login from the queue, and returns its open result; undefined if it was displaced. */
function take({ waiting }: RouteQueue, key: string): Waiting['result'] | undefined {
  const result = waiting.get(key)?.result;
  waiting.delete(key);
  return result;
}

/** Adds a request to a waiting login with the same password, unless the route has too many such requests. */
async function repeat({ waiting }: RouteQueue, same: Waiting): Promise<PasswordResult> {
  const repeats = [...waiting.values()].reduce((sum, other) => sum + other.repeats, 0);
  if (repeats >= maxRepeatsPerRoute) return 'limited';

  same.repeats++;
  return same.result.promise;
}

/** Adds a key to a cache, which has the least recently used key first. */
function addTo(cache: Set<string>, key: string): void {
  cache.delete(key);
  cache.add(key);
  const [oldest = ''] = cache;
  if (cache.size > maxCachedLogins) cache.delete(oldest);
}

async function compareInThread(password: string, hash: string): Promise<boolean> {
  const thread = startThread({ workerData: { hash, password } });
  const [matches] = (await once(thread, 'message')) as [boolean];
  return matches;
}

export class PasswordChecks {
  readonly #compare: typeof compareInThread;
  /** Has at most one check of each stack. */
  readonly #thread = new PQueue({ concurrency: 1 });
  readonly #routes = new Map<string, RouteQueue>();
  /** The digests of right logins. */
  readonly #cached = new Set<string>();
  /** The digests of right logins together with their senders. */
  readonly #cachedWithSender = new Set<string>();
  /** The sender of each recent wrong password, at any route. */
  #failures: string[] = [];

  constructor(compare = compareInThread) {
    this.#compare = compare;
  }

  /**
   * Checks a password: from the cache of right logins, or else by a queued bcrypt comparison. Returns `limited` if the
   * queue has no room for it. Rejects if the thread cannot start.
   */
  async check(login: Login): Promise<PasswordResult> {
    const { accounts, password, sender, user } = login;
    const key = digest('sha256', JSON.stringify([user, accounts.get(user), password]));
    const keyWithSender = digest('sha256', key + sender);

    // A guessing sender must not profit from the cached logins of others: otherwise each `limited` result would prove a
    // password wrong, without the cost of a comparison.
    const isCached = this.#cachedWithSender.has(keyWithSender) || (!this.#isGuessing(login) && this.#cached.has(key));
    const result = isCached ? 'right' : await this.#enqueue(key, login);
    if (result === 'right') {
      addTo(this.#cached, key);
      addTo(this.#cachedWithSender, keyWithSender);
    }
    return result;
  }

  /** Checks whether the sender has a recent wrong password, or a waiting one at this route. */
  #isGuessing({ route, sender }: Login): boolean {
    const waiting = [...(this.#routes.get(route)?.waiting.values() ?? [])];
    return this.#failures.includes(sender) || waiting.some(({ login }) => login.sender === sender);
  }

  /** Queues the comparison of a login. In a full queue, the last login in turn is `limited`, which may be this one. */
  async #enqueue(key: string, login: Login): Promise<PasswordResult> {
    const { route, sender, stack } = login;
    const queue = this.#routes.get(route) ?? this.#newRouteQueue(stack);
    const identicalLogin = queue.waiting.get(key);
    if (identicalLogin) return repeat(queue, identicalLogin);

    const fromSender = [...queue.waiting.values()].filter((other) => other.login.sender === sender);
    if (fromSender.length >= maxWaitingPerSender) return 'limited';

    const result = Promise.withResolvers<PasswordResult>();
    queue.waiting.set(key, { key, login, result, repeats: 0 });
    const displaced = queue.waiting.size > maxWaitingPerRoute ? inTurn(queue, this.#failures).at(-1) : undefined;
    if (displaced) take(queue, displaced.key)?.resolve('limited');

    if (!this.#routes.has(route)) void this.#serve(route, queue);
    return result.promise;
  }

  #newRouteQueue(stack: string): RouteQueue {
    const sibling = [...this.#routes.values()].find((other) => other.stack === stack);
    const stackQueue = sibling?.stackQueue ?? new PQueue({ concurrency: 1 });
    return { stack, stackQueue, waiting: new Map() };
  }

  /** Keeps the queue of a route, and compares its logins, until it is empty. */
  async #serve(route: string, queue: RouteQueue): Promise<void> {
    this.#routes.set(route, queue);
    while (queue.waiting.size > 0) await queue.stackQueue.add(() => this.#thread.add(() => this.#compareNext(queue)));
    this.#routes.delete(route);
  }

  /** Checks the next waiting password of a route, and notes the sender of a wrong one. */
  async #compareNext(queue: RouteQueue): Promise<void> {
    const [next] = inTurn(queue, this.#failures);
    if (!next) return;

    try {
      const isRight = await this.#isRight(next.login);
      if (!isRight) this.#failures = [...this.#failures, next.login.sender].slice(-maxRecentFailures);
      take(queue, next.key)?.resolve(isRight ? 'right' : 'wrong');
    } catch (error) {
      take(queue, next.key)?.reject(error);
    }
  }

  /** Compares the password with the user's hash. For an unknown user it uses another hash, to take equally long. */
  async #isRight({ accounts, password, user }: Login): Promise<boolean> {
    const [anyHash = ''] = accounts.values();
    const matches = await this.#compare(password, accounts.get(user) ?? anyHash);
    return matches && accounts.has(user);
  }
}
