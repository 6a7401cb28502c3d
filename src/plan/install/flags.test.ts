import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type CreationFlags, hasCreationFlags, refuseInstallFlags } from './flags.ts';

const meta = { cluster_id: 'prod', environment: 'prod', created_at: '2026-01-01T00:00:00Z' } as const;
const check = (flags: Partial<CreationFlags>, ingressId?: string): void =>
  refuseInstallFlags(
    { ingress: true, ...flags },
    { ...meta, operator_networks: ['10.1.0.0/16', '10.2.0.0/16'] },
    ingressId,
  );

test('each flag that differs from the installed cluster is refused with the way to change it', () => {
  for (const [flags, next] of [
    [{ environment: 'dev' }, /environment in node-agent\.toml.*edit cluster/],
    [{ serviceRange: '10.99.0.0/16' }, /service_range with: photoncloud-ctl edit cluster/],
    [{ allowFrom: ['10.1.0.0/16'] }, /operator_networks with: photoncloud-ctl edit cluster/],
    [{ ingress: false }, /edit node one/],
  ] as const) {
    assert.ok(hasCreationFlags({ ingress: true, ...flags }));
    assert.throws(() => check(flags, 'one'), { code: 'invalid_argument', next });
  }
});

test('the flags of the first run, and no flags, are accepted', () => {
  check({
    environment: 'prod',
    serviceRange: '10.211.0.0/16',
    allowFrom: ['10.2.0.0/16', '10.1.0.0/16'],
    ingress: false,
  });
  check({}, 'one');
});
