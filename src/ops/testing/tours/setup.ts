import assert from 'node:assert/strict';
import { keyOf } from '#model/core/keys.ts';
import { putAs } from '#ops/testing/context.ts';
import type { Tour } from '#ops/testing/tour.ts';

const at = '2026-12-01T00:00:00Z';

export const tour: Tour = async (ops, context) => {
  await putAs(context, keyOf('demo', 'cluster'), { cluster_id: 'demo', environment: 'dev', created_at: at });
  const has = async (states: object) => assert.partialDeepStrictEqual(await ops.showSetup(context), states);
  assert.deepEqual(new Set(Object.values(await ops.showSetup(context))), new Set(['missing']));

  await ops.setBaseDomain(context, { domain: 'apps.example.org' });
  await putAs(context, keyOf('demo', 'service', 'web'), { name: 'web', ports: { http: 80 }, protocol: 'http' });
  await has({ domain: 'done', first_app: 'done' });

  await ops.addBackupTarget(context, { name: 'near', location: '/backups' });
  await has({ backup_target: 'local' });
  const keys = { accessKeyId: 'id', secretAccessKey: 'swordfish' };
  await ops.addBackupTarget(context, { name: 'far', location: 'https://s3.example/bucket/', ...keys });
  await has({ backup_target: 'done' });

  await ops.addAlertChannel(context, { name: 'ops', format: 'slack', url: 'https://hooks.example/swordfish' });
  await has({ alerts: 'done' });
  const failure = { since: at, problem: 'it answered 404' };
  await putAs(context, keyOf('demo', 'alert-state', 'ops'), { name: 'ops', open: [], failure });
  await has({ alerts: 'failing' });

  const lists = { api: [], ca_ids: [], master_key_ids: [], endpoints: [], node_addresses: [] };
  const controller = { controller_id: 'c1', version: '2.0.0', ...lists };
  const useKey = (recipient: string) =>
    putAs(context, keyOf('demo', 'controller', 'c1'), { ...controller, backup: { recipient } });
  await assert.rejects(ops.checkRecoveryKey(context, { recipient: 'age1first' }), { code: 'not_found' });
  await useKey('age1first');
  await assert.rejects(ops.checkRecoveryKey(context, { recipient: 'age1other' }), { code: 'invalid_argument' });
  await has({ recovery_key: 'unchecked' });
  await ops.checkRecoveryKey(context, { recipient: 'age1first' });
  await has({ recovery_key: 'done' });
  await useKey('age1second');
  await has({ recovery_key: 'unchecked' });
};
