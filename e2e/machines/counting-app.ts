// An app whose files and databases show whether they are from one instant.
import assert from 'node:assert/strict';
import { waitFor } from '#testing/scratch.ts';

/**
 * Adds a row to each database and then notes its number in a file, without a break. So at any instant, a database is at
 * most one row ahead. Each start first notes these numbers.
 */
const script = `
  each() { for url in "$URL" $OTHER_URLS; do psql "$url" -Atqc "$1" || return; done; }
  until each 'CREATE TABLE IF NOT EXISTS rows (id int)'; do sleep 1; done
  last=$(cat /files/last)
  echo $last $(each 'SELECT max(id) FROM rows') >/tmp/found
  while :; do
    next=$((last + 1))
    each "INSERT INTO rows VALUES ($next)" && echo $next >/files/next && mv /files/next /files/last && last=$next
  done`;

/**
 * Returns the app as a service of a compose file, with the volume `files` and a database on the server `main`. `image`
 * must have psql. `otherUrls`: further databases.
 */
export function countingApp(image: string, otherUrls: readonly string[] = []) {
  return {
    image,
    init: true,
    entrypoint: ['sh', '-c', script.replaceAll('$', () => '$$')],
    environment: { OTHER_URLS: otherUrls.join(' ') },
    volumes: ['files:/files'],
    'x-photoncloud': { databases: [{ server: 'main', env: 'URL' }], backup: { dump: [] } },
  };
}

/** Asserts that the app has found its file and this many databases from one instant, and returns the file's number. */
export async function assertMatchingStart(
  inApp: (script: string) => Promise<string>,
  databases: number,
): Promise<number> {
  const found = await waitFor('the start of the app', () => inApp('grep . /tmp/found'));
  const [inFile = 0, ...inDatabases] = found.trim().split(' ').map(Number);
  assert.equal(inDatabases.length, databases, found);
  for (const inDatabase of inDatabases) assert.ok([0, 1].includes(inDatabase - inFile), found);
  return inFile;
}
