// Needs root, to try programs as another user. e2e/scenarios/security/network/sidecar-user.real.test.ts tests the
// sidecar itself.
import assert from 'node:assert/strict';
import { chmodSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { ownDirectory } from '#testing/owned.ts';
import { TestLog } from '#store/testing/helpers.ts';
import type { AgentConfig } from '#agent/config/config.ts';
import { configOf } from '#agent/testing/testbed.ts';
import { findSidecarUser } from './user.ts';

test('the sidecar runs as the agent if its user can not run the program or read the files of the store', async (t) => {
  const directory = await ownDirectory('run', 'sidecar');
  t.after(() => rmSync(directory, { recursive: true }));
  const closed = join(directory, 'closed');
  const dataDir = join(directory, 'closed/data');
  mkdirSync(dataDir, { recursive: true });
  chmodSync(closed, 0o700);
  const key = join(directory, 'key');
  writeFileSync(key, '', { mode: 0o600 });
  const usual = configOf('node-1', { data_dir: directory });
  const { cluster, mesh } = usual;
  const found = async (
    change: Partial<AgentConfig>,
  ): Promise<[uid: number | undefined, warning: string | undefined]> => {
    const log = new TestLog();
    const user = await findSidecarUser(
      { ...usual, mesh: { ...mesh, command: ['/bin/true'], packet_filter: false }, ...change },
      [],
      log,
    );
    return [user?.uid, log.lines[0]?.message.slice(0, 24)];
  };
  const asRoot = [undefined, 'the sidecar runs as root'];
  assert.deepEqual(await found({}), [65_901, undefined]);
  assert.deepEqual(await found({ data_dir: dataDir }), asRoot);
  assert.deepEqual(await found({ cluster: { ...cluster, key_file: key } }), asRoot);
  assert.deepEqual(await found({ mesh: { ...mesh, command: [join(closed, 'program')] } }), asRoot);
  assert.deepEqual(await found({ mesh: { ...mesh, user: 'root' } }), [undefined, undefined]);
});
