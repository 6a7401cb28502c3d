// The planner's decisions as text: records, steps, and the resulting plans. `UPDATE=1` writes the files again; review
// their diff.
import assert from 'node:assert/strict';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { runScript } from '#plan/loops/cluster/testing/script.ts';

const folder = new URL('testing/scripts/', import.meta.url);

for (const name of readdirSync(folder).sort()) {
  test(`script ${name}`, () => {
    const file = new URL(name, folder);
    const text = readFileSync(file, 'utf8');
    const now = runScript(text);
    if (process.env['UPDATE'] === '1') writeFileSync(file, now);
    else assert.equal(now, text);
  });
}
