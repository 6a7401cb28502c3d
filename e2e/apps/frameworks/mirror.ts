// Serves the packages of prepare.sh to npm and pip.
// Guarantees: it fetches nothing. A package that it lacks gets the status 404.
import { once } from 'node:events';
import { createReadStream, globSync, readdirSync, readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import type { Scratch } from '#testing/scratch.ts';

/** Returns the files of npm's cache, by the path of their URL at the registry. */
function npmFilesIn(cache: string): Map<string, string> {
  const files = new Map<string, string>();
  for (const index of globSync(`${cache}/index-v5/*/*/*`)) {
    const lastEntry = readFileSync(index, 'utf8').split('\t').at(-1) ?? '';
    const { integrity, metadata } = JSON.parse(lastEntry) as { integrity: string; metadata?: { url?: string } };
    if (metadata?.url === undefined) continue;

    const [algorithm = '', digest = ''] = integrity.split('-');
    const hex = Buffer.from(digest, 'base64').toString('hex');
    const content = join(cache, 'content-v2', algorithm, hex.slice(0, 2), hex.slice(2, 4), hex.slice(4));
    files.set(decodeURIComponent(new URL(metadata.url).pathname), content);
  }
  return files;
}

/** Serves at `address` until the scratch directory closes. Returns the environment variables that make tools use it. */
export async function startMirror(scratch: Scratch, prepared: string, address: string): Promise<string[]> {
  const files = npmFilesIn(join(prepared, 'npm/_cacache'));
  const wheels = readdirSync(join(prepared, 'wheels'));
  for (const name of wheels) files.set(`/wheels/${name}`, join(prepared, 'wheels', name));
  const wheelPage = wheels.map((name) => `<a href="${name}">${name}</a>`).join('\n');

  const server = createServer((request, response) => {
    const path = decodeURIComponent(request.url ?? '');
    const file = files.get(path);
    if (file !== undefined) createReadStream(file).pipe(response);
    else if (path === '/wheels/') response.writeHead(200, { 'content-type': 'text/html' }).end(wheelPage);
    else response.writeHead(404).end();
  });
  await once(server.listen(0, address), 'listening');
  scratch.onClose(() => void server.close().closeAllConnections());

  const origin = `http://${address}:${(server.address() as AddressInfo).port}`;
  return [
    `NPM_CONFIG_REGISTRY=${origin}/`,
    'NPM_CONFIG_AUDIT=false',
    'NPM_CONFIG_UPDATE_NOTIFIER=false',
    'PIP_NO_INDEX=1',
    `PIP_FIND_LINKS=${origin}/wheels/`,
    `PIP_TRUSTED_HOST=${address}`,
  ];
}
