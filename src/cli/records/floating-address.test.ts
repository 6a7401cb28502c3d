// What edit and apply say about a floating address.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keyOf } from '#model/core/keys.ts';
import { ctlWith, testContext } from '#cli/testing/context.ts';
import { putAs } from '#ops/testing/context.ts';

const meta = { cluster_id: 'demo', environment: 'prod', created_at: '2026-01-01T00:00:00Z' };
const floating = { floating_address: '10.0.0.100' };
const dashboard = { dashboard_host: 'cloud.example.com' };

/** Adds a field to a cluster without nodes, with each command. Returns their exit codes and their output. */
function adding(field: object, before: object = {}): Promise<string[]> {
  const env = { EDITOR: `echo '${Object.entries(field).flat().join(': ')}' >>` };
  const input = JSON.stringify({ kind: 'ClusterMeta', ...meta, ...before, ...field });
  const run = async (line: string): Promise<string> => {
    const context = testContext();
    await putAs(context, keyOf('demo', 'cluster'), { ...meta, ...before });
    return `${await ctlWith(context, { env, input }, ...line.split(' '))} ${context.printed.out}${context.printed.err}`;
  };
  return Promise.all(['edit cluster', 'apply -f - --wait'].map(run));
}

test('an address that no node can hold is a failure', async () => {
  for (const said of await adding(floating)) {
    assert.match(said, /^1 cluster updated.*no node reports that it holds.*to fix it: .*role ingress/s);
    assert.doesNotMatch(said, /certificate/);
  }
});

test('an edit of another field does not wait for the address', async () => {
  assert.match((await adding(dashboard, floating))[0] ?? '', /^0 /);
});

test("the second of the floating address and the dashboard's host name gets a warning", async () => {
  for (const said of [...(await adding(floating, dashboard)), ...(await adding(dashboard, floating))])
    assert.match(
      said,
      /if cloud.example.com points at 10.0.0.100, each ingress node can get the dashboard's certificate/,
    );
});
