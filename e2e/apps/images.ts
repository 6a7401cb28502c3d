// Images of real apps, under their names on Docker Hub. images/build.sh builds the files of each once.
// Guarantees: each has the real program, with the settings of the official image. A missing part is an error.
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { openAsBlob, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';

/** The instructions of a Dockerfile, as the configuration of an image has them. */
interface Settings {
  Env: string[];
  ExposedPorts: Record<string, object>;
  Volumes?: Record<string, object>;
  User?: string;
  WorkingDir?: string;
  StopSignal?: string;
  Entrypoint?: string[];
  Cmd?: string[];
}

interface Image {
  /** A folder of images/, and the arguments of its recipe.sh. */
  recipe: string[];
  settings: Settings;
}

const path = 'PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';

const postgres: Settings = {
  Env: [`${path}:/usr/lib/postgresql/17/bin`, 'PG_MAJOR=17', 'PGDATA=/var/lib/postgresql/data'],
  ExposedPorts: { '5432/tcp': {} },
  Volumes: { '/var/lib/postgresql/data': {} },
  StopSignal: 'SIGINT',
  Entrypoint: ['docker-entrypoint.sh'],
  Cmd: ['postgres'],
};

const mariadb: Settings = {
  Env: [path, 'LANG=C.UTF-8'],
  ExposedPorts: { '3306/tcp': {} },
  Volumes: { '/var/lib/mysql': {} },
  Entrypoint: ['docker-entrypoint.sh'],
  Cmd: ['mariadbd'],
};

const miniflux: Settings = {
  Env: [path, 'LISTEN_ADDR=0.0.0.0:8080'],
  ExposedPorts: { '8080/tcp': {} },
  User: '65534',
  Cmd: ['/usr/bin/miniflux'],
};

const wordpress: Settings = {
  Env: [path],
  ExposedPorts: { '80/tcp': {} },
  Volumes: { '/var/www/html': {} },
  WorkingDir: '/var/www/html',
  StopSignal: 'SIGWINCH',
  Entrypoint: ['docker-entrypoint.sh'],
  Cmd: ['apache2-foreground'],
};

const gitea: Settings = {
  Env: [path, 'USER=git', 'GITEA_CUSTOM=/data/gitea'],
  ExposedPorts: { '22/tcp': {}, '3000/tcp': {} },
  Volumes: { '/data': {} },
  Entrypoint: ['/usr/bin/entrypoint'],
  Cmd: ['/usr/bin/s6-svscan', '/etc/s6'],
};

const nodeRed: Settings = {
  Env: [path, 'NODE_PATH=/usr/src/node-red/node_modules:/data/node_modules', 'FLOWS=flows.json'],
  ExposedPorts: { '1880/tcp': {} },
  User: 'node-red',
  WorkingDir: '/usr/src/node-red',
  Entrypoint: ['./entrypoint.sh'],
};

const node: Settings = { Env: [path], ExposedPorts: {}, Cmd: ['node'] };
const python: Settings = { Env: [path, 'LANG=C.UTF-8'], ExposedPorts: {}, Cmd: ['python3'] };

const caddy: Settings = {
  Env: [path, 'XDG_CONFIG_HOME=/config', 'XDG_DATA_HOME=/data'],
  ExposedPorts: { '80/tcp': {}, '443/tcp': {}, '443/udp': {}, '2019/tcp': {} },
  WorkingDir: '/srv',
  Cmd: ['caddy', 'run', '--config', '/etc/caddy/Caddyfile', '--adapter', 'caddyfile'],
};

const images: Record<string, Image> = {
  'postgres:17': { recipe: ['postgres'], settings: postgres },
  'mariadb:11': { recipe: ['mariadb'], settings: mariadb },
  'miniflux/miniflux:2.2.6': { recipe: ['miniflux', 'trixie'], settings: miniflux },
  'miniflux/miniflux:latest': { recipe: ['miniflux', 'forky'], settings: miniflux },
  'wordpress:6.1': { recipe: ['wordpress', 'bookworm', 'twentytwentythree'], settings: wordpress },
  'wordpress:6': { recipe: ['wordpress', 'trixie', 'twentytwentyfive'], settings: wordpress },
  'gitea/gitea:1.25.4': { recipe: ['gitea', '1.25.4'], settings: gitea },
  'gitea/gitea:1.25.5': { recipe: ['gitea', '1.25.5'], settings: gitea },
  'nodered/node-red:4.1.18': { recipe: ['node-red', '4.1.18'], settings: nodeRed },
  'nodered/node-red:5.0.7': { recipe: ['node-red', '5.0.7'], settings: nodeRed },
  // The large images lack the compilers of the official ones.
  'node:26': { recipe: ['node', '11.21.3'], settings: node },
  'node:26-slim': { recipe: ['node', '11.21.3'], settings: node },
  'python:3.14': { recipe: ['python', '3.14'], settings: python },
  'python:3.14-slim': { recipe: ['python', '3.14'], settings: python },
  'caddy:2-alpine': { recipe: ['caddy'], settings: caddy },
};

const manifestType = 'application/vnd.oci.image.manifest.v1+json';

function findImage(name: string): Image {
  const image = images[name];
  if (!image) throw new Error(`could not find the image ${name}: add it to e2e/apps/images.ts`);
  return image;
}

/** Returns the directory with the files of an image. Builds it if it is missing. */
async function findFiles(name: string): Promise<string> {
  const script = join(import.meta.dirname, 'images/build.sh');
  const env = { ...process.env, NODE: process.execPath };
  const building = promisify(execFile)(script, findImage(name).recipe, { env });
  building.child.stdin?.end();
  building.child.stderr?.pipe(process.stderr);
  return (await building).stdout.trim();
}

/** Builds the missing images. `pushImages` does that too, but this needs no registry yet. */
export async function buildImages(names: readonly string[]): Promise<void> {
  for (const name of names) await findFiles(name);
}

/**
 * Pushes images to the registry at `HOST:PORT`, with these further environment variables. Returns the digests of their
 * manifests, by name.
 */
export async function pushImages(
  registry: string,
  names: readonly string[],
  env: readonly string[] = [],
): Promise<Map<string, string>> {
  const digests = new Map<string, string>();
  for (const name of names) digests.set(name, await pushImage(registry, name, env));
  return digests;
}

async function pushImage(registry: string, name: string, env: readonly string[]): Promise<string> {
  const [repository = '', tag] = name.split(':');
  const url = `http://${registry}/v2/${repository.includes('/') ? repository : `library/${repository}`}`;

  // The layer is not compressed, which saves seconds in each build and each pull.
  const dir = await findFiles(name);
  const layerDigest = `sha256:${readFileSync(join(dir, 'digest'), 'utf8').trim()}`;
  const layer = await pushBlob(url, await openAsBlob(join(dir, 'layer.tar')), layerDigest);

  const { settings } = findImage(name);
  const configText = JSON.stringify({
    os: 'linux',
    architecture: process.arch === 'arm64' ? 'arm64' : 'amd64',
    config: { ...settings, Env: [...settings.Env, ...env] },
    rootfs: { type: 'layers', diff_ids: [layerDigest] },
  });
  const config = await pushBlob(url, new Blob([configText]), digestOf(configText));

  const manifest = JSON.stringify({
    schemaVersion: 2,
    mediaType: manifestType,
    config: { mediaType: 'application/vnd.oci.image.config.v1+json', ...config },
    layers: [{ mediaType: 'application/vnd.oci.image.layer.v1.tar', ...layer }],
  });
  await send(`${url}/manifests/${tag}`, { method: 'PUT', headers: { 'content-type': manifestType }, body: manifest });
  return digestOf(manifest);
}

async function pushBlob(url: string, blob: Blob, digest: string): Promise<{ digest: string; size: number }> {
  const upload = await send(`${url}/blobs/uploads/`, { method: 'POST' });
  await send(`${upload.headers.get('location')}&digest=${digest}`, { method: 'PUT', body: blob });
  return { digest, size: blob.size };
}

async function send(url: string, request: RequestInit): Promise<Response> {
  const response = await fetch(url, request);
  if (!response.ok) throw new Error(`could not push an image to ${url}: ${response.status} ${await response.text()}`);
  return response;
}

const digestOf = (text: string): string => `sha256:${createHash('sha256').update(text).digest('hex')}`;
