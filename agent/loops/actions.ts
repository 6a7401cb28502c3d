// Runs the actions of each plan with the handlers of apply.ts.
import { Executor, type Handlers } from '#loop/executor.ts';
import { isLarge, type Kills } from '#loop/kills.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { failureOf } from '#model/explain/of-error.ts';
import { eventsOfOutcome } from '#plan/loops/node/events.ts';
import { type NodeAction, waitName } from '#plan/core/node/snapshot.ts';
import { backoffFor } from '#plan/core/backoff.ts';
import type { EventRecorder } from '#store/events.ts';
import { type ApplyContext, createHandlers } from './apply.ts';
import type { AgentMetrics } from '#agent/core/metrics.ts';
import type { Part, PassResult } from '#agent/core/part.ts';

interface ActionsOptions {
  context: ApplyContext;
  events: EventRecorder;
  metrics: AgentMetrics | undefined;
  /** Called when a key has no more actions running. */
  onFree: (key: string) => void;
}

const concurrency = 16;

/**
 * Wraps `create_unit` so that a large spec is refused if the agent was repeatedly killed while it created that unit.
 */
function withKillsCounted(handlers: Handlers<NodeAction>, kills: Kills): Handlers<NodeAction> {
  return {
    ...handlers,
    create_unit(action, signal) {
      if (!isLarge(action)) return handlers.create_unit(action, signal);
      const name = `create ${action.key} ${sha256Hex(JSON.stringify(action)).slice(0, 16)}`;
      return kills.unlessFrozen(name, 'the start of this instance', () => handlers.create_unit(action, signal));
    },
  };
}

/** The part that changes the machine. Each outcome goes to the events and the metrics. */
export class Actions implements Part {
  readonly executor: Executor<NodeAction>;

  constructor({ context, events, metrics, onFree }: ActionsOptions) {
    const { clock, kills, random, log } = context.interfaces;
    const handlers = createHandlers(context);
    this.executor = new Executor<NodeAction>({
      handlers: kills ? withKillsCounted(handlers, kills) : handlers,
      clock,
      random,
      log,
      concurrency,
      ruleFor: (_action, error) => backoffFor(error.code),
      waitName,
      onOutcome: (outcome) => {
        const { action, ok, durationMs } = outcome;
        metrics?.action(action, ok, durationMs);
        const failures = this.executor.backoffs().get(waitName(action))?.failures ?? 1;
        const ended = ok ? outcome : { ok, failures, ...failureOf(outcome.error) };
        events.note(eventsOfOutcome(context.config.node.node_id, action, ended));
      },
      onFree,
    });
  }

  follow({ plan }: PassResult): void {
    this.executor.submit(plan.actions);
  }

  close(graceMs: number): Promise<void> {
    return this.executor.stop(graceMs);
  }
}
