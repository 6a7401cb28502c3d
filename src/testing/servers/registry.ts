// Registries on loopback: Debian's, and one with a single image for tests that need a real pull.
// Guarantees: end with their scratch directory. `serveImage` serves the image exactly as the source engine has it.
import { createHash } from 'node:crypto';
import { createReadStream, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { run } from '#testing/cluster.ts';
import type { DockerEngineHandle } from '#testing/dockerd.ts';
import { freePort, type Scratch, startProgram, waitFor } from '#testing/scratch.ts';

const manifestType = 'application/vnd.docker.distribution.manifest.v2+json';

/** Starts Debian's registry. Returns its `HOST:PORT`. All registries of a scratch directory have the same images. */
export async function startRegistry(
  scratch: Scratch,
  name: string,
  auth?: object,
  port?: number,
  host = '127.0.0.1',
): Promise<string> {
  const address = `${host}:${port ?? (await freePort(host))}`;
  const settings = {
    version: '0.1',
    storage: { filesystem: { rootdirectory: join(scratch.dir, 'images') } },
    http: { addr: address },
    ...(auth && { auth }),
  };
  const file = join(scratch.dir, `${name}.yml`);
  writeFileSync(file, JSON.stringify(settings));
  const logFile = join(scratch.dir, `${name}.log`);
  startProgram(scratch, {
    name,
    command: 'docker-registry',
    args: ['serve', file],
    logFile,
    env: { OTEL_TRACES_EXPORTER: 'none' },
  });
  await waitFor(
    `the registry ${name}`,
    async () => (await fetch(`http://${address}/v2/`)).status === (auth ? 401 : 200),
  );
  return address;
}

interface Blob {
  mediaType: string;
  /** Bytes. */
  size: number;
  digest: string;
  file: string;
}

/** Returns the name by which an engine on this machine pulls the image. */
export async function serveImage(scratch: Scratch, engine: DockerEngineHandle, image: string): Promise<string> {
  const dir = join(scratch.dir, 'registry');
  mkdirSync(dir);
  const archive = join(dir, 'image.tar');
  await command('docker', '-H', `unix://${engine.socketPath}`, 'save', '-o', archive, image);
  await command('tar', '-C', dir, '-xf', archive);
  const [saved] = JSON.parse(readFileSync(join(dir, 'manifest.json'), 'utf8')) as {
    Config: string;
    Layers: string[];
  }[];
  if (!saved) throw new Error(`docker save ${image}: the archive names no image`);
  const config = blobOf(join(dir, saved.Config), 'application/vnd.docker.container.image.v1+json');
  const layers = saved.Layers.map((layer) =>
    blobOf(join(dir, layer), 'application/vnd.docker.image.rootfs.diff.tar.gzip'),
  );
  const described = ({ mediaType, size, digest }: Blob) => ({ mediaType, size, digest });
  const manifest = JSON.stringify({
    schemaVersion: 2,
    mediaType: manifestType,
    config: described(config),
    layers: layers.map(described),
  });
  const blobs = new Map([config, ...layers].map((blob) => [blob.digest, blob]));
  const server = createServer((request, answer) => {
    const [, what, reference = ''] = /^\/v2\/.+\/(manifests|blobs)\/([^/]+)$/.exec(request.url ?? '') ?? [];
    const blob = what === 'blobs' ? blobs.get(reference) : undefined;
    if (request.url === '/v2/') answer.end('{}');
    else if (what === 'manifests') sendManifest(answer, manifest);
    else if (blob) sendBlob(answer, blob);
    else answer.writeHead(404).end();
  });
  await new Promise<void>((resolve, reject) => server.once('error', reject).listen(0, '127.0.0.1', resolve));
  scratch.onClose(async () => {
    server.closeAllConnections();
    await new Promise((resolve) => server.close(resolve));
  });
  return `127.0.0.1:${(server.address() as AddressInfo).port}/${image}`;
}

function sendManifest(answer: ServerResponse, manifest: string): void {
  answer.writeHead(200, {
    'content-type': manifestType,
    'content-length': Buffer.byteLength(manifest),
    'docker-content-digest': `sha256:${createHash('sha256').update(manifest).digest('hex')}`,
  });
  // For a HEAD request Node.js omits the body itself.
  answer.end(manifest);
}

function sendBlob(answer: ServerResponse, { file, size }: Blob): void {
  answer.writeHead(200, { 'content-type': 'application/octet-stream', 'content-length': size });
  const bytes = createReadStream(file);
  // An engine with a full disk closes the connection.
  answer.once('close', () => bytes.destroy());
  bytes.once('error', () => answer.destroy());
  bytes.pipe(answer);
}

function blobOf(file: string, mediaType: string): Blob {
  const digest = `sha256:${createHash('sha256').update(readFileSync(file)).digest('hex')}`;
  return { mediaType, digest, size: statSync(file).size, file };
}

async function command(name: string, ...args: string[]): Promise<void> {
  const out = await run(name, args);
  if (out.code !== 0) throw new Error(`${name} ${args.join(' ')}: exit ${out.code}: ${out.stderr}`);
}
