// The run specs of all nodes, and the assignments that name them.
// Guarantees: the order in which both arrive does not matter. An assignment keeps its `run` if its run spec is deleted
// or damaged later.
import type { ParsedEntry } from '#model/store/entry.ts';
import { specKeyOf, withRunSpec } from '#model/apps/run-specs.ts';

/** A run spec that is stored, or that an assignment names. */
export interface SpecState {
  /** Undefined if the store lacks it. */
  stored: ParsedEntry | undefined;
  /** Its last valid record. */
  known: ParsedEntry | undefined;
  /** The assignments that name it, by key, as they are stored. */
  readonly consumers: Map<string, ParsedEntry>;
}

export class RunSpecs {
  readonly #clusterId: string;
  readonly #states = new Map<string, SpecState>();
  /** Key of an assignment → key of its run spec. */
  readonly #named = new Map<string, string>();
  /** By key: those without consumers, and those without a valid record. */
  readonly unsettled = new Map<string, SpecState>();

  constructor(clusterId: string) {
    this.#clusterId = clusterId;
  }

  get(key: string): SpecState | undefined {
    return this.#states.get(key);
  }

  /** Notes the new record of a run spec, or its deletion. Returns the assignments that have waited for it. */
  putSpec(key: string, stored: ParsedEntry | undefined): ParsedEntry[] {
    const state = this.#stateOf(key);
    const waiting = state.known?.ok ? [] : [...state.consumers.values()];
    state.stored = stored;
    if (stored?.ok) state.known = stored;
    this.#settle(key, state);
    return waiting;
  }

  /** Notes the new record of an assignment, and returns it with its `run`. */
  putAssignment(key: string, stored: ParsedEntry): ParsedEntry {
    const specKey = specKeyOf(this.#clusterId, stored);
    if (specKey !== this.#named.get(key)) this.removeAssignment(key);
    if (specKey === undefined) return stored;
    const state = this.#stateOf(specKey);
    this.#named.set(key, specKey);
    state.consumers.set(key, stored);
    this.#settle(specKey, state);
    return withRunSpec(this.#clusterId, stored, () => state.known ?? state.stored);
  }

  removeAssignment(key: string): void {
    const specKey = this.#named.get(key);
    if (specKey === undefined) return;
    const state = this.#stateOf(specKey);
    this.#named.delete(key);
    state.consumers.delete(key);
    this.#settle(specKey, state);
  }

  #stateOf(key: string): SpecState {
    const state = this.#states.get(key) ?? { stored: undefined, known: undefined, consumers: new Map() };
    this.#states.set(key, state);
    return state;
  }

  #settle(key: string, state: SpecState): void {
    const isGone = !state.stored && state.consumers.size === 0;
    if (isGone) this.#states.delete(key);
    if (isGone || (state.stored?.ok && state.consumers.size > 0)) this.unsettled.delete(key);
    else this.unsettled.set(key, state);
  }
}
