// Finds the stack that owns a service, and the resources that each stack has. Pure.
// Guarantees: a name without a service belongs to the longest known stack with which it begins. A stack stays known,
// and a deleted service stays with its stack, as long as this object lives.
import type { ParsedEntry } from '#model/store/entry.ts';
import type { MTLSPolicy, Quota, Service, Volume } from '#model/core/generated.ts';
import type { ParsedKey } from '#model/core/keys.ts';
import { Claimants, stackInName } from './claims.ts';

/** The kinds that `put` needs. */
export const ownedKinds = ['service', 'policy', 'volume', 'backup', 'secret', 'quota'] as const;

export class Owners {
  readonly services = new Map<string, Service>();
  readonly claimants = new Claimants();
  /** By key. */
  readonly policies = new Map<string, MTLSPolicy>();
  readonly volumes = new Map<string, Volume>();
  readonly quotas = new Map<string, Quota>();
  /** Counts the answers of `stackOf` that a service would overrule which this object has not seen yet. */
  guesses = 0;
  readonly #byStack = new Map<string | undefined, Set<Service>>();
  readonly #stacks = new Set<string>();
  /** The last stack of deleted and invalid services, if their names suggest another one. */
  readonly #previous = new Map<string, string | undefined>();
  /** The name of a deleted service stays with the stack that has its backups. By service, and by key. */
  readonly #withBackups = new Map<string, Map<string, string | undefined>>();

  /** Indexes a record by what it says about the ownership of stacks, services and volumes. */
  put(parsed: ParsedEntry): void {
    if (!parsed.ok) {
      const { ids, key, kind } = parsed.invalid;
      // Its stack is unknown, unless it was valid before.
      if (kind === 'service' && !this.services.has(ids['name'] ?? '')) this.#previous.set(ids['name'] ?? '', undefined);
      if (kind === 'policy') this.policies.delete(key);
      return;
    }
    const { key } = parsed.entry;
    if (parsed.kind === 'service') this.#putService(parsed.entry.record);
    else if (parsed.kind === 'policy') this.policies.set(key, parsed.entry.record);
    else if (parsed.kind === 'secret') this.#stacks.add(parsed.entry.record.scope);
    else if (parsed.kind === 'quota') {
      this.#stacks.add(parsed.entry.record.stack);
      this.quotas.set(parsed.entry.record.stack, parsed.entry.record);
    } else if (parsed.kind === 'backup') {
      const { service, stack } = parsed.entry.record;
      this.#withBackups.set(
        service,
        (this.#withBackups.get(service) ?? new Map<string, string | undefined>()).set(key, stack),
      );
    } else if (parsed.kind === 'volume') {
      const { service, sources } = parsed.entry.record;
      this.volumes.set(key, parsed.entry.record);
      for (const stack of sources.map(stackInName))
        if (stack !== undefined && service.startsWith(`${stack}-`)) this.#stacks.add(stack);
    }
  }

  /** Removes a deleted record from the indexes. */
  delete(key: string, { ids: { name = '', service: serviceName = '', stack = '' }, kind }: ParsedKey): void {
    if (kind === 'quota') this.quotas.delete(stack);
    this.#withBackups.get(serviceName)?.delete(key);
    this.policies.delete(key);
    this.volumes.delete(key);
    const service = kind === 'service' ? this.services.get(name) : undefined;
    if (!service) return;
    this.services.delete(name);
    this.#byStack.get(service.stack)?.delete(service);
    this.claimants.delete(service);
    if (service.stack !== this.#longestStackPrefix(name, [])) this.#previous.set(name, service.stack);
  }

  /**
   * Returns the stack that owns a service name; undefined if none does. `stacks`: stacks that may have no record yet.
   */
  stackOf(name: string, stacks: readonly string[]): string | undefined {
    const service = this.services.get(name);
    if (service) return service.stack;

    // Without a service, its backups or its previous record decide, and else the beginning of the name.
    const rememberedStacks = [
      ...(this.#withBackups.get(name)?.values() ?? []),
      ...(this.#previous.has(name) ? [this.#previous.get(name)] : []),
    ];
    const stack = rememberedStacks.length > 0 ? rememberedStacks[0] : this.#longestStackPrefix(name, stacks);
    // The result is a guess: a service that this index has not received yet would overrule it.
    if (stack !== undefined && stacks.includes(stack)) this.guesses++;
    return stack;
  }

  servicesOf(stacks: readonly string[]): Service[] {
    return stacks.flatMap((stack) => [...(this.#byStack.get(stack) ?? [])]);
  }

  /** Adds a service to the indexes, in place of its previous version. */
  #putService(service: Service): void {
    const { name, stack } = service;
    const before = this.services.get(name);
    if (before) {
      this.#byStack.get(before.stack)?.delete(before);
      this.claimants.delete(before);
    }
    this.services.set(name, service);
    this.claimants.add(service);
    this.#byStack.set(stack, (this.#byStack.get(stack) ?? new Set<Service>()).add(service));
    this.#previous.delete(name);
    if (stack !== undefined) this.#stacks.add(stack);
  }

  /** Returns the longest known stack, or one of `stacks`, with which the name begins before a hyphen. */
  #longestStackPrefix(name: string, stacks: readonly string[]): string | undefined {
    for (let end = name.lastIndexOf('-'); end > 0; end = name.lastIndexOf('-', end - 1)) {
      const stack = name.slice(0, end);
      if (this.#stacks.has(stack) || stacks.includes(stack)) return stack;
    }
    return undefined;
  }
}
