// Starts the CLI of a package with V8's code cache: compilation would take half of the time of a command. Each user has
// a cache for each command, with the functions that its first successful run needed.
// Guarantees: uses only a cache that belongs to this user, that no other user can write, and that was made from this
// very file of code. Without one, the command only takes longer.
import { lstatSync, mkdirSync, readFileSync, realpathSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { dirname, join } from 'node:path';
import { Script } from 'node:vm';
import { crc32 } from 'node:zlib';
import { unlessThrown } from '#model/core/unless-thrown.ts';
import { version } from '#platform/version.ts';
import { ctlCodeName } from './programs.ts';

/** These run once, and a rollback must depend on nothing but its release. */
const uncached = ['install', 'uninstall', 'machine'];
const checksumBytes = 4;

const filename = join(dirname(realpathSync(process.argv[1] ?? '')), ctlCodeName);
const { ctimeMs, ino, size } = statSync(filename);

/** Covers the identity of the code too: V8 compares only its length, and would run a damaged cache. */
function checksumOf(data: Buffer): number {
  return crc32(data, crc32(`${process.version} ${process.arch} ${ino} ${size} ${ctimeMs}`));
}

/** Returns false for a symlink, and on Windows, which has no such permissions. */
function isWritableOnlyByUser(path: string): boolean {
  const stats = lstatSync(path);
  return stats.uid === process.geteuid?.() && !stats.isSymbolicLink() && (stats.mode & 0o022) === 0;
}

/** Returns the file for a command's cache, in a directory that it creates; undefined if there is no safe place. */
function prepareCacheFile(key: string): string | undefined {
  if (!/^[a-z_-]+$/.test(key) || uncached.includes(key)) return undefined;

  // Not from the environment: under sudo, another user may have chosen that.
  let directory = realpathSync(userInfo().homedir);
  if (!isWritableOnlyByUser(directory)) return undefined;
  for (const name of ['.cache', 'photoncloud-ctl']) {
    directory = join(directory, name);
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    if (!isWritableOnlyByUser(directory)) return undefined;
  }
  return join(directory, key);
}

function readCache(file: string): Buffer | undefined {
  if (!isWritableOnlyByUser(file)) return undefined;
  const content = readFileSync(file);
  const data = content.subarray(checksumBytes);
  return content.readUInt32BE() === checksumOf(data) ? data : undefined;
}

function writeCache(file: string, data: Buffer): void {
  const content = Buffer.concat([Buffer.alloc(checksumBytes), data]);
  content.writeUInt32BE(checksumOf(data));
  const temporary = `${file}.${process.pid}`;
  try {
    writeFileSync(temporary, content, { flag: 'wx', mode: 0o600 });
    renameSync(temporary, file);
  } finally {
    rmSync(temporary, { force: true });
  }
}

/**
 * Runs the bundled CLI, with a cache of its compiled code for each command. A successful run writes a missing cache.
 */
function runCtl(args: readonly string[]): void {
  // The help of a command needs none of its functions.
  const key = args.includes('--help') || args.includes('-h') ? 'help' : args[0];
  const isUninstall = key === 'node' && args[1] === 'uninstall';
  const cacheFile = isUninstall ? undefined : unlessThrown(() => prepareCacheFile(key ?? ''));
  const cachedData = cacheFile === undefined ? undefined : unlessThrown(() => readCache(cacheFile));
  // The build writes only ASCII.
  const script = new Script(readFileSync(filename, 'latin1'), { filename, ...(cachedData && { cachedData }) });

  if (cacheFile !== undefined && (!cachedData || script.cachedDataRejected))
    process.once('exit', (code) => {
      // A mistyped command gets no file.
      if (code === 0) unlessThrown(() => writeCache(cacheFile, script.createCachedData()));
    });
  script.runInThisContext();
}

// Even with a cache, loading the CLI takes longer than Node.js itself.
if (process.argv[2] === '--version') process.stdout.write(`${version}\n`);
else runCtl(process.argv.slice(2));
