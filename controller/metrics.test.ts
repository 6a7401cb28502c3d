import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Registry } from 'prom-client';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { keyOf } from '#model/core/keys.ts';
import type { Kind } from '#model/core/kinds.ts';
import { emptyTables, putParsed } from '#plan/core/cluster/snapshot.ts';
import type { Controller } from './controller.ts';
import { createControllerMetrics } from './metrics.ts';

test('only the leader shows lost nodes, and the instances of each service', async () => {
  const tables = emptyTables('demo');
  const put = (kind: Kind, ids: string[], record: unknown): void => {
    const parsed = parseEntry('demo', {
      key: keyOf('demo', kind, ...ids),
      value: JSON.stringify(record),
      modRevision: 1,
      createRevision: 1,
      lease: '1',
    });
    assert.ok(parsed);
    putParsed(tables, parsed);
  };
  const node = (id: string, state: string): void => put('node', [id], { node_id: id, ip: '10.0.0.1', state });
  for (const id of ['alive', 'lost', 'odd']) node(id, 'active');
  node('new', 'pending');
  node('failed', 'failed');
  put('liveness', ['alive'], {
    session: '0123456789abcdef',
    agent_uid: '0123456789abcdef',
    machine_id: 'm',
    boot_id: 'b',
    version: '1',
  });
  put('liveness', ['odd'], { session: 1 });
  put('service-status', ['web'], {
    observed_mod_revision: 1,
    desired: 3,
    ready: 2,
    updated: 2,
    blocked: [],
    conditions: [],
  });

  const registry = new Registry();
  let leads = true;
  createControllerMetrics(registry).watch({
    leads: () => leads,
    tables,
    revision: 7,
    invalidCount: tables.invalid.size,
  } as Controller);
  const lines = async () =>
    (await registry.metrics()).split('\n').filter((line) => /^\w+_(lost|instances|leader|records)\b/.test(line));
  assert.deepEqual(await lines(), [
    'photoncloud_controller_leader 1',
    'photoncloud_controller_invalid_records 1',
    'photoncloud_controller_node_lost{node="alive"} 0',
    'photoncloud_controller_node_lost{node="lost"} 1',
    'photoncloud_controller_node_lost{node="odd"} 0',
    'photoncloud_controller_node_lost{node="failed"} 1',
    'photoncloud_controller_desired_instances{service="web"} 3',
    'photoncloud_controller_ready_instances{service="web"} 2',
  ]);
  leads = false;
  assert.deepEqual(await lines(), ['photoncloud_controller_leader 0', 'photoncloud_controller_invalid_records 1']);
});
