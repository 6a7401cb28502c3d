import assert from 'node:assert/strict';
import { test } from 'node:test';
import { accessBeyond, hostAccessOf } from './host-access.ts';

const accessOf = (source: string, isReadOnly: boolean): string[] =>
  hostAccessOf({ image: 'app:1', volumes: [{ source, target: '/data', read_only: isReadOnly, relabel: 'shared' }] });

test('a grant to write a path covers its labels; a grant to read it does not, and no file is harmless', () => {
  assert.deepEqual(accessOf('/srv/a', false), ['write:/srv/a']);
  assert.deepEqual(accessBeyond(['write:/srv/a'], accessOf('/srv/a', true)), []);
  assert.deepEqual(accessBeyond(['read:/srv/a'], accessOf('/srv/a', true)), ['relabel:/srv/a']);
  assert.deepEqual(accessOf('/etc/localtime', true), ['read:/etc/localtime', 'relabel:/etc/localtime']);
});
