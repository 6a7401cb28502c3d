import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { PhotonError } from '#model/core/errors.ts';
import { parsePorts } from './ports.ts';

test('pairs of ports are LOCAL, LOCAL:REMOTE or :REMOTE', () => {
  assert.deepEqual(parsePorts('5432'), { local: 5432 });
  assert.deepEqual(parsePorts('8080:80'), { local: 8080, remote: 80 });
  assert.deepEqual(parsePorts('0:80'), { local: 0, remote: 80 });
  assert.deepEqual(parsePorts(':80'), { local: 0, remote: 80 });
  for (const text of ['', ':', '80:', '65536', '1:65536', '1:0', '1:2:3', '-1', 'http', ' 80'])
    assert.throws(
      () => parsePorts(text),
      (error: PhotonError) => error.exitCode === 2,
      text,
    );
});
