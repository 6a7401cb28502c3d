import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type ComposeInput, type Conversion, convertCompose } from './convert.ts';
import { describeFinding } from './file/findings.ts';

function convert(text: string, options: Partial<ComposeInput> = {}): Conversion & { lines: string } {
  const converted = convertCompose({
    names: ['compose.yaml'],
    from: '/app',
    envFiles: [],
    variables: new Map([['PASSWORD', 'swordfish']]),
    profiles: [],
    files: {
      resolve: (from, path) => new URL(path, `file://${from}/`).pathname.replace(/(.)\/$/, '$1'),
      read: (path) => (path === '/app/compose.yaml' ? { kind: 'file', text } : undefined),
    },
    stack: 'shop',
    ...options,
  });
  return { ...converted, lines: converted.findings.map(describeFinding).join('\n') };
}

test('post_start becomes commands of the record; a note says where they run, and that a password in them is readable', () => {
  const { lines, services } = convert(`services:
  web:
    image: web
    post_start:
      - { command: chown -R 1 "/my data", user: root, working_dir: /srv, privileged: true, environment: [A=$PASSWORD, NONE] }
      - command: [b]`);
  assert.deepEqual(services[0]?.run?.post_start, [
    { command: ['chown', '-R', '1', '/my data'], user: 'root', working_dir: '/srv', env: { A: 'swordfish' }, privileged: true },
    { command: ['b'] },
  ]);
  assert.match(lines, /post_start: each command runs in a container beside the app/);
  assert.match(lines, /post_start: every reader of the store sees the value of PASSWORD/);
});
