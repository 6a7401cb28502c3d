// Checks the passwords of routes with `basic_auth` (ADR 56).
// Guarantees: guesses use one thread at most, which serves no request. A password that was right before never waits.
// Stacks take turns, and so do the routes of a stack. One sender cannot fill the queue of a route. An unknown user
// takes as long as a known one.
import { hash as digest } from 'node:crypto';
import { once } from 'node:events';
import PQueue from 'p-queue';
import type { PasswordResult } from '#model/ingress/password-check.ts';
import { startThread } from './password-thread/program.ts';

/** The passwords that may wait for their check. One check takes about 0.3 s with the cost 12. */
const maxWaitingPerRoute = 32;
const maxWaitingPerSender = 8;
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
  sender: string;
  isRight: Promise<boolean>;
}

interface RouteQueue {
  stack: string;
  queue: PQueue;
  /** Shared by the routes of the stack. Has at most one check of each. */
  stackQueue: PQueue;
  /** By the digest of the login: a browser sends many requests with one password at once. */
  waiting: Map<string, Waiting>;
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
  /** The digests of right logins, the least recently used first. */
  readonly #cached = new Set<string>();

  constructor(compare = compareInThread) {
    this.#compare = compare;
  }

  /** Checks a login. Rejects if the thread cannot start. */
  async check(login: Login): Promise<PasswordResult> {
    const { accounts, password, user } = login;
    const key = digest('sha256', JSON.stringify([user, accounts.get(user), password]));

    if (!this.#cached.has(key)) {
      const waiting = this.#routes.get(login.route)?.waiting.get(key) ?? this.#enqueue(key, login);
      if (!waiting) return 'limited';
      if (!(await waiting.isRight)) return 'wrong';
    }
    this.#cache(key);
    return 'right';
  }

  /** Queues the comparison of a login. Returns undefined if its route or its sender has too many. */
  #enqueue(key: string, login: Login): Waiting | undefined {
    const { route, sender } = login;
    const routeQueue = this.#routes.get(route) ?? this.#newRouteQueue(login.stack);
    const { queue, stackQueue, waiting } = routeQueue;
    const ofSender = [...waiting.values()].filter((other) => other.sender === sender);
    if (waiting.size >= maxWaitingPerRoute || ofSender.length >= maxWaitingPerSender) return undefined;

    const isRight = queue
      .add(() => stackQueue.add(() => this.#thread.add(() => this.#isRight(login))))
      .finally(() => {
        waiting.delete(key);
        if (waiting.size === 0) this.#routes.delete(route);
      });
    this.#routes.set(route, routeQueue);
    waiting.set(key, { sender, isRight });
    return waiting.get(key);
  }

  #newRouteQueue(stack: string): RouteQueue {
    const sibling = [...this.#routes.values()].find((other) => other.stack === stack);
    const stackQueue = sibling?.stackQueue ?? new PQueue({ concurrency: 1 });
    return { stack, queue: new PQueue({ concurrency: 1 }), stackQueue, waiting: new Map() };
  }

  async #isRight({ accounts, password, user }: Login): Promise<boolean> {
    const [anyHash = ''] = accounts.values();
    const matches = await this.#compare(password, accounts.get(user) ?? anyHash);
    return matches && accounts.has(user);
  }

  #cache(key: string): void {
    this.#cached.delete(key);
    this.#cached.add(key);
    const [oldest = ''] = this.#cached;
    if (this.#cached.size > maxCachedLogins) this.#cached.delete(oldest);
  }
}
