import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLog } from '#platform/silent-log.ts';
import { createRegistry, serveHealth } from '#platform/net/health-server.ts';
import { createAgentMetrics } from '#agent/core/metrics.ts';
import { runsAlready } from './already-running.ts';

test('an agent of another node or cluster at the health address does not count as already running', async () => {
  const registry = createRegistry();
  createAgentMetrics(registry, { cluster: 'demo', node: 'node-1' });
  const nothing = (): undefined => undefined;
  const server = await serveHealth({
    listen: '127.0.0.1:0',
    registry,
    log: silentLog,
    unhealthy: nothing,
    unready: nothing,
  });
  const health = { listen: `127.0.0.1:${server.port}` };
  const runs = (cluster_id: string, node_id: string) =>
    runsAlready({ health, cluster: { cluster_id, endpoints: [] }, node: { node_id } });
  assert.deepEqual(await Promise.all([runs('demo', 'node-1'), runs('demo', 'node-2'), runs('other', 'node-1')]), [
    true,
    false,
    false,
  ]);
  await server.close();
  assert.equal(await runs('demo', 'node-1'), false);
});
