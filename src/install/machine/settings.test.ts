import assert from 'node:assert/strict';
import { test } from 'node:test';
import { changeSettings } from './settings.ts';

test('a change of the settings ignores /dev/null and a missing file', async () => {
  for (const file of ['/dev/null', '/nonexistent/config.toml'])
    await assert.doesNotReject(changeSettings(file, 'demo', { cluster: { endpoints: [] } }));
});
