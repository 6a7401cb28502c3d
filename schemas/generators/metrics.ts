// The metrics of all programs, as they register them, and the page docs/reference/metrics.md.
import type { Registry } from 'prom-client';
import { createAgentMetrics } from '#agent/core/metrics.ts';
import { createUsageMetrics } from '#agent/explain/usage/metrics.ts';
import { createMetrics as createStoreMetrics } from '#chainfire/metrics.ts';
import type { Store } from '#chainfire/store.ts';
import type { Controller } from '#controller/controller.ts';
import { createControllerMetrics } from '#controller/metrics.ts';
import { createMeshMetrics } from '#mesh-agent/telemetry/metrics.ts';
import { createRegistry } from '#platform/net/health-server.ts';

export interface MetricInfo {
  name: string;
  help: string;
  type: string;
  labelNames: readonly string[];
}

/** Lists metrics without reading them, so the programs behind them need not run. */
function metricsOf(fill: (registry: Registry) => Registry | void): MetricInfo[] {
  const registry = createRegistry();
  return (fill(registry) ?? registry).getMetricsAsArray() as unknown as MetricInfo[];
}

const shared = metricsOf(() => undefined);
const isOwn = ({ name }: MetricInfo): boolean => !shared.some((one) => one.name === name);

const programs: readonly { title: string; address: string; metrics: MetricInfo[] }[] = [
  {
    title: 'photoncloud-controller',
    address: '`health.listen`, by default `127.0.0.1:8442`',
    metrics: metricsOf((registry) => createControllerMetrics(registry).watch({} as Controller)),
  },
  {
    title: 'photoncloud-agent',
    address: '`health.listen`, by default `127.0.0.1:9101`',
    metrics: metricsOf((registry) => {
      createAgentMetrics(registry, { cluster: '', node: '' });
      createUsageMetrics(registry, () => Promise.reject(new Error('there is no agent')));
    }),
  },
  {
    title: 'photoncloud-mesh-agent',
    address: '`mesh.health_listen` of the agent, by default a random port',
    metrics: metricsOf((registry) => void createMeshMetrics(registry)),
  },
  {
    title: 'photoncloud-chainfire',
    address: '`--health-listen`, by default none',
    metrics: metricsOf(() => createStoreMetrics({} as Store, () => 0)),
  },
];

export const allMetrics: readonly MetricInfo[] = [...shared, ...programs.flatMap(({ metrics }) => metrics.filter(isOwn))];

function table(metrics: readonly MetricInfo[]): string {
  const rows = metrics.map(({ name, type, labelNames, help }) => {
    const labels = labelNames.filter((label) => label !== 'le').map((label) => `\`${label}\``);
    return `| \`${name}\` | ${type} | ${labels.join(', ')} | ${help.replaceAll('|', '\\|')} |`;
  });
  return ['| metric | type | labels | meaning |', '|---|---|---|---|', ...rows].join('\n');
}

const head = `# Metrics

<!-- Made from the programs by \`make generate\`. Do not edit. -->

Each program serves its metrics for Prometheus at \`/metrics\`, over plain HTTP. By default, only programs of the same machine can read them. If Prometheus runs elsewhere, choose an address that only Prometheus can reach, in the [settings](settings.md):

| program | address |
|---|---|
${programs.map(({ title, address }) => `| [${title}](#${title}) | ${address} |`).join('\n')}

## Get alerts

[examples/alerts.yaml](../examples/alerts.yaml) has rules for a lost node, missing instances, a cluster without a leader, an unreachable or almost full store, certificates that are not renewed, apps near their memory limit, and disks that fill up. Copy it to the machine with Prometheus, and name it in \`prometheus.yml\`:

\`\`\`yaml
rule_files: [/etc/prometheus/photoncloud-alerts.yaml]
scrape_configs:
  - job_name: photoncloud
    static_configs:
      - targets: ["10.0.0.1:8442", "10.0.0.1:9101", "10.0.0.2:9101"]
\`\`\`

The rules expect one cluster for each Prometheus. The rule for certificates needs the metrics of the sidecars: give \`mesh.health_listen\` a fixed port, and add it to the targets. The rule for a full store works with etcd too.

The metrics \`photoncloud_instance_…\` have the usage of each instance. \`photoncloud-ctl top\` [shows it](../guides/usage.md) without Prometheus.`;

export const metricsPage = `${[
  head,
  ...programs.map(({ title, metrics }) => `## ${title}\n\n${table(metrics.filter(isOwn))}`),
  `## All programs\n\n${table(shared)}`,
].join('\n\n')}\n`;
