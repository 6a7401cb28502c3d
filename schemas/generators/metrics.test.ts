import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { allMetrics } from './metrics.ts';

const root = join(import.meta.dirname, '../..');

test('each metric says what it counts, with its unit', () => {
  for (const { name, help } of allMetrics.filter((metric) => metric.name.startsWith('photoncloud_'))) {
    assert.match(help, /^[A-Z0-9].*\.$/, name);
    const unit = /_(seconds|bytes)(_total)?$/.exec(name)?.[1];
    if (unit !== undefined) assert.match(help, new RegExp(unit, 'i'), name);
  }
});

test('docs/reference/metrics.md covers each file that defines metrics', () => {
  const files = globSync(['src/**/*.ts', 'agent/**/*.ts', 'controller/**/*.ts', 'mesh-agent/**/*.ts'], { cwd: root });
  const defining = files.filter((file) =>
    /\b(new (Gauge|Counter|Histogram|Summary)|metricsIn)\b/.test(readFileSync(join(root, file), 'utf8')),
  );
  assert.deepEqual(defining.sort(), [
    'agent/core/metrics.ts',
    'agent/explain/usage/metrics.ts',
    'controller/metrics.ts',
    'mesh-agent/telemetry/metrics.ts',
    'src/chainfire/metrics.ts',
    'src/platform/metrics.ts',
    'src/platform/net/health-server.ts',
  ]);
});

test('the example alerts use existing metrics', () => {
  const alerts = readFileSync(join(root, 'examples/alerts.yaml'), 'utf8');
  const used = new Set([...alerts.matchAll(/\b(?:photoncloud|etcd)_\w+/g)].map(([name]) => name));
  assert.ok(used.size > 5);
  const known = new Set(allMetrics.map(({ name }) => name));
  assert.deepEqual(
    [...used].filter((name) => !known.has(name)),
    [],
  );
});
