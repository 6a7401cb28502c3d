import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { runHere } from '#cli/testing/run.ts';
import { allKinds } from '#ops/store/kinds.ts';
import { parseManifests } from '#ops/write/manifest.ts';
import { explain } from './explain.ts';
import { topics } from './topics.ts';

const directory = mkdtempSync(join(tmpdir(), 'photoncloud-explain-'));
after(() => rmSync(directory, { recursive: true }));

async function run(...args: string[]): Promise<{ code: number; out: string; err: string }> {
  const { ended, printed } = runHere(args, { env: {} });
  return { code: await ended, ...printed };
}

test('each compose file of a topic converts without a refused or ignored key, and each manifest is valid', async () => {
  const file = join(directory, 'compose.yaml');
  for (const [name, { compose, manifest }] of Object.entries(topics)) {
    if (manifest !== undefined)
      assert.equal(parseManifests([{ file: name, text: manifest }], { clusterId: 'demo' }).length, 1);
    if (compose === undefined) continue;
    writeFileSync(file, compose);
    const { code, err } = await run('compose', 'convert', '--stack', 'shop', '-f', file);
    assert.equal(code, 0, `${name}: ${err}`);
    assert.doesNotMatch(err, /refused|ignored/, name);
  }
});

test('each field that a topic names exists, and no topic hides a kind or another topic', () => {
  for (const { fields = [] } of Object.values(topics))
    for (const field of fields) assert.ok(explain(field).startsWith(`${field} (`), field);
  for (const kind of allKinds) assert.ok(explain(kind).startsWith(`${kind} (object)`), kind);
  const names = Object.entries(topics).flatMap(([name, { aliases = [] }]) => [name, ...aliases]);
  assert.equal(new Set(names).size, names.length);
});

test('without a cluster, explain lists topics and kinds, and shows a topic by each of its names', async () => {
  const { code, out } = await run('explain');
  assert.equal(code, 0);
  assert.match(out, /\n {2}cron-job +run a command on a schedule\n.*Kinds that users write:\n {2}cluster, node/s);
  for (const line of out.split('\n')) assert.ok(line.length <= 80, line);
  assert.match(explain('Cron'), /In compose\.yaml.*schedule: .*photoncloud-ctl job list.*explain service\.schedule/s);
});

test("the compose file of a temporary stack is not offered for the user's app, whose services it would replace", () => {
  for (const name of ['restore-files', 'restore-rows'])
    assert.match(explain(name), /In compose\.yaml, for `photoncloud-ctl stack deploy rescue`/);
});

test('a field has its type, default and description from the schema, also inside a list', () => {
  assert.match(explain('services.replicas'), /^service\.replicas \(integer; default: 1\)\n {4}\w/);
  assert.match(
    explain('service.run.volumes[]'),
    /^service\.run\.volumes \(list of object\)\n.*\nFields:\n.* {2}target \(string; required\)/s,
  );
});

test('an unknown name is refused with the nearest one', () => {
  for (const [name, message] of Object.entries({
    'helth-check': /did you mean health-check\?$/,
    stop_signal: /did you mean service\.run\.stop_signal\?$/,
    'service.run.imgae': /^service\.run has no field "imgae"; did you mean image\?$/,
    'service.constructor': /has no field/,
  }))
    assert.throws(() => explain(name), { code: 'invalid_argument', message });
});
