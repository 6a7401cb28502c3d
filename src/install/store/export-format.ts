// Reads and writes exports of a store: one file of JSON lines, or a directory with a readable file for each record.
// Guarantees: an import restores every byte of every key and value. Reading fails if a file is truncated or was
// changed. Operators may edit the files in a directory.
import { createReadStream, createWriteStream } from 'node:fs';
import { mkdir, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { commandName } from '#model/core/advice.ts';
import { parseJson } from '#model/core/json.ts';
import { unlessThrown } from '#model/core/unless-thrown.ts';
import { fileError } from '#platform/system/files.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { PhotonError } from '#model/core/errors.ts';
import { formatVersion, isUnsupportedFormat, formatError } from '#model/store/format.ts';
import type { SavedUsers } from '#plan/access/user-changes.ts';
import { compareSums, type Item, type Sum, Summing } from '#store/etcd/copy.ts';

/** Metadata of an export. */
export interface ExportFacts {
  /** The format version; by default that of this program. */
  photoncloud_export?: number;
  revision: number;
  /** Absent if authentication was off. */
  access?: SavedUsers;
}
interface Head extends ExportFacts {
  photoncloud_export: number;
}
/** Bytes that are not UTF-8 are encoded as base64. */
type Line = ({ key: string; value: string } | { key_base64: string; value_base64: string }) & { created?: number };

const invalidExport = (where: string): PhotonError =>
  new PhotonError('invalid_argument', 'the export is incomplete or invalid', {
    where,
    expected: `the output of ${commandName('exportStore').text}`,
  });

function checkFormat({ photoncloud_export: format }: Partial<Head>, where: string): void {
  if (isUnsupportedFormat(format)) throw formatError('invalid_argument', 'the export', format, where);
  if (!Number.isSafeInteger(format)) throw invalidExport(where);
}

export async function isDirectory(path: string): Promise<boolean> {
  return path.endsWith('/') || (await stat(path).catch(() => undefined))?.isDirectory() === true;
}

/** Returns the users and roles in an export; undefined if it has none. Throws if they are invalid. */
export async function readAccess(path: string): Promise<SavedUsers | undefined> {
  let head: Partial<Head> | undefined;
  if (await isDirectory(path)) head = await readSummary(path);
  else
    for await (const line of linesOf(path)) {
      head = parsed(line, path);
      break;
    }
  const access: unknown = head?.access;
  if (access === undefined || isSaved(access)) return access;
  throw invalidExport(path);
}

/** Checks whether a value has the form of the users and roles in an export. */
function isSaved(value: unknown): value is SavedUsers {
  const isTable = (table: unknown, isGood: (row: unknown) => boolean): boolean =>
    typeof table === 'object' && table !== null && Object.values(table).every(isGood);
  const { users, roles } = (value ?? {}) as Partial<SavedUsers>;
  return (
    isTable(users, (own) => Array.isArray(own) && own.every((role) => typeof role === 'string')) &&
    isTable(roles, (rights) =>
      isTable(rights, (right) => right === 'read' || right === 'write' || right === 'readwrite'),
    )
  );
}

// ---------------------------------------------------------------- one file

const isText = (bytes: Buffer): boolean => Buffer.from(bytes.toString('utf8')).equals(bytes);

function lineOf({ key, value, created }: Item): Line {
  const age = created === undefined ? {} : { created };
  if (isText(key) && isText(value)) return { key: key.toString(), value: value.toString(), ...age };
  return { key_base64: key.toString('base64'), value_base64: value.toString('base64'), ...age };
}

function itemOf(line: Partial<Record<string, unknown>>, where: string): Item {
  const { key, value, key_base64, value_base64, created } = line;
  const age = typeof created === 'number' ? { created } : {};
  if (typeof key === 'string' && typeof value === 'string')
    return { key: Buffer.from(key), value: Buffer.from(value), ...age };
  if (typeof key_base64 !== 'string' || typeof value_base64 !== 'string') throw invalidExport(where);
  return { key: Buffer.from(key_base64, 'base64'), value: Buffer.from(value_base64, 'base64'), ...age };
}

/** Explains disk errors; returns other errors unchanged. */
function onDisk(path: string, thrown: unknown): unknown {
  return thrown instanceof Error && 'syscall' in thrown ? fileError(path, thrown) : thrown;
}

/** Yields the lines of an export in one file. `summing` gets the items. */
export async function* exportLines(
  facts: ExportFacts,
  items: AsyncIterable<Item>,
  summing: Summing,
): AsyncGenerator<string> {
  const jsonLine = (line: Head | Line | Sum): string => `${JSON.stringify(line)}\n`;
  yield jsonLine({ photoncloud_export: formatVersion, ...facts });
  for await (const item of items) {
    summing.add(item);
    yield jsonLine(lineOf(item));
  }
  yield jsonLine(summing.sum());
}

export async function writeFileExport(path: string, facts: ExportFacts, items: AsyncIterable<Item>): Promise<Sum> {
  const summing = new Summing();
  await writeWhole(path, exportLines(facts, items, summing));
  return summing.sum();
}

/** Writes a file that only its owner can read, completely or not at all. */
export async function writeWhole(
  path: string,
  chunks: Iterable<Uint8Array> | AsyncIterable<Uint8Array | string>,
): Promise<void> {
  const temporary = `${path}.part`;
  try {
    // Other users may have read access to the file of an interrupted export.
    await rm(temporary, { force: true });
    await pipeline(chunks, createWriteStream(temporary, { mode: 0o600, flush: true, flags: 'wx' }));
    await rename(temporary, path);
  } catch (thrown) {
    // The file may not exist.
    await rm(temporary, { force: true }).catch(() => undefined);
    throw onDisk(path, thrown);
  }
}

/**
 * Yields the lines of a file. It splits at line feeds only: readline also splits at U+2028, which JSON does not escape.
 */
async function* linesOf(path: string): AsyncGenerator<string> {
  let begun: Buffer[] = [];
  for await (const data of createReadStream(path)) {
    const chunk = data as Buffer;
    let from = 0;
    for (let end = chunk.indexOf('\n'); end >= 0; end = chunk.indexOf('\n', from)) {
      yield Buffer.concat([...begun, chunk.subarray(from, end)]).toString();
      begun = [];
      from = end + 1;
    }
    begun.push(chunk.subarray(from));
  }
  const rest = Buffer.concat(begun);
  if (rest.length > 0) yield rest.toString();
}

/**
 * Yields the items of an export in one file: a header line, the items, and a line with their checksum. For an
 * incomplete file it may throw only at the end, so the caller must read all items before it writes any.
 */
export async function* readFileExport(path: string): AsyncGenerator<Item> {
  const summing = new Summing();
  let isFirst = true;
  let expected: Sum | undefined;
  try {
    for await (const text of linesOf(path)) {
      const line = parsed(text, path);
      if (isFirst) {
        checkFormat(line, path);
        isFirst = false;
      } else if (expected) throw invalidExport(path);
      else if ('digest' in line) expected = line as Sum;
      else {
        const item = itemOf(line, path);
        summing.add(item);
        yield item;
      }
    }
  } catch (thrown) {
    throw onDisk(path, thrown);
  }
  if (!expected) throw invalidExport(path);
  compareSums(expected, summing.sum(), path);
}

function parsed(text: string, where: string): object {
  const line = parseJson(text);
  if (typeof line === 'object' && line !== null) return line;
  throw invalidExport(where);
}

// ---------------------------------------------------------------- a directory

const suffixes = { record: '.json', other: '.raw' } as const;
/**
 * Written last. No key has this file name: in the names of keys, a percent sign is followed by two digits or by
 * nothing.
 */
const summaryName = '%export';
/** Directory for keys that are too long for a path. Each value has its key in a file next to it. */
const longDir = '%long';
const keySuffix = '.key';
/** Longest file name, and longest path below the directory, in bytes. Linux allows 255 and 4,095. */
const maxLengths = { name: 250, path: 2000 };

interface Summary extends Head {
  /** Create revisions of records whose age matters, by key. */
  created: Record<string, number>;
}

/**
 * Returns the file name for a part of a key, with invalid or special characters percent-encoded; `%` alone is an empty
 * part.
 */
function encodePart(part: string): string {
  if (part === '') return '%';
  const safe = encodeURIComponent(part).replace(/\*/g, '%2A');
  return /^\.*$|\.(json|raw)$/.test(safe) ? safe.replace(/\./g, '%2E') : safe;
}

/** Returns the path of a key below the directory, without the suffix. */
function pathOf(key: Buffer): string {
  const names = key.toString('latin1').split('/').map(encodePart);
  const path = names.join('/');
  const fits = path.length <= maxLengths.path && names.every((name) => name.length <= maxLengths.name);
  return fits ? path : join(longDir, sha256Hex(key));
}

/** Reverses `pathOf` for a key that fits. */
function keyOfPath(path: string, where: string): Buffer {
  const parts = path.split('/').map((name) => partOf(name, where));
  return Buffer.from(parts.join('/'), 'latin1');
}

function partOf(name: string, where: string): string {
  try {
    return name === '%' ? '' : decodeURIComponent(name);
  } catch (cause) {
    throw new PhotonError('invalid_argument', `${name} is not the file name of a key`, {
      where,
      expected: 'names in which % is followed by two hexadecimal digits',
      cause,
    });
  }
}

/** Indents JSON for readers; undefined if the original text could not be restored from it. */
function readable(value: Buffer): string | undefined {
  const text = value.toString();
  const record = parseJson(text);
  return unlessThrown(() =>
    JSON.stringify(record) === text ? `${JSON.stringify(record, undefined, 2)}\n` : undefined,
  );
}

/** Writes an export into a new or empty directory. */
export async function writeDirectoryExport(path: string, facts: ExportFacts, items: AsyncIterable<Item>): Promise<Sum> {
  try {
    await mkdir(path, { mode: 0o700 }).catch(async (thrown: NodeJS.ErrnoException) => {
      if (thrown.code !== 'EEXIST') throw thrown;
      if ((await readdir(path)).length > 0)
        throw new PhotonError('already_exists', 'the directory is not empty', {
          where: path,
          next: 'Choose an empty directory',
        });
    });
    return await writeFiles(path, facts, items);
  } catch (thrown) {
    throw onDisk(path, thrown);
  }
}

/** Writes an export as a directory with a file for each key and a summary, and returns its sum. */
async function writeFiles(path: string, facts: ExportFacts, items: AsyncIterable<Item>): Promise<Sum> {
  const summing = new Summing();
  const created: Summary['created'] = {};
  const write = (name: string, content: string | Buffer): Promise<void> =>
    writeFile(join(path, name), content, { mode: 0o600, flag: 'wx' });
  for await (const item of items) {
    summing.add(item);
    const name = pathOf(item.key);
    const text = readable(item.value);
    await mkdir(dirname(join(path, name)), { recursive: true, mode: 0o700 });
    if (name.startsWith(`${longDir}/`)) await write(name + keySuffix, item.key);
    await write(name + (text === undefined ? suffixes.other : suffixes.record), text ?? item.value);
    if (item.created !== undefined) created[item.key.toString()] = item.created;
  }
  const summary: Summary = { photoncloud_export: formatVersion, ...facts, created };
  await write(summaryName, `${JSON.stringify(summary, undefined, 2)}\n`);
  return summing.sum();
}

/** Reads the items of a directory sorted by key, so that the checksum equals that of the store. */
export async function* readDirectoryExport(path: string): AsyncGenerator<Item> {
  try {
    const { created } = await readSummary(path);
    const files: { key: Buffer; file: string; isRecord: boolean }[] = [];
    for (const name of await readdir(path, { recursive: true })) {
      const suffix = Object.values(suffixes).find((suffix) => name.endsWith(suffix));
      if (suffix === undefined) continue;
      const stem = name.slice(0, -suffix.length);
      const file = join(path, name);
      const key = stem.startsWith(`${longDir}/`) ? await readFile(join(path, stem + keySuffix)) : keyOfPath(stem, file);
      files.push({ key, file, isRecord: suffix === suffixes.record });
    }
    for (const { key, file, isRecord } of files.sort((left, right) => left.key.compare(right.key))) {
      const bytes = await readFile(file);
      const age = created[key.toString()];
      yield { key, value: isRecord ? recordOf(bytes, file) : bytes, ...(age !== undefined && { created: age }) };
    }
  } catch (thrown) {
    throw onDisk(path, thrown);
  }
}

async function readSummary(path: string): Promise<Summary> {
  const where = join(path, summaryName);
  const text = await readFile(where, 'utf8').catch((thrown: NodeJS.ErrnoException) => {
    throw thrown.code === 'ENOENT' ? invalidExport(path) : thrown;
  });
  const summary = parsed(text, where) as Partial<Summary>;
  checkFormat(summary, where);
  if (typeof summary.created !== 'object') throw invalidExport(where);
  return summary as Summary;
}

function recordOf(bytes: Buffer, where: string): Buffer {
  try {
    return Buffer.from(JSON.stringify(JSON.parse(bytes.toString())));
  } catch (cause) {
    throw new PhotonError('invalid_record', `the file is not valid JSON: ${(cause as Error).message}`, {
      where,
      cause,
    });
  }
}
