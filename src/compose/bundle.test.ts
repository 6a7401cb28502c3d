import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkBundle, type ComposeBundle, composeInputOf, packBundle } from './bundle.ts';
import { convertCompose } from './convert.ts';

const disk: Readonly<Record<string, string>> = {
  '/app/compose.yaml': `
include: [../shared/db.yaml]
services:
  web:
    extends: { file: base/base.yaml, service: base }
    environment: [TOWN]
    env_file: ~/web.env
    volumes: ["./run.sh:/run.sh:ro", "/srv/private.key:/key:ro"]
`,
  '/app/.env': 'TAG=1\nOWNER=${USER}',
  '/app/base/base.yaml': 'services: { base: { image: "web:${TAG}", expose: [80] } }',
  '/app/run.sh': '#!/bin/sh',
  '/app/notes.txt': 'unrelated',
  '/shared/db.yaml': 'services: { db: { image: "db:1" } }',
  '/home/anna/web.env': 'BY=${OWNER}',
  '/srv/private.key': 'secret of the machine',
};

function pack(): ReturnType<typeof packBundle> {
  const variables = new Map(
    Object.entries({ TAG: '2', TOWN: 'Bonn', USER: 'anna', AWS_SECRET_ACCESS_KEY: 'secret of the operator' }),
  );
  const read = (path: string) => {
    const text = disk[path];
    return text === undefined
      ? undefined
      : { kind: 'file' as const, text, mode: path.endsWith('.sh') ? '0755' : '0644' };
  };
  const request = { names: ['compose.yaml'], directory: '/app', env_files: [], profiles: [] };
  return packBundle(request, { home: '/home/anna', variables, read }, 'shop');
}

test('a bundle has the files and variables that the conversion uses, and nothing else', () => {
  const { bundle, images } = pack();
  assert.deepEqual(bundle.variables, { TAG: '2', TOWN: 'Bonn', USER: 'anna' });
  assert.deepEqual(
    Object.keys(bundle.files).sort(),
    Object.keys(disk)
      .filter((path) => path !== '/app/notes.txt')
      .sort(),
  );
  assert.doesNotMatch(JSON.stringify(bundle), /secret of/);
  assert.deepEqual(images.toSorted(), ['db:1', 'web:2']);
});

test('a bundle that went through JSON is converted without a disk', () => {
  const bundle = JSON.parse(JSON.stringify(pack().bundle)) as ComposeBundle;
  checkBundle(bundle);
  const { findings, services } = convertCompose({ ...composeInputOf(bundle), stack: 'shop' });
  assert.deepEqual(findings, []);
  assert.deepEqual(services.find(({ name }) => name === 'shop-web')?.run, {
    image: 'web:2',
    restart_policy: 'on-failure',
    env: { BY: 'anna', TOWN: 'Bonn' },
    files: [{ path: '/run.sh', content: '#!/bin/sh', mode: '0755' }],
    volumes: [{ source: '/srv/private.key', target: '/key', read_only: true, must_exist: true }],
  });
});

test('a value that is no bundle is refused with the invalid field', () => {
  const { bundle } = pack();
  assert.throws(() => checkBundle(null), { code: 'invalid_argument' });
  for (const [field, value] of Object.entries({
    names: [],
    directory: 'app',
    profiles: 'debug',
    variables: { A: 1 },
    files: { '/a': { kind: 'file', text: 'x'.repeat(262_145) } },
    image_volumes: { db: [80] },
  }))
    assert.throws(() => checkBundle({ ...bundle, [field]: value }), { message: `$.${field} of the bundle is invalid` });
  const { home: _home, ...homeless } = bundle;
  assert.throws(() => convertCompose(composeInputOf(homeless)), /the bundle has no home/);
});
