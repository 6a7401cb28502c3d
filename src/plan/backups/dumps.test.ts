import assert from 'node:assert/strict';
import { test } from 'node:test';
import { archiveScript, replacementOf, scriptFor, type Work } from './dumps.ts';
import { archiveScripts } from './scripts/archive.ts';

/** Returns the variables that a script requires and lacks: `${NAME?}` must be set, and `${NAME:?}` also not empty. */
function missingInputsOf(work: Work | undefined): string[] {
  assert.ok(work && 'script' in work);
  const required = [...work.script.matchAll(/"\$\{(\w+)(:?)\?\}"/g)];
  assert.notDeepEqual(required, []);
  return required.flatMap(([, name = '', colon]) => {
    const assignment = new RegExp(colon ? `^${name}=(?!''$)` : `^${name}=`, 'm');
    return assignment.test(work.script) ? [] : name;
  });
}

test('each script of an archive gets the variables that it requires', () => {
  const input = { at: 'now', database: 'app_shop', kept: 'before', order: 'o1', segment: '1', volume: '/data' };
  for (const [name, script] of Object.entries(archiveScripts))
    assert.deepEqual(missingInputsOf(archiveScript(script, {}, input)), [], name);
});

for (const kind of ['postgres', 'mysql', 'redis'] as const)
  test(`each script that dumps, loads or replaces ${kind} gets the variables that it requires`, () => {
    const database = { kept_as: 'before', name: 'app_shop', original: 'app_shop' };
    const { extract, replace } = replacementOf(kind, {}, database, { entry: '1' }) ?? assert.fail();
    const others = (['dump', 'load'] as const).map((step) => ({ script: scriptFor(kind, step, '/dump') }));
    for (const work of [replace, ...(extract ? [extract] : []), ...others]) assert.deepEqual(missingInputsOf(work), []);
  });
