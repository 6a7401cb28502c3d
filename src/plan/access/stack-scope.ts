// Decides which records belong to a set of stacks, and what a user with a role for them may add. Pure.
// Guarantees: a stack keeps what an operator has given it, and takes nothing that another stack has. No refusal names
// another stack.
import { joinedNetworksOf } from '#model/network/defaults.ts';
import type { MTLSPolicy, Service, Volume } from '#model/core/generated.ts';
import { allowedStacksOf, databasesOn } from '#plan/databases/records.ts';
import { policyIdOf } from '#plan/network/policies/policy-payer.ts';
import { hostNetwork, traefikNetworksOf } from '#plan/stacks/traefik.ts';
import { type Claim, Claimants, claimsOf, stackInName, volumeClaim } from './claims.ts';
import type { Owners } from './owners.ts';

export class StackScope {
  readonly #stacks: readonly string[];
  readonly #owners: Owners;

  constructor(stacks: readonly string[], owners: Owners) {
    this.#stacks = stacks;
    this.#owners = owners;
  }

  hasStack(stack: unknown): boolean {
    return this.#stacks.includes(stack as string);
  }

  /** Checks whether a service name belongs to these stacks, even if no service has it now. */
  hasService(name: unknown): boolean {
    const isPossible = typeof name === 'string' && this.#stacks.some((stack) => name.startsWith(`${stack}-`));
    return isPossible && this.hasStack(this.#owners.stackOf(name, this.#stacks));
  }

  services(): Service[] {
    return this.#owners.servicesOf(this.#stacks);
  }

  /** Checks whether one of the services has this claim. */
  holds(claim: Claim): boolean {
    return this.#owners.claimants.hasHolder(claim, ({ stack }) => this.hasStack(stack));
  }

  hasVolume(source: string): boolean {
    return this.#claimRefusal(volumeClaim(source)) === undefined;
  }

  /** Returns the networks that a service of any stack shares with these stacks. */
  networksSharedWith(name: string): string[] {
    const service = this.#owners.services.get(name);
    return (service ? joinedNetworksOf(service) : []).filter((value) => this.holds({ type: 'network', value }));
  }

  /** Returns the networks from which a Traefik of any stack reaches these stacks. */
  traefikNetworks(): string[] {
    return traefikNetworksOf([...this.#owners.services.values()]).filter(
      (value) => value === hostNetwork || this.hasStack(stackInName(value)) || this.holds({ type: 'network', value }),
    );
  }

  /** Returns why these stacks may not have the service; undefined if they may. `before`: as it is stored. */
  serviceRefusal(service: Service, before: Service | undefined): string | undefined {
    const { name, run, stack } = service;
    if (!this.hasStack(stack)) return stack === undefined ? 'it has no stack' : `its stack is ${stack}`;
    if (before && before.stack !== stack) return 'it would move to another stack';
    if (!before && !this.hasService(name)) return 'its name belongs to another stack';
    if (run?.join && !this.hasService(run.join.service)) return `${run.join.service} is not a service of its stack`;
    const previous = new Claimants();
    if (before) previous.add(before);
    const added = claimsOf(service).filter((claim) => !previous.hasHolder(claim, () => true));
    for (const claim of added) {
      const refusal = this.#claimRefusal(claim);
      if (refusal !== undefined) return refusal;
    }
    return undefined;
  }

  /**
   * Returns why these stacks must not claim a host name, port, volume, network or name on a network; undefined if they
   * may.
   */
  #claimRefusal(claim: Claim): string | undefined {
    const { network, type, value } = claim;
    // Other stacks are guests on a network that is named after one of these.
    if (this.hasStack(stackInName(type === 'network' ? value : (network ?? ''))) || this.holds(claim)) return undefined;
    if (type === 'network' || (type === 'volume' && !this.hasStack(stackInName(value))))
      return `the name of the ${type} ${value} must begin with that of its stack and an underscore`;
    const records = type === 'volume' ? [...this.#owners.volumes.values()] : [];
    const recordsOfVolume = records.filter(({ sources }) =>
      sources.some((source) => volumeClaim(source).value === value),
    );
    if (recordsOfVolume.some(({ service }) => this.hasService(service))) return undefined;
    const isClaimedByOthers = this.#owners.claimants.hasRival(claim, ({ stack }) => !this.hasStack(stack));
    if (recordsOfVolume.length === 0 && !isClaimedByOthers) return undefined;
    return `the ${type} ${value}${network === undefined ? '' : ` on the network ${network}`} is in use outside its stack`;
  }

  /**
   * Returns why these stacks may not write a policy. The target's stack decides about a call; the caller's stack can
   * only repeat a decision, or call a database server that it may use.
   */
  policyRefusal(policy: MTLSPolicy): string | undefined {
    const { access, source_service: source, stack, target_service: target } = policy;
    if (stack !== undefined && !this.hasStack(stack)) return `its stack is ${stack}`;
    if (!this.#hasPolicyId(policy)) return 'its id must begin with the name of its stack and a hyphen';
    if (this.hasService(target)) return undefined;
    const hasSameDecision = (other: MTLSPolicy): boolean =>
      (['stack', 'target_service', 'environment', 'access', 'mode', 'mtls_required'] as const).every(
        (field) => other[field] === policy[field],
      ) && this.hasService(other.source_service);
    // With a stack, it is deleted when its service no longer has the database.
    const allowsSharedServer =
      stack !== undefined && access === 'allow' && !hasMode(policy) && this.#mayUseServer(target);
    if (this.hasService(source) && (allowsSharedServer || [...this.#owners.policies.values()].some(hasSameDecision)))
      return undefined;
    return `its target ${target} is outside your stacks`;
  }

  #mayUseServer(name: string): boolean {
    const { services } = this.#owners;
    const server = services.get(name);
    const stacks = server
      ? [...allowedStacksOf(server), ...databasesOn(server, services.values()).map(({ stack }) => stack)]
      : [];
    return stacks.some((stack) => this.hasStack(stack));
  }

  /** Checks whether these stacks may delete or replace a policy. */
  hasPolicy(policy: MTLSPolicy): boolean {
    const { access, source_service: source, target_service: target } = policy;
    const affectsOnlyCaller = (access === 'allow' && !hasMode(policy)) || !this.#owners.services.has(source);
    if (this.hasService(target)) return policy.stack !== undefined || this.#hasPolicyId(policy);
    return this.hasService(source) && affectsOnlyCaller && this.#hasPolicyId(policy);
  }

  #hasPolicyId({ policy_id: id, source_service: source, target_service: target }: MTLSPolicy): boolean {
    return id === policyIdOf(source, target) || this.hasService(id);
  }

  /**
   * Returns why these stacks may not write a volume record. Other services start on the node that has a record of their
   * volumes, and deployments take their paths from `origins`.
   */
  volumeRefusal({ origins = {}, sources }: Volume, before: Volume | undefined): string | undefined {
    const foreign =
      sources.find((source) => !before?.sources.includes(source) && !this.hasVolume(source)) ??
      Object.keys(origins).find(
        (origin) => !this.hasStack(origin.split(':')[0]) || !sources.includes(origins[origin] ?? ''),
      );
    return foreign && `${foreign} is outside your stacks`;
  }
}

function hasMode({ mode, mtls_required: isRequired }: MTLSPolicy): boolean {
  return mode !== undefined || isRequired !== undefined;
}
