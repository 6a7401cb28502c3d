import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Service } from '#model/core/generated.ts';
import { serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { withDatabases } from './records.ts';
import { describeDatabases, followsFromDatabases } from './summary.ts';

const appOf = (variables: Record<string, string>, more: Partial<Service> = {}): Service =>
  withDatabases(
    serviceOf('web', { run: { image: 'app:1', secrets: [{ name: 'compose.env.web', variables }] }, ...more }),
  );
const databases = [{ server: 'main', env: 'URL' }];

test('the environment variable that a database replaces is internal, but no other one that changes with it', () => {
  const before = appOf({ URL: 'a', MODE: 'b' });
  const paths = ['$.run.secrets[0].variables.MODE', '$.run.secrets[1]', '$.after', '$.databases', '$.run.image'];
  const shown = (mode: string) =>
    paths.filter((path) => !followsFromDatabases(before, appOf({ MODE: mode }, { databases }))(path));
  assert.deepEqual([shown('b'), shown('c')], [['$.run.image'], ['$.run.secrets[0].variables.MODE', '$.run.image']]);
});

test('a stopped service does not restart for a database, and a detached database stays', () => {
  const plain = appOf({});
  const attached = appOf({}, { databases });
  assert.match(describeDatabases(plain, { ...attached, stopped: true }).join(), /^it gets URL, /);
  assert.match(
    describeDatabases(attached, plain).join(),
    /^it restarts without URL; the database app_web on the server main stays/,
  );
});
