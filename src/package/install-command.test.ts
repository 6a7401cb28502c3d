import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { version } from '#platform/version.ts';

for (const page of ['README.md', 'docs/getting-started/install.md', 'docs/getting-started/tutorial.md']) {
  test(`the install command of ${page} names the package of this version`, () => {
    const text = readFileSync(join(import.meta.dirname, '../..', page), 'utf8');
    assert.deepEqual(new Set(text.match(/photoncloud_\S+\.deb/g)), new Set([`photoncloud_${version}_amd64.deb`]));
  });
}
