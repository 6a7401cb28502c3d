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
import { code, pageOf, type Pages, tableOf } from './reference/fields.ts';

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
const isOwn = ({ name }: MetricInfo): boolean => !shared.some((info) => info.name === name);

const programs: readonly { title: string; about: string; address: string; metrics: MetricInfo[] }[] = [
  {
    title: 'photoncloud-controller',
    about: 'The controller reports lost nodes, missing instances, and whether it leads.',
    address: '`health.listen`, by default `127.0.0.1:8442`',
    metrics: metricsOf((registry) => createControllerMetrics(registry).watch({} as Controller)),
  },
  {
    title: 'photoncloud-agent',
    about:
      'The agent reports its own work, the disks of its machine, and the CPU, memory and network usage of each instance.',
    address: '`health.listen`, by default `127.0.0.1:9101`',
    metrics: metricsOf((registry) => {
      createAgentMetrics(registry, { cluster: '', node: '' });
      createUsageMetrics(registry, () => Promise.reject(new Error('there is no agent')));
    }),
  },
  {
    title: 'photoncloud-mesh-agent',
    about: 'The sidecar reports the calls between services: their number, latency and failures.',
    address: '`mesh.health_listen` of the agent, by default a random port',
    metrics: metricsOf((registry) => void createMeshMetrics(registry)),
  },
  {
    title: 'photoncloud-chainfire',
    about: 'The embedded store reports its size and its clients.',
    address: '`--health-listen`, by default none',
    metrics: metricsOf(() => createStoreMetrics({} as Store, () => 0)),
  },
];

export const allMetrics: readonly MetricInfo[] = [
  ...shared,
  ...programs.flatMap(({ metrics }) => metrics.filter(isOwn)),
];

function table(metrics: readonly MetricInfo[]): string {
  const rows = metrics.map(({ name, type, labelNames, help }) => {
    const labels = labelNames.filter((label) => label !== 'le').map(code);
    return [code(name), type, `${help}${labels.length > 0 ? ` Labels: ${labels.join(', ')}.` : ''}`];
  });
  return tableOf(['Metric', 'Type', 'Description'], rows);
}

const introduction = `Each daemon of PhotonCloud serves metrics in the format of Prometheus. Use them if you have your own monitoring, such as Prometheus with Grafana. You need none of it to [see CPU and memory usage](docs/guides/usage.md) or to [get alerts](docs/guides/alerts.md), because both are built in.

## Scrape the metrics

The metrics are at \`/metrics\`, over plain HTTP and without a login. By default, only programs on the same machine can read them:

\`\`\`console
$ curl -s http://127.0.0.1:8442/metrics | grep ^photoncloud
photoncloud_controller_pass_seconds_bucket{le="0.001"} 49
photoncloud_controller_pass_seconds_bucket{le="0.005"} 195
…
\`\`\`

If Prometheus runs on another machine, change the listen address in the [settings](docs/reference/settings.md). Choose an address that only Prometheus can reach.

${tableOf(
  ['Daemon', 'Listen address'],
  programs.map(({ title, address }) => [`[${title}](#${title})`, address]),
)}

## Get alerts from Prometheus

[examples/alerts.yaml](docs/../examples/alerts.yaml) has alerting rules. They cover a lost node, missing instances, a cluster without a leader, an unreachable or almost full store, certificates that are not renewed, apps near their memory limit, and disks that fill up.

Copy the file to the machine with Prometheus, and name it in \`prometheus.yml\`:

\`\`\`yaml
rule_files: [/etc/prometheus/photoncloud-alerts.yaml]
scrape_configs:
  - job_name: photoncloud
    static_configs:
      - targets: ["10.0.0.1:8442", "10.0.0.1:9101", "10.0.0.2:9101"]
\`\`\`

The rules expect one cluster for each Prometheus. The rule for a full store works with etcd too. The rule for certificates needs the metrics of the sidecars: give \`mesh.health_listen\` a fixed port, and add it to the targets.`;

export const metricsPages = (): Pages =>
  pageOf('docs/reference/metrics.md', 'Prometheus metrics', [
    introduction,
    ...programs.flatMap(({ title, about, metrics }) => [`## ${title}`, about, table(metrics.filter(isOwn))]),
    '## All daemons',
    'Each daemon also has these metrics about its own process.',
    table(shared),
  ]);
