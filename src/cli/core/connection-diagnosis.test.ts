import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PhotonError } from '#model/core/errors.ts';
import { explainRefusal } from './connection-diagnosis.ts';

test('if access is denied, the error names the requested cluster; other errors are unchanged', async () => {
  const denied = new PhotonError('store_denied', 'permission denied', { next: 'Check the user' });
  const connection = { endpoints: ['http://127.0.0.1:1'], username: 'anna' };
  const explained = await explainRefusal(denied, connection, 'prodd');
  assert.equal(
    explained instanceof PhotonError && explained.next,
    'Check that the cluster is prodd (--cluster). Check the user',
  );
  const full = new PhotonError('store_full', 'out of space');
  assert.equal(await explainRefusal(full, connection, 'prodd'), full);
  const unreachable = new PhotonError('store_unreachable', 'no response');
  assert.equal(await explainRefusal(unreachable, connection, 'prodd'), unreachable);
});
