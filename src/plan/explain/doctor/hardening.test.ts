import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ClusterMeta } from '#model/core/generated.ts';
import { checkHardening } from './hardening.ts';

function resultsOf(hardened: boolean, parts: { hasProxy?: boolean; hasUsernsRemap?: boolean }): string[] {
  const dockerd = { value: { version: '28.0', runc: '1.3.3', liveRestore: true, missingLimits: [], ...parts } };
  const meta = { value: { hardened } as ClusterMeta };
  return checkHardening(dockerd, meta).map(({ check, result }) => `${result} ${check}`);
}

test('in a hardened cluster, a part that the machine lacks is a warning', () => {
  assert.deepEqual(resultsOf(true, {}), ['pass strict_sandbox', 'warn socket_proxy', 'warn userns_remap']);
});

test('in any other cluster, only the parts that the machine has are listed', () => {
  assert.deepEqual(resultsOf(false, { hasUsernsRemap: true }), ['pass userns_remap']);
});
