import assert from 'node:assert/strict';
import { imagesOf, lineAt, MemoryAgents, putAlive, putWebOn } from '#ops/testing/agents.ts';
import { collect, settle } from '#ops/testing/context.ts';
import type { Tour } from '#ops/testing/tour.ts';

export const tour: Tour = async (ops, cluster) => {
  await putWebOn(cluster, 'n1');
  const agents = new MemoryAgents({
    n1: {
      logs: { 'web-n1': () => [[lineAt(1, 'hello')]], 'web-old': () => [[lineAt(0, 'crashed')]] },
      gone: [
        {
          service: 'web',
          instance_id: 'web-old',
          started_at: '2026-11-30T00:00:00Z',
          ended_at: '2026-11-30T00:00:00Z',
        },
      ],
      load: {
        resources: {},
        disks: [],
        instances: [{ service: 'web', instance_id: 'web-n1', resources: {}, cpu_millicores: 5 }],
      },
      volumes: [{ source: 'old', is_own: true, size_bytes: 1 }],
    },
  });
  const stop = new AbortController();
  const context = { ...cluster, openAgents: agents.openAgents, signal: stop.signal };

  const instance = await ops.findDebugInstance(context, { subject: 'web' });
  assert.deepEqual(instance, { service: 'web', instance_id: 'web-n1', node_id: 'n1' });
  assert.deepEqual(await ops.findRunningInstances(context, { subject: 'web' }), [instance]);
  assert.deepEqual(await ops.findTunnelDestination(context, { subject: 'web', ports: [{}] }), {
    service: 'web',
    service_port: 80,
  });

  const { events } = await collect(ops.readLogs(context, { subjects: ['web'] }));
  assert.deepEqual(events.at(-1), { type: 'line', ...instance, time: '1970-01-01T00:00:00.001Z', text: 'hello' });
  assert.deepEqual(await ops.readLastOutput(context, { instances: [instance] }), [
    { instance_id: 'web-n1', lines: ['hello'] },
  ]);
  assert.deepEqual((await ops.readFailedOutput(context, { service: 'web' })).outputs, [
    { instance_id: 'web-old', lines: ['crashed'] },
  ]);

  assert.equal((await collect(ops.listVolumes(context))).result[0]?.volume, 'old');
  assert.equal((await collect(ops.showVolume(context, { name: 'old' }))).result[0]?.size_bytes, 1);
  assert.deepEqual((await ops.listPreviousData(context, { service: 'web' })).copies, []);
  assert.deepEqual(await ops.deleteVolume(context, { name: 'old', confirm: true }), [
    { volume: 'old', node_id: 'n1', action: 'deleted' },
  ]);

  const id = `sha256:${'1'.repeat(64)}`;
  await putAlive(cluster, 'n1');
  const pushed = await settle(
    cluster,
    collect(ops.pushImage({ ...context, findImage: imagesOf({ app: id }) }, { image: 'app' })),
  );
  assert.deepEqual(pushed.result, [{ image: id, node_id: 'n1', action: 'sent' }]);

  assert.equal((await collect(ops.listUsage(context, { subject: 'services' }))).result[0]?.cpu_millicores, 5);
  assert.equal((await ops.usageHistory(context, { subject: 'routes', service: 'web' })).points[0]?.cpu_millicores, 5);
  assert.deepEqual((await collect(ops.listUsage(context, { subject: 'nodes', node: 'other' }))).result, []);
  const watch = ops.watchUsage(context, { subject: 'instances' });
  assert.equal((await watch.next()).value?.rows[0]?.instance_id, 'web-n1');
  stop.abort();
  assert.deepEqual((await collect(watch)).events, []);
  assert.equal(agents.opened, 0);
};
