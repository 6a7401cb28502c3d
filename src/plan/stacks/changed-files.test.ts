import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Service, ServiceInstance } from '#model/core/generated.ts';
import { serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { findUpdatedVolumes } from './changed-files.ts';

test('a run of a job that began before the deployment need not have its changed files', () => {
  const mount = { source: 'shop_dir', target: '/scripts', content: 'old' };
  const changed = { ...mount, content: 'new', previous_content: 'old' };
  const instance = { service: 'shop-task', node_id: 'a', state: 'ready' } as ServiceInstance;
  const askedNodes = (fields: Partial<Service>): string[] => {
    const previous = serviceOf('shop-task', { ...fields, run: { volumes: [mount] } });
    const desired = { ...previous, run: { volumes: [changed] } };
    return findUpdatedVolumes([desired], { previous: [previous], succeeded: [] }, [instance]).flatMap(
      ({ nodes }) => nodes,
    );
  };
  assert.deepEqual(askedNodes({}), ['a']);
  assert.deepEqual(askedNodes({ kind: 'job' }), []);
});
