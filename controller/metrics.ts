// The metrics of a controller.
import { Gauge, type Registry } from 'prom-client';
import { commandLine } from '#model/core/advice.ts';
import { nodeStateOf } from '#model/nodes/defaults.ts';
import { keyOf } from '#model/core/keys.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { metricsIn } from '#platform/metrics.ts';
import type { Controller, ControllerObserver } from './controller.ts';

export interface ControllerMetrics {
  observer: ControllerObserver;
  onCertificate: (outcome: string) => void;
  /** Makes each scrape read the gauges of this controller. */
  watch: (controller: Controller) => void;
}

/** Registers the controller's metrics, and returns the callbacks that update them. */
export function createControllerMetrics(registry: Registry): ControllerMetrics {
  const { counter, gauge, histogram } = metricsIn(registry, 'photoncloud_controller_');
  const passes = histogram(
    'pass_seconds',
    'Seconds that the controller needs to plan and to write its decisions.',
    [0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10],
  );
  const plans = histogram(
    'plan_seconds',
    'Seconds that the controller needs to plan, without writes.',
    [0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5],
  );
  const actions = counter(
    'actions_total',
    'Number of decisions, by kind. `done`: written. `conflict`: a record had changed, and the controller decides again. `fenced`: the controller had lost the lead.',
    ['kind', 'outcome'],
  );
  const blocked = gauge('blocked', 'Number of things that the controller cannot do now, by reason.', ['reason']);
  const events = counter(
    'events_total',
    `Number of events for \`${commandLine('listEvents')}\`. \`dropped\`: not written, because the store refused them or too many waited.`,
    ['outcome'],
  );
  const certificates = counter('certificate_requests_total', 'Number of requests for certificates, by outcome.', [
    'outcome',
  ]);
  return {
    observer: {
      onPass: ({ durationMs, planMs, blocked: waiting }) => {
        passes.observe(durationMs / 1000);
        plans.observe(planMs / 1000);
        blocked.reset();
        for (const { reason } of waiting) blocked.inc({ reason });
      },
      onOutcome: (action, status) => actions.inc({ kind: action.kind, outcome: status }),
      onEvents: (outcome, count) => events.inc({ outcome }, count),
    },
    onCertificate: (outcome) => certificates.inc({ outcome }),
    watch: (controller) => watch(registry, controller),
  };
}

/** Registers the gauges that are read from the controller at each scrape. */
function watch(registry: Registry, controller: Controller): void {
  const gauge = <L extends string>(
    name: string,
    help: string,
    labelNames: L[],
    read: (metric: Gauge<L>) => void,
  ): void => {
    const collect = (): void => {
      metric.reset();
      read(metric);
    };
    const metric: Gauge<L> = new Gauge({
      name: `photoncloud_controller_${name}`,
      help,
      labelNames,
      registers: [registry],
      collect,
    });
  };
  gauge('leader', '1 if this controller leads, else 0.', [], (metric) => metric.set(controller.leads() ? 1 : 0));
  gauge('store_revision', 'The newest revision of the store that the controller has read.', [], (metric) =>
    metric.set(controller.revision),
  );
  gauge('invalid_records', 'Number of invalid records in the store.', [], (metric) =>
    metric.set(controller.invalidCount),
  );
  // Only from the leader, so that each node and service has one value in a cluster.
  const leading = (): ClusterTables | undefined => (controller.leads() ? controller.tables : undefined);
  gauge('node_lost', '1 if a node is lost, else 0. Only the leader has it.', ['node'], (metric) => {
    const tables = leading();
    for (const [node, { record }] of tables?.nodes ?? []) {
      const isInService = !['pending', 'provisioning'].includes(nodeStateOf(record));
      if (tables && isInService) metric.set({ node }, hasLiveness(tables, node) ? 0 : 1);
    }
  });
  gauge(
    'desired_instances',
    'Number of instances that a service should have. Only the leader has it.',
    ['service'],
    (metric) => {
      for (const [service, { record }] of leading()?.statuses ?? []) metric.set({ service }, record.desired);
    },
  );
  gauge(
    'ready_instances',
    'Number of instances of a service that are ready. Only the leader has it.',
    ['service'],
    (metric) => {
      for (const [service, { record }] of leading()?.statuses ?? []) metric.set({ service }, record.ready);
    },
  );
}

/** Checks whether a node has a liveness record. An invalid one still shows that the agent holds its lease. */
function hasLiveness({ clusterId, liveness, invalid }: ClusterTables, node: string): boolean {
  return liveness.has(node) || invalid.has(keyOf(clusterId, 'liveness', node));
}
