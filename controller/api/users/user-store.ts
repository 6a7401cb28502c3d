// The store and the audit log, as one user may use them. The controller is root in the store, so these are all that
// an operation gets.
// Guarantees: a record that the user may not read is absent, also in watches and in the result of a failed
// transaction, and no guard can test it. A write is decided on the very revision that it replaces. Each act has the
// user as its actor. A write that needs a role for a stack stays within that stack's share of the store.
import { keepReserve } from '#controller/store/reserve.ts';
import { advise, commandFor } from '#model/core/advice.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { parseKey } from '#model/core/keys.ts';
import type { OpContext, StackView } from '#ops/core/context.ts';
import { nodesWithImage } from '#ops/images/holders.ts';
import { nameOf } from '#ops/store/kinds.ts';
import {
  type AccessFacts,
  isOfViewers,
  redactionOf,
  whyForbidden,
  stackScopeOf,
  withDeployerMark,
} from '#plan/access/authorize.ts';
import { hasRole, isDeployer, type Principal, roleIn, stacksWith } from '#plan/access/principal.ts';
import type { RecordChange } from '#plan/access/store-usage.ts';
import { FailureLimit } from '#platform/net/rate-limit.ts';
import type {
  Clock,
  Guard,
  KeyValue,
  Operation,
  Store,
  TransactionResult,
  WatchEvent,
  WatchHandlers,
} from '#platform/ports.ts';
import type { AuditChain } from '#store/audit/chain.ts';
import { guardOf, holds, operationOf, type Write } from '#store/commit.ts';
import type { OwnerCache } from './owner-cache.ts';

/** The controller's own access, which is unlimited. */
export interface RootAccess extends Pick<OpContext, 'audit' | 'clusterId' | 'inspector' | 'store'> {
  owners: OwnerCache;
  /** From `limitOfActs`. */
  acts: FailureLimit;
}

/**
 * Limits the acts of each user below operator. All share the controller's chain of 100,000 records, and none may push
 * others out.
 */
export function limitOfActs(clock: Clock): FailureLimit {
  return new FailureLimit({ clock, burst: 20_000, refillMs: 2000, maxAddresses: 4096 });
}

/** A large record counts as several acts: controllers keep it in memory, and the store has it for all stacks. */
const bytesPerAct = 4096;
const checksAtOnce = 50;

export const seeRoles = advise`To see your roles: ${commandFor('whoAmI')}`;

type Current = TransactionResult['current'];

/** Returns the store and the audit log with a user's permissions. `account`: whose limit the changes count for. */
export function storeAccessOf(
  root: RootAccess,
  principal: Principal,
  account = principal.name,
): Pick<OpContext, 'audit' | 'stackView' | 'stacks' | 'store'> {
  const access = new UserStore(root, principal, account);
  const refuse = (): Promise<never> =>
    Promise.reject(new PhotonError('store_denied', 'only the controller manages its store'));
  const store: Store = {
    get: (key) => access.get(key),
    list: (prefix, options) => access.list(prefix, options),
    watch: (prefix, fromRevision, handlers) => access.watch(prefix, fromRevision, handlers),
    transact: (guards, operations) => access.transact(guards, operations),
    leaseGrant: refuse,
    leaseKeepAlive: refuse,
    leaseTimeToLive: refuse,
    leaseRevoke: refuse,
    compact: refuse,
    close: () => Promise.resolve(),
  };
  const stacks = stacksWith(principal, 'viewer');
  return {
    store,
    audit: { commit: (group, acts) => access.commit(group, acts), close: () => Promise.resolve() },
    ...(stacks.length > 0 && { stackView: access }),
    ...(!roleIn(principal) && { stacks }),
  };
}

class UserStore implements StackView {
  readonly #root: RootAccess;
  readonly #principal: Principal;
  readonly #account: string;
  /** The store is asked once for each request. */
  #reserve: Promise<void> | undefined;

  constructor(root: RootAccess, principal: Principal, account: string) {
    this.#root = root;
    this.#principal = principal;
    this.#account = account;
  }

  async get(key: string): ReturnType<Store['get']> {
    const mayReadAll = this.#readsAll(key);
    const { kv, revision } = await this.#root.store.get(key);
    return { kv: kv && !mayReadAll ? (await this.#visibleEntries([kv]))[0] : kv, revision };
  }

  /** Lists the keys below a prefix that the user may read. */
  async list(
    prefix: string,
    { keysOnly = false, revision }: Parameters<Store['list']>[1] = {},
  ): ReturnType<Store['list']> {
    const mayReadAll = this.#readsAll(prefix);
    // Whether the user may read a key can depend on its value.
    const found = await this.#root.store.list(prefix, {
      keysOnly: keysOnly && mayReadAll,
      ...(revision !== undefined && { revision }),
    });
    if (mayReadAll) return found;
    const kvs = await this.#visibleEntries(found.kvs);
    return { kvs: keysOnly ? kvs.map((kv) => ({ ...kv, value: '' })) : kvs, revision: found.revision };
  }

  /** Watches a prefix, and passes on only the events that the user may see, in their order. */
  watch(prefix: string, fromRevision: number, handlers: WatchHandlers): { cancel(): void } {
    try {
      if (this.#readsAll(prefix)) return this.#root.store.watch(prefix, fromRevision, handlers);
    } catch (thrown) {
      const ending = setImmediate(() => handlers.onEnd({ reason: 'denied', message: asPhotonError(thrown).message }));
      return { cancel: () => clearImmediate(ending) };
    }
    let isOpen = true;
    let queue = Promise.resolve();
    const cancel = (): void => {
      isOpen = false;
      watch.cancel();
    };
    const end: WatchHandlers['onEnd'] = (why) => {
      if (!isOpen) return;
      cancel();
      handlers.onEnd(why);
    };
    const inTurn = (deliver: () => Promise<void> | void): void => {
      queue = queue
        .then(deliver)
        .catch((thrown: unknown) => end({ reason: 'lost', message: asPhotonError(thrown).message }));
    };
    const watch = this.#root.store.watch(prefix, fromRevision, {
      onEvents: (events, revision) =>
        inTurn(async () => {
          const shown = await this.#root.owners.decide(
            this.#principal,
            (facts) => this.#shownEvents(events, facts),
            revision,
          );
          if (isOpen) handlers.onEvents(shown, revision);
        }),
      onEnd: (why) => inTurn(() => end(why)),
    });
    return { cancel };
  }

  /**
   * Runs a transaction if the user may make its changes, else throws `store_denied`. It fails if a key that the access
   * check read has changed since. The result has only values that the user may read.
   */
  async transact(guards: readonly Guard[], operations: readonly Operation[]): Promise<TransactionResult> {
    const { changes, current, revision } = await this.#authorize(guards, operations);
    // An empty value only tests the permission, and was not checked.
    if (operations.some((operation) => operation.type === 'put' && operation.value === ''))
      return { succeeded: false, revision, current: new Map() };
    const guarded = new Set(guards.map(({ key }) => key));
    if (!guards.every((guard) => !current.has(guard.key) || holds(guard, current.get(guard.key))))
      return { succeeded: false, revision, current: await this.#visibleByKey(current) };
    // The caller's guards on these keys were checked above, so it is enough that the keys have not changed.
    const unchangedGuards = [...current].map(([key, kv]) => ({ key, modRevision: kv?.modRevision ?? 0 }));
    const result = await this.#root.owners.withinShares(
      this.#principal,
      changes,
      () =>
        this.#root.store.transact([...guards.filter(({ key }) => !current.has(key)), ...unchangedGuards], operations),
      ({ succeeded }) => succeeded,
    );
    return {
      ...result,
      current: await this.#visibleByKey(new Map([...result.current].filter(([key]) => guarded.has(key)))),
    };
  }

  /** Writes a transaction in the user's name, with its audit records, if the user's roles and rate limit allow it. */
  readonly commit: AuditChain['commit'] = async (group, acts) => {
    try {
      const { guards = [], writes } = group;
      if (writes.some(({ value }) => value === '')) throw new PhotonError('invalid_record', 'a record is empty');
      const { changes, current } = await this.#authorize(guards, writes.map(operationOf));
      const isStale = writes.some((write) => current.has(write.key) && !holds(guardOf(write), current.get(write.key)));
      const bytes = writes.reduce((sum, { value = '' }) => sum + Buffer.byteLength(value), 0);
      if (!hasRole(this.#principal, 'operator') && !this.#spend(acts.length + Math.floor(bytes / bytesPerAct)))
        throw new PhotonError('too_many_requests', 'you have made too many changes in a short time', {
          next: 'Try again in a few minutes',
        });
      const actsOfUser = acts.map((act) => ({ ...act, actor: this.#principal.name }));
      if (isStale) return { status: 'conflict', current: await this.#visibleByKey(current) };
      const marked = isDeployer(this.#principal)
        ? await Promise.all(writes.map((write) => this.#withAuthorMark(write)))
        : writes;
      const outcome = await this.#root.owners.withinShares(
        this.#principal,
        changes,
        () => this.#root.audit.commit({ ...group, writes: marked }, actsOfUser),
        ({ status }) => status === 'done',
      );
      return outcome.status === 'conflict'
        ? { ...outcome, current: await this.#visibleByKey(outcome.current) }
        : outcome;
    } catch (thrown) {
      return { status: 'failed', error: asPhotonError(thrown) };
    }
  };

  /** Returns a deployer's write with the mark of its author. */
  async #withAuthorMark(write: Write): Promise<Write> {
    const { clusterId, store } = this.#root;
    const { expect, key, value: after } = write;
    if (after === undefined) return write;
    const { kv } = await store.get(key);
    const before = kv?.modRevision === expect ? kv.value : undefined;
    return { ...write, value: withDeployerMark(clusterId, { key, before, after }) };
  }

  /** Counts acts against the user's limit. Returns false if it is used up. */
  #spend(acts: number): boolean {
    for (let at = 0; at < acts; at++) if (this.#root.acts.fail(this.#account) === 'limited') return false;
    return true;
  }

  /** Throws unless the user may make these writes, and they fit their stack's share of the store. Writes nothing. */
  async checkWrites(writes: readonly { key: string; value: string }[]): Promise<void> {
    const puts = writes.map(({ key, value }): Operation => ({ type: 'put', key, value }));
    const changes: RecordChange[] = [];
    // Other work runs while each part reads its records.
    for (let at = 0; at < puts.length; at += checksAtOnce) {
      const part = await this.#authorize([], puts.slice(at, at + checksAtOnce));
      changes.push(...part.changes);
    }
    this.#root.owners.checkShares(this.#principal, changes);
  }

  networksSharedWith(service: string): Promise<string[]> {
    return this.#root.owners.decide(this.#principal, (facts) =>
      stackScopeOf(this.#principal, 'viewer', facts).networksSharedWith(service),
    );
  }

  traefikNetworks(): Promise<string[]> {
    return this.#root.owners.decide(this.#principal, (facts) =>
      stackScopeOf(this.#principal, 'viewer', facts).traefikNetworks(),
    );
  }

  nodesWithImage(id: string): Promise<string[]> {
    return nodesWithImage(this.#root, id);
  }

  /**
   * Checks whether no record below the prefix is hidden. Throws `store_denied` if all are, so that unknown is not taken
   * for absent.
   */
  #readsAll(prefix: string): boolean {
    const { clusterId, owners } = this.#root;
    if (isOfViewers(clusterId, prefix)) return roleIn(this.#principal) !== undefined;
    if (whyForbidden(this.#principal, { type: 'read', key: prefix }, owners.facts) === undefined) return false;
    throw new PhotonError('store_denied', `you may not read ${this.#nameOf(prefix)}`, { next: seeRoles });
  }

  /** Returns a key as the user may see it, perhaps redacted, or undefined if the user may not read it. */
  #view(kv: KeyValue, facts: AccessFacts): KeyValue | undefined {
    const { key, value } = kv;
    if (whyForbidden(this.#principal, { type: 'read', key, value }, facts) !== undefined) return undefined;
    const redact = redactionOf(this.#principal, key, facts);
    if (!redact) return kv;
    let redacted: string | undefined;
    // The stream of changes reads no value.
    return {
      ...kv,
      get value() {
        return (redacted ??= redact(value));
      },
    };
  }

  #visibleEntries(kvs: readonly KeyValue[]): Promise<KeyValue[]> {
    const revision = kvs.reduce((newest, { modRevision }) => Math.max(newest, modRevision), 0);
    return this.#root.owners.decide(
      this.#principal,
      (facts) => kvs.flatMap((kv) => this.#view(kv, facts) ?? []),
      revision,
    );
  }

  #shownEvents(events: readonly WatchEvent[], facts: AccessFacts): WatchEvent[] {
    return events.flatMap((event) => {
      const kv = this.#view(event.kv, facts);
      return kv === event.kv ? event : kv ? { ...event, kv } : [];
    });
  }

  async #visibleByKey(current: Current): Promise<Current> {
    const shown = await this.#visibleEntries([...current.values()].flatMap((kv) => kv ?? []));
    return new Map([...current.keys()].map((key) => [key, shown.find((kv) => kv.key === key)]));
  }

  /**
   * Checks that the user may make these writes and comparisons, else throws `store_denied`. If the roles for the whole
   * cluster are not enough, it reads the keys and decides by their content: `current` has them, read up to `revision`.
   * `changes` are the writes that count towards a stack's share of the store.
   */
  async #authorize(
    guards: readonly Guard[],
    operations: readonly Operation[],
  ): Promise<{ changes: RecordChange[]; current: Current; revision: number }> {
    const { owners, store } = this.#root;
    const principal = this.#principal;
    const current: Current = new Map();
    let revision = 0;
    const denied = (verb: string, key: string, why: string): PhotonError =>
      new PhotonError('store_denied', `you may not ${verb} ${this.#nameOf(key)}: ${why}`, { next: seeRoles });
    const firstRefusal = (actor: Principal, facts: AccessFacts): PhotonError | undefined => {
      for (const operation of operations) {
        const { key } = operation;
        const after = operation.type === 'put' ? operation.value : undefined;
        const why =
          operation.type === 'delete' && operation.end !== undefined
            ? whyForbidden(actor, { type: 'delete-range', key, end: operation.end }, facts)
            : whyForbidden(actor, { type: 'write', key, before: current.get(key)?.value, after }, facts);
        if (why !== undefined) return denied('write', key, why);
      }
      for (const { key, ...condition } of guards) {
        if ('value' in condition && redactionOf(actor, key, facts))
          return denied('compare', key, 'you see only a part of it');
        const isWritten = operations.some((operation) => operation.key === key);
        const why = isWritten
          ? undefined
          : whyForbidden(actor, { type: 'read', key, value: current.get(key)?.value }, facts);
        if (why !== undefined) return denied('compare', key, why);
      }
      return undefined;
    };
    const withClusterRoles = { ...principal, roles: principal.roles.filter(({ stack }) => stack === undefined) };
    let refusal = firstRefusal(withClusterRoles, owners.facts);
    // The stored records can allow more: by their stack, or because a restricted field stays as it is.
    if (refusal) {
      for (const key of new Set([...guards, ...operations].map((operation) => operation.key))) {
        const found = await store.get(key);
        current.set(key, found.kv);
        revision = found.revision;
      }
      refusal = await owners.decide(principal, (facts) => firstRefusal(principal, facts));
    }
    if (refusal) throw refusal;
    if (operations.some(({ type }) => type === 'put'))
      // If the store is almost full, this refuses the write of any user below operator.
      await (this.#reserve ??= keepReserve(this.#root.inspector, principal));
    // A deployer of the cluster could use any number of stacks.
    const counted = hasRole(principal, 'deployer') ? [] : operations.filter((operation) => operation.type === 'put');
    const changes = counted.map(({ key, value }) => ({ key, before: current.get(key)?.value, after: value }));
    return { changes, current, revision };
  }

  #nameOf(key: string): string {
    const parsed = parseKey(this.#root.clusterId, key);
    return parsed ? nameOf(parsed.kind, Object.values(parsed.ids)) : key;
  }
}
