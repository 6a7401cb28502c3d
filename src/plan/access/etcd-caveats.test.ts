import assert from 'node:assert/strict';
import { test } from 'node:test';
import { storeLimits } from './etcd-caveats.ts';

test('the gaps in access control depend on the version of etcd, and on TLS between its members', () => {
  const ids = (version: string, peerUrls = ['http://localhost:2380']) =>
    storeLimits({ version, peerUrls }).map(({ id }) => id);
  const always = ids('3.7.1');
  assert.deepEqual(always, [
    'node_access',
    'lasting_watches',
    'revoked_certificates',
    'no_shares',
    'controllers_are_root',
  ]);
  for (const version of ['3.5.36', '3.6.14', '3.8.0', '4.0.0']) assert.deepEqual(ids(version), always, version);
  const flaws = (version: string) => ids(version).filter((id) => !always.includes(id));
  assert.deepEqual(flaws('3.4.23'), [
    'nested_transactions',
    'open_calls',
    'previous_values',
    'open_watches',
    'full_store',
  ]);
  assert.deepEqual(flaws('3.3.99'), flaws('3.4.23'));
  assert.deepEqual(flaws('3.4.44'), ['open_watches', 'full_store']);
  assert.deepEqual(flaws('3.5.30'), ['open_watches', 'full_store']);
  assert.deepEqual(flaws('3.6.9'), ['previous_values', 'open_watches']);
  assert.deepEqual(flaws('3.7.0'), ['open_watches']);
  const peers = ['http://10.0.0.1:2380', 'http://10.0.0.2:2380'];
  assert.ok(ids('3.7.1', peers).includes('open_peers'));
  assert.ok(
    !ids(
      '3.7.1',
      peers.map((url) => url.replace('http', 'https')),
    ).includes('open_peers'),
  );
  // The embedded store has no peers. It reports a version of etcd, but has none of etcd's flaws.
  assert.deepEqual(ids('3.5.0', []), ['node_access', 'controllers_are_root']);
});
