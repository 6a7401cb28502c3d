import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { JobRun } from '#model/core/generated.ts';
import { ModelCluster } from '#plan/loops/cluster/testing/model-cluster.ts';
import { newServer } from '#plan/databases/records.ts';
import { planUpgrade } from '#plan/databases/upgrade.ts';
import { explain } from './why.ts';

for (const step of ['dump', 'load'] as const)
  test(`if the ${step} of an upgrade fails without its command, why names the command that starts the server`, () => {
    const serverOf = (image: string) => newServer({ name: 'main' }, image, {}, undefined) ?? assert.fail();
    const upgrade = planUpgrade(serverOf('postgres:15'), serverOf('postgres:17'), { id: 'abc', node: 'a' }) ?? assert.fail();
    const cluster = new ModelCluster();
    cluster.addNode('a');
    // The model has no secrets.
    for (const { run, ...service } of [upgrade.dump, upgrade.load, upgrade.server])
      cluster.put('service', { ...service, run: { image: run?.image ?? '' } });
    const advice = (): string => {
      cluster.settle();
      const input = { snapshot: cluster.snapshot(), plan: cluster.plan(), events: [], leader: 'one' };
      return explain(input, { kind: 'service', ids: ['main'] })?.blocked[0]?.advice ?? assert.fail();
    };
    assert.doesNotMatch(advice(), /db upgrade/);
    const at = new Date(cluster.nowMs).toISOString();
    const run: JobRun = { service: upgrade[step].name, run_id: 'r1', trigger: 'operator', created_at: at, ended_at: at, state: 'failed' };
    cluster.put('job-run', run, run.service, run.run_id);
    assert.match(advice(), /the server is down\. To start postgres:15 again.*: photoncloud-ctl db upgrade main postgres:17$/);
  });
