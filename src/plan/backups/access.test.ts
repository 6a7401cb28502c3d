import assert from 'node:assert/strict';
import { test } from 'node:test';
import { passwordSecret, targetSecret } from '#model/backups/backups.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { keyOf } from '#model/core/keys.ts';
import { whyForbidden, type Request } from '#plan/access/authorize.ts';
import { Owners } from '#plan/access/owners.ts';
import type { Principal } from '#plan/access/principal.ts';

const at = '2026-12-01T00:00:00Z';
/** Its service is deleted, and its name also fits the stack `shop-db`. */
const backup = {
  service: 'shop-db-main',
  slot: '0',
  stack: 'shop',
  node_id: 'n1',
  sources: [],
  repository: 'r',
  created_at: at,
  snapshots: [],
};
const stored = { key: keyOf('c', 'backup', backup.service, '0'), value: JSON.stringify(backup) };

function isAllowed(roles: Principal['roles'], request: Request): boolean {
  const owners = new Owners();
  owners.put(parseEntry('c', { ...stored, createRevision: 1, modRevision: 1, lease: '0' }) ?? assert.fail());
  return whyForbidden({ name: 'anna', roles }, request, { clusterId: 'c', owners }) === undefined;
}

const write = (key: string, record: object): Request => ({
  type: 'write',
  key,
  before: undefined,
  after: JSON.stringify(record),
});

test("a deployer neither sees nor requests the backups of another stack, and cannot take the name of that stack's deleted service", () => {
  const { service } = backup;
  const allowed = (stack: string): boolean[] =>
    [
      { type: 'read' as const, ...stored },
      write(keyOf('c', 'backup-request', service, 'a'), { service, request_id: 'a', task: 'verify', created_at: at }),
      write(keyOf('c', 'service', service), {
        name: service,
        stack,
        ports: {},
        protocol: 'tcp',
        run: { image: 'app:1' },
      }),
    ].map((request) => isAllowed([{ role: 'deployer', stack }], request));
  assert.deepEqual(allowed('shop'), [true, true, true]);
  assert.deepEqual(allowed('shop-db'), [false, false, false]);
});

test('only an operator of the cluster chooses where a repository is, or gets its password', () => {
  const requests: Request[] = [
    write(stored.key, backup),
    write(keyOf('c', 'backup-target', 'etc'), {
      name: 'etc',
      storage: { type: 'directory', location: '/etc' },
      created_at: at,
    }),
    { type: 'secret', id: targetSecret('far'), isChange: true },
    { type: 'secret', id: passwordSecret('r'), isChange: false },
  ];
  for (const request of requests) {
    const principals: Principal['roles'][] = [
      [{ role: 'deployer' }],
      [{ role: 'operator', stack: 'shop' }],
      [{ role: 'operator' }],
    ];
    assert.deepEqual(
      principals.map((roles) => isAllowed(roles, request)),
      [false, false, true],
      JSON.stringify(request),
    );
  }
  assert.equal(isAllowed([{ role: 'admin' }], { type: 'secret', id: targetSecret('far'), isChange: false }), false);
});

test('a deployer only requests the backup of a stack, and cannot forge, change or delete one', () => {
  const request = { stack: 'shop', backup_id: '5f0c1a2e', trigger: 'user', created_at: at };
  const key = keyOf('c', 'stack-backup', 'shop', request.backup_id);
  const before = JSON.stringify({ ...request, ended_at: at });
  const refused: Request[] = [
    write(key, { ...request, ended_at: at }),
    write(key, { ...request, trigger: 'deployment' }),
    write(key, { ...request, before: 3 }),
    write(key, { ...request, is_instant: true }),
    write(keyOf('c', 'stack-backup', 'shop', 'deploy-3'), { ...request, backup_id: 'deploy-3' }),
    { type: 'write', key, before, after: JSON.stringify(request) },
    { type: 'write', key, before, after: '{}' },
    { type: 'write', key, before, after: undefined },
  ];
  for (const roles of [[{ role: 'deployer' }], [{ role: 'deployer', stack: 'shop' }]] as const) {
    assert.ok(isAllowed(roles, write(key, request)));
    assert.ok(isAllowed(roles, write(key, { ...request, pause: true })));
    for (const change of refused) assert.ok(!isAllowed(roles, change), JSON.stringify(change));
  }
  assert.ok(!isAllowed([{ role: 'deployer', stack: 'blog' }], write(key, request)));
});
