import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseImage } from './engines.ts';

test('the images of pgvector and PostGIS are PostgreSQL, with the version of their server', () => {
  const images = [
    'postgres:17-alpine',
    'pgvector/pgvector:pg17',
    'pgvector/pgvector:0.8.0-pg17-trixie',
    'postgis/postgis:17-3.5',
  ];
  for (const image of images) assert.deepEqual(parseImage(image), parseImage('postgres:17'), image);
  for (const image of ['postgres:latest', 'pgvector/pgvector:latest', 'nginx:1'])
    assert.equal(parseImage(image), undefined, image);
});
