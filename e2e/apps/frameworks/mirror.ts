// Serves downloaded packages to the package managers of Node.js and Python.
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

/** Returns the page of a package in the index for Python. */
function pageOf(name: string, wheels: readonly string[]): string {
  const prefix = `${name.toLowerCase().replaceAll(/[-.]/g, '_')}-`;
  const links = wheels.filter((file) => file.startsWith(prefix)).map((file) => `<a href="/wheels/${file}">${file}</a>`);
  return `<!doctype html>${links.join('\n')}`;
}

export interface Mirror {
  npmRegistry: string;
  /** The URL of the index for Python. A project of Poetry or Pipenv must name it. */
  pythonIndex: string;
  /** The environment variables that make the other tools use the mirror. */
  env: string[];
}

/** Directories with packages. */
interface Contents {
  npmCache: string;
  wheelDir?: string;
}

/** Serves at `address` until the scratch directory closes. */
export async function startMirror(
  scratch: Scratch,
  { npmCache, wheelDir }: Contents,
  address: string,
): Promise<Mirror> {
  const files = npmFilesIn(join(npmCache, '_cacache'));
  const wheels = wheelDir === undefined ? [] : readdirSync(wheelDir);
  for (const name of wheels) files.set(`/wheels/${name}`, `${wheelDir}/${name}`);

  const server = createServer((request, response) => {
    const path = decodeURIComponent(request.url ?? '');
    const file = files.get(path);
    const [, pythonPackage] = /^\/simple\/([\w.-]+)\/$/.exec(path) ?? [];
    if (pythonPackage) response.writeHead(200, { 'content-type': 'text/html' }).end(pageOf(pythonPackage, wheels));
    else if (file === undefined) response.writeHead(404).end();
    else if (/\.(tgz|whl)$/.test(path)) createReadStream(file).pipe(response);
    else response.writeHead(200, { 'content-type': 'application/json' }).end(withOrigin(readFileSync(file, 'utf8')));
  });
  await once(server.listen(0, address), 'listening');
  scratch.onClose(() => void server.close().closeAllConnections());

  const origin = `http://${address}:${(server.address() as AddressInfo).port}`;
  // Unlike npm, the other package managers follow the addresses in the description of a package.
  const withOrigin = (json: string): string => json.replaceAll(/(?<="tarball": ?")https?:\/\/[^/"]+/g, origin);
  const pythonIndex = `${origin}/simple/`;
  const env = [
    `NPM_CONFIG_REGISTRY=${origin}/`,
    'NPM_CONFIG_AUDIT=false',
    'NPM_CONFIG_UPDATE_NOTIFIER=false',
    `PNPM_CONFIG_REGISTRY=${origin}/`,
    `YARN_NPM_REGISTRY_SERVER=${origin}`,
    `YARN_UNSAFE_HTTP_WHITELIST=${address}`,
    `PIP_INDEX_URL=${pythonIndex}`,
    `PIP_TRUSTED_HOST=${address}`,
    `UV_DEFAULT_INDEX=${pythonIndex}`,
  ];
  return { npmRegistry: origin, pythonIndex, env };
}
