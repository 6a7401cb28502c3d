import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runWithin } from '#platform/time/time-limit.ts';
import { parseServerImage, runsDatabase } from './database-detection.ts';

const startsServer = (script: string): boolean => runsDatabase({ image: 'mariadb:11', command: ['sh', '-c', script] });

test('a server is found after a line break or a separator, with or without its path', () => {
  for (const script of ['true\n\n  mariadbd', 'true; /usr/sbin/mariadbd --x', 'a&&b/bin/mysqld', 'exec mariadbd'])
    assert.equal(startsServer(script), true, script);
  for (const script of ['mariadb -e 1', 'echo mariadbd']) assert.equal(startsServer(script), false, script);
  assert.deepEqual(parseServerImage('a.example:5000/pgvector:0.8.0-pg17'), { name: 'pgvector', version: [17] });
});

test('a command that repeats a character or a word takes linear time', () => {
  for (const part of ['\n', ';', '&', '; ', ' \n', 'exec ', 'sh -', ';bin/']) {
    const check = (): boolean => startsServer(part.repeat(393_000));
    assert.equal(
      runWithin(10_000, check, () => assert.fail(JSON.stringify(part))),
      false,
    );
  }
});
