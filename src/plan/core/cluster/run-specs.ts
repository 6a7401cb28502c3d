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

/** Tracks which assignments refer to which run spec: the separate record with the `run` that they share. */
export class RunSpecs {
  readonly #clusterId: string;
  readonly #states = new Map<string, SpecState>();
  /** Key of an assignment → key of its run spec. */
  readonly #specKeyByAssignment = new Map<string, string>();
  /** By key: those without consumers, and those without a valid record. */
  readonly unsettled = new Map<string, SpecState>();

  constructor(clusterId: string) {
    this.#clusterId = clusterId;
  }

  get(key: string): SpecState | undefined {
    return this.#states.get(key);
  }

  /**
   * Notes the new record of a run spec; `undefined` notes its deletion. If no valid version of it was known so far,
   * returns the assignments that refer to it, which the caller must put again.
   */
  putSpec(key: string, stored: ParsedEntry | undefined): ParsedEntry[] {
    const state = this.#getOrCreateState(key);
    const waiting = state.known?.ok ? [] : [...state.consumers.values()];
    state.stored = stored;
    if (stored?.ok) state.known = stored;
    this.#updateIndexes(key, state);
    return waiting;
  }

  /**
   * Notes the new record of an assignment, and returns it with the `run` of the last valid version of its run spec. It
   * is returned as invalid if there is no such version, and unchanged if it refers to no run spec.
   */
  putAssignment(key: string, stored: ParsedEntry): ParsedEntry {
    const specKey = specKeyOf(this.#clusterId, stored);
    if (specKey !== this.#specKeyByAssignment.get(key)) this.removeAssignment(key);
    if (specKey === undefined) return stored;
    const state = this.#getOrCreateState(specKey);
    this.#specKeyByAssignment.set(key, specKey);
    state.consumers.set(key, stored);
    this.#updateIndexes(specKey, state);
    return withRunSpec(this.#clusterId, stored, () => state.known ?? state.stored);
  }

  removeAssignment(key: string): void {
    const specKey = this.#specKeyByAssignment.get(key);
    if (specKey === undefined) return;
    const state = this.#getOrCreateState(specKey);
    this.#specKeyByAssignment.delete(key);
    state.consumers.delete(key);
    this.#updateIndexes(specKey, state);
  }

  #getOrCreateState(key: string): SpecState {
    const state = this.#states.get(key) ?? { stored: undefined, known: undefined, consumers: new Map() };
    this.#states.set(key, state);
    return state;
  }

  /**
   * Forgets a run spec that is neither stored nor referred to. Any other is listed in `unsettled` while it is unused,
   * missing or invalid.
   */
  #updateIndexes(key: string, state: SpecState): void {
    const isGone = !state.stored && state.consumers.size === 0;
    if (isGone) this.#states.delete(key);

    const isValidAndUsed = state.stored?.ok && state.consumers.size > 0;
    if (isGone || isValidAndUsed) this.unsettled.delete(key);
    else this.unsettled.set(key, state);
  }
}
