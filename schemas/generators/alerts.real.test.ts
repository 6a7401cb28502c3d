// Runs the example alerts in Prometheus, over series of a healthy cluster and of one with every problem.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { parse } from 'yaml';

const rules = join(import.meta.dirname, '../../examples/alerts.yaml');
const { groups } = parse(readFileSync(rules, 'utf8')) as { groups: { rules: { alert: string }[] }[] };
const alerts = groups.flatMap((group) => group.rules.map(({ alert }) => alert));

const dir = mkdtempSync(join(tmpdir(), 'photoncloud-alerts-'));
after(() => rmSync(dir, { recursive: true }));

const promtool = (...args: string[]): string => execFileSync('promtool', args, { encoding: 'utf8' });

const daysS = 86_400;
/** Value of each series in a healthy cluster, and in one with problems. */
const series: Readonly<Record<string, [healthy: number, broken: number]>> = {
  'photoncloud_controller_node_lost{node="n1"}': [0, 1],
  'photoncloud_controller_desired_instances{service="web"}': [3, 3],
  'photoncloud_controller_ready_instances{service="web"}': [3, 2],
  'photoncloud_controller_leader{instance="a"}': [1, 0],
  'photoncloud_controller_leader{instance="b"}': [0, 0],
  'photoncloud_agent_store{state="trusted"}': [1, 0],
  'photoncloud_agent_store{state="frozen"}': [0, 1],
  etcd_mvcc_db_total_size_in_bytes: [1e9, 1.9e9],
  etcd_server_quota_backend_bytes: [2e9, 2e9],
  'photoncloud_mesh_certificate_expiry_seconds{service="web"}': [31 * daysS, 10 * daysS],
  'photoncloud_instance_memory_bytes{service="web",instance_id="web-0"}': [80e6, 95e6],
  'photoncloud_instance_memory_limit_bytes{service="web",instance_id="web-0"}': [100e6, 100e6],
  'photoncloud_node_disk_used_bytes{path="/var/lib/photoncloud"}': [80e9, 95e9],
  'photoncloud_node_disk_free_bytes{path="/var/lib/photoncloud"}': [20e9, 5e9],
};

function scenario(at: 0 | 1, firing: readonly string[]): object {
  return {
    interval: '1m',
    input_series: Object.entries(series).map(([name, values]) => ({ series: name, values: `${values[at]}x180` })),
    promql_expr_test: [
      {
        expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
        eval_time: '2h',
        exp_samples: firing.map((alertname) => ({ labels: `{alertname="${alertname}"}`, value: 1 })),
      },
    ],
  };
}

test('Prometheus loads the example alerts', () => {
  assert.match(promtool('check', 'rules', rules), new RegExp(`SUCCESS: ${alerts.length} rules found`));
});

test('each example alert fires for its problem, and none in a healthy cluster', () => {
  const file = join(dir, 'test.json');
  writeFileSync(
    file,
    JSON.stringify({ rule_files: [rules], evaluation_interval: '1m', tests: [scenario(0, []), scenario(1, alerts)] }),
  );
  assert.match(promtool('test', 'rules', file), /SUCCESS/);
});
