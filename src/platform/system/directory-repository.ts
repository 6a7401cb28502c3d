// Serves a restic repository in a directory by restic's REST protocol.
// Guarantees: no path leaves the repository. A file is written whole and synced, or not at all.
import { createReadStream } from 'node:fs';
import { mkdir, open, readdir, rename, rm, stat, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { Readable } from 'node:stream';
import { parseRepositoryPath } from '#plan/backups/repository.ts';
import type { RestRequest, RestResponse, RestServer } from '#platform/net/rest-relay.ts';
import { asFileError } from './files.ts';

const done: RestResponse = { status: 200, body: [] };
const notFound: RestResponse = { status: 404, body: [] };

const isMissing = (thrown: unknown): boolean => (thrown as NodeJS.ErrnoException).code === 'ENOENT';

/** Returns the server of the repository in `root`. It throws as `asFileError`. */
export function directoryServer(root: string): RestServer {
  return (request) =>
    respond(root, request).catch((thrown: unknown) =>
      isMissing(thrown) ? notFound : Promise.reject(asFileError(thrown)),
    );
}

async function respond(root: string, { body, headers, method, path }: RestRequest): Promise<RestResponse> {
  const parsed = parseRepositoryPath(path);
  if (!parsed) return notFound;
  const { folder, name } = parsed;
  if (folder !== undefined && name === undefined) return list(join(root, folder));

  const file = folder === 'data' && name !== undefined ? join(root, folder, name.slice(0, 2), name) : join(root, path);
  if (method === 'HEAD') return { ...done, headers: { 'content-length': String((await stat(file)).size) } };
  if (method === 'GET') return read(file, headers?.range);
  if (method === 'DELETE') await rm(file);
  else if (body) await write(file, body);
  return done;
}

async function list(directory: string): Promise<RestResponse> {
  // A copy of a repository may lack its empty folders.
  const entries = await readdir(directory, { recursive: true, withFileTypes: true }).catch((thrown: unknown) =>
    isMissing(thrown) ? [] : Promise.reject(thrown),
  );
  const files: { name: string; size: number }[] = [];
  for (const { name, parentPath } of entries.filter((entry) => /^[0-9a-f]{64}$/.test(entry.name)))
    files.push({ name, size: (await stat(join(parentPath, name))).size });

  const headers = { 'content-type': 'application/vnd.x.restic.rest.v2' };
  return { status: 200, headers, body: [Buffer.from(JSON.stringify(files))] };
}

async function read(file: string, range = ''): Promise<RestResponse> {
  const { size } = await stat(file);
  const [, first = 0, last = Infinity] = /^bytes=(\d+)-(\d+)?$/.exec(range) ?? [];
  const start = Number(first);
  const end = Math.min(Number(last), size - 1);
  if (start > end) return { status: 416, body: [] };

  const headers = { 'content-length': String(end - start + 1) };
  return { status: range === '' ? 200 : 206, headers, body: createReadStream(file, { start, end }) };
}

async function write(file: string, content: Readable): Promise<void> {
  const partial = `${file}-tmp`;
  await mkdir(dirname(file), { recursive: true, mode: 0o700 });
  try {
    await writeFile(partial, content, { mode: 0o600, flush: true });
    await rename(partial, file);
  } finally {
    await rm(partial, { force: true });
  }
  await using directory = await open(dirname(file));
  await directory.sync();
}
