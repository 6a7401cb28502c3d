import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keyOf } from '#model/core/keys.ts';
import { explain } from '#model/explain/reasons.ts';
import { readValid } from '#ops/store/change.ts';
import { collect, opContext, putAs } from '#ops/testing/context.ts';
import { waitServices } from './services.ts';

interface Failure {
  attempt?: number;
}

const time = '2026-12-01T00:00:00Z';

/**
 * Returns the outcome of a wait that begins during the failure `first` of a build, and then sees `next`, or a ready
 * service.
 */
async function waitThrough(first: Failure, next?: Failure): Promise<string> {
  const context = opContext();
  await putAs(context, keyOf('demo', 'cluster'), { cluster_id: 'demo', environment: 'dev', created_at: time });
  const run = { image: 'app:1', build: { script: 'true' } };
  await putAs(context, keyOf('demo', 'service', 'web'), { name: 'web', protocol: 'tcp', ports: {}, run });
  const { modRevision } = await readValid(context, 'service', ['web']);
  const report = (failure?: Failure) => {
    const blocked =
      failure === undefined
        ? []
        : [{ ...explain('build_failed', { node: 'n1', problem: 'no DNS', ...failure }), since: time }];
    const ready = 1 - blocked.length;
    const status = { observed_mod_revision: modRevision, desired: 1, ready, updated: ready, blocked, conditions: [] };
    return putAs(context, keyOf('demo', 'service-status', 'web'), status);
  };
  await report(first);
  const ending = collect(waitServices(context, { targets: [{ service: 'web', modRevision }], timeoutMs: 60_000 }));
  await context.clock.advance(1000);
  await report(next);
  await context.clock.advance(60_000);
  return (await ending).result.outcome;
}

test('a wait ignores a failed attempt of a build from before its start, and ends with the next attempt', async () => {
  assert.equal(await waitThrough({ attempt: 2 }), 'done');
  assert.equal(await waitThrough({ attempt: 2 }, { attempt: 3 }), 'failed');
  assert.equal(await waitThrough({}), 'failed', 'no attempt follows');
});
