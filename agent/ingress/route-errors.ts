// Remembers the errors of this node's routes, and has the node's condition for those that keep failing.
// Guarantees: it sends no request of its own. A restart of the agent does not end a reported failure.
import type { Part, PassResult } from '#agent/core/part.ts';
import type { IngressTable } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import type { ConditionView } from '#plan/core/conditions.ts';
import type { CountedRequests } from '#plan/explain/usage/requests.ts';
import {
  advanceHistories,
  resumeHistories,
  routeErrorConditions,
  type RouteHistories,
} from '#plan/explain/usage/route-errors.ts';

export class RouteErrors implements Part {
  readonly #onChange: () => void;
  /** Absent until the agent has read its node's record. */
  #histories: RouteHistories | undefined;
  #routes: IngressTable['routes'] = [];

  /** `onChange`: called if the conditions have changed between two passes. */
  constructor(onChange: () => void) {
    this.#onChange = onChange;
  }

  follow({ reading, snapshot }: PassResult): void {
    this.#routes = snapshot.caddy.table?.routes ?? [];
    if (reading.node) this.#histories ??= resumeHistories(reading.node.conditions ?? []);
  }

  /** Adds the requests of a minute. Call once a minute, even without requests. */
  addMinute(requests: readonly CountedRequests[]): void {
    if (!this.#histories) return;
    const before = this.conditions();
    this.#histories = advanceHistories(this.#histories, requests, this.#routes);
    if (!sameJson(before, this.conditions())) this.#onChange();
  }

  conditions(): ConditionView[] {
    return this.#histories ? routeErrorConditions(this.#histories, this.#routes) : [];
  }
}
