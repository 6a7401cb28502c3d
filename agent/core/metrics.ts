// Prometheus metrics of an agent.
import { Counter, Gauge, Histogram, type Registry } from 'prom-client';
import type { NodeAction, TrustLevel } from '#plan/core/node/snapshot.ts';
import type { EventOutcome } from '#store/events.ts';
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
export const infoLine = ({ cluster, node }: AgentName): string => `photoncloud_agent_info{cluster="${cluster}",node="${node}"} 1`;

/** Registers the metrics in `registry`. */
export function createAgentMetrics(registry: Registry, name: AgentName): AgentMetrics {
  const registers = [registry];
  new Gauge({
    name: 'photoncloud_agent_info',
    help: 'Always 1. The labels name the cluster and the node of the agent.',
    labelNames: ['cluster', 'node'],
    registers,
  }).set({ ...name }, 1);
  const passes = new Histogram({
    name: 'photoncloud_agent_pass_seconds',
    help: 'Seconds that the agent needs to compare the desired with the actual state, and to start actions.',
    labelNames: ['result'],
    buckets: [0.005, 0.02, 0.05, 0.1, 0.5, 1, 5],
    registers,
  });
  const actions = new Histogram({
    name: 'photoncloud_agent_action_seconds',
    help: 'Seconds that an action takes, such as the start of a container.',
    labelNames: ['kind', 'result'],
    buckets: [0.01, 0.05, 0.2, 1, 5, 30, 120],
    registers,
  });
  const store = new Gauge({
    name: 'photoncloud_agent_store',
    help: '1 for the current state, else 0. `trusted`: the agent follows the store. `frozen`: the store is unreachable or not trusted, and apps continue. `waiting`: the same since the machine booted, and the agent starts no apps.',
    labelNames: ['state'],
    registers,
  });
  const units = new Gauge({
    name: 'photoncloud_agent_units',
    help: 'Number of containers and processes of this agent, by state.',
    labelNames: ['state'],
    registers,
  });
  const blocked = new Gauge({
    name: 'photoncloud_agent_blocked',
    help: 'Number of things that the agent cannot do now, by reason.',
    labelNames: ['reason'],
    registers,
  });
  const restarts = new Counter({ name: 'photoncloud_agent_restarts_total', help: 'Number of restarts of apps.', registers });
  const removedImages = new Counter({
    name: 'photoncloud_agent_removed_image_bytes_total',
    help: 'Size of the unused images that the agent has removed, in bytes.',
    registers,
  });
  const events = new Counter({
    name: 'photoncloud_agent_events_total',
    help: 'Number of events for `photoncloud-ctl events`. `dropped`: not written, because the store refused them or too many waited.',
    labelNames: ['outcome'],
    registers,
  });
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
      for (const one of work) units.inc({ state: one.unit.known ? (one.unit.value?.state ?? 'absent') : 'unknown' });
      blocked.reset();
      for (const one of plan.blocked) blocked.inc({ reason: one.reason });
    },
  };
}
