// Prometheus metrics of an agent.
import type { Registry } from 'prom-client';
import { commandLine } from '#model/core/advice.ts';
import type { NodeAction, TrustLevel } from '#plan/core/node/snapshot.ts';
import type { EventOutcome } from '#store/events.ts';
import { metricsIn } from '#platform/metrics.ts';
import type { Part } from './part.ts';

/** `follow` sets the gauges; the other methods count what has just ended. */
export interface AgentMetrics extends Part {
  pass(done: { durationMs: number; failed: boolean }): void;
  action(action: NodeAction, ok: boolean, durationMs: number): void;
  events(outcome: EventOutcome, count: number): void;
}

const trustLevels: readonly TrustLevel[] = ['trusted', 'frozen', 'waiting'];

/** The agent that the metrics belong to. */
export interface AgentName {
  cluster: string;
  node: string;
}

/** Returns the line of /metrics that identifies the agent. */
export const infoLine = ({ cluster, node }: AgentName): string =>
  `photoncloud_agent_info{cluster="${cluster}",node="${node}"} 1`;

/** Registers the metrics in `registry`. */
export function createAgentMetrics(registry: Registry, name: AgentName): AgentMetrics {
  const { counter, gauge, histogram } = metricsIn(registry, 'photoncloud_agent_');
  gauge('info', 'Always 1. The labels name the cluster and the node of the agent.', ['cluster', 'node']).set(
    { ...name },
    1,
  );
  const passes = histogram(
    'pass_seconds',
    'Seconds that the agent needs to compare the desired with the actual state, and to start actions.',
    [0.005, 0.02, 0.05, 0.1, 0.5, 1, 5],
    ['result'],
  );
  const actions = histogram(
    'action_seconds',
    'Seconds that an action takes, such as the start of a container.',
    [0.01, 0.05, 0.2, 1, 5, 30, 120],
    ['kind', 'result'],
  );
  const store = gauge(
    'store',
    '1 for the current state, else 0. `trusted`: the agent follows the store. `frozen`: the store is unreachable or not trusted, and apps continue. `waiting`: the same since the machine booted, and the agent starts no apps.',
    ['state'],
  );
  const units = gauge('units', 'Number of containers and processes of this agent, by state.', ['state']);
  const blocked = gauge('blocked', 'Number of things that the agent cannot do now, by reason.', ['reason']);
  const restarts = counter('restarts_total', 'Number of restarts of apps.');
  const removedImages = counter(
    'removed_image_bytes_total',
    'Size of the unused images that the agent has removed, in bytes.',
  );
  const events = counter(
    'events_total',
    `Number of events for \`${commandLine('listEvents')}\`. \`dropped\`: not written, because the store refused them or too many waited.`,
    ['outcome'],
  );
  return {
    pass: ({ durationMs, failed }) => passes.observe({ result: failed ? 'failed' : 'ok' }, durationMs / 1000),
    action: (action, ok, durationMs) => {
      actions.observe({ kind: action.kind, result: ok ? 'ok' : 'failed' }, durationMs / 1000);
      if (ok && action.kind === 'start_unit' && action.restart) restarts.inc();
      if (ok && action.kind === 'remove_image') removedImages.inc(action.sizeBytes);
    },
    events: (outcome, count) => events.inc({ outcome }, count),
    follow: ({ snapshot, plan, work }) => {
      for (const state of trustLevels) store.set({ state }, state === snapshot.trustLevel ? 1 : 0);
      units.reset();
      for (const instance of work)
        units.inc({ state: instance.unit.known ? (instance.unit.value?.state ?? 'absent') : 'unknown' });
      blocked.reset();
      for (const obstacle of plan.blocked) blocked.inc({ reason: obstacle.reason });
    },
  };
}
