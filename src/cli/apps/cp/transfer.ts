// Copies between this machine and instances, with the rules of `docker cp` for paths.
import { lstat, realpath, stat } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { PassThrough, type Readable, Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { plainText } from '#api/agent-protocol.ts';
import type { CopyRequest } from '#api/debug-protocol.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { PlacedInstance } from '#ops/core/agents.ts';
import { withDebugChannel } from '#ops/apps/debug.ts';
import { converse, type Streams } from '#cli/apps/debug.ts';
import type { Context } from '#cli/core/context.ts';
import { visible } from '#platform/terminal.ts';
import { pack } from './pack.ts';
import { unpack } from './unpack.ts';

/** One command line. `local` is `-` for an archive on stdin or stdout. */
export interface Copy {
  context: Context;
  streams: Streams;
  local: string;
  remote: string;
  followLink: boolean;
}

const maxMessageLength = 2000;

/** Checks whether a path means the content of a directory, as `directory/.` does. */
const isContent = (path: string): boolean => /(^|\/)\.\.?\/*$|^\/+$/.test(path);

function skipper({ terminal }: Context) {
  return (name: string, why: string): void => terminal.err(`${visible(`left out ${name}: ${why}`)}\n`);
}

/**
 * Copies from an instance. Throws `invalid_argument` for a wrong local path, `process_failed`, and as
 * `withDebugChannel`.
 */
export async function copyOut(
  { context, followLink, local, remote, streams }: Copy,
  instance: PlacedInstance,
): Promise<void> {
  const copy = { action: followLink ? 'read_target' : 'read', path: remote } as const;
  if (local === '-' && streams.stdout.isTTY) throw invalid('an archive would damage the terminal: redirect stdout');
  const targetOf = local === '-' ? undefined : await localTarget(local, remote);
  await transfer(context, instance, copy, (archive) =>
    targetOf
      ? unpack(archive, { targetOf, skip: skipper(context) })
      : pipeline(archive, streams.stdout, { end: false }),
  );
}

function invalid(message: string): PhotonError {
  return new PhotonError('invalid_argument', message);
}

/**
 * Checks the local destination, and returns a function that gives the path to write, once the archive shows whether the
 * source is a directory. An existing directory gets the source inside it. The container never chooses a name.
 */
async function localTarget(local: string, remote: string): Promise<(isDirectory: boolean) => Promise<string>> {
  const existing = await stat(local).catch(() => undefined);
  if (existing && !existing.isDirectory() && !existing.isFile()) throw invalid(`${local} is no file or directory`);
  if (!existing && !(await stat(dirname(resolve(local))).catch(() => undefined))?.isDirectory())
    throw invalid(`the directory of ${local} does not exist`);
  const path = existing ? await realpath(local) : resolve(local);
  return (isDirectory) => {
    if (existing?.isDirectory())
      return Promise.resolve(isContent(remote) && isDirectory ? path : join(path, fileName(remote)));
    if (isDirectory ? existing : local.endsWith('/')) throw invalid(`${local} is no directory`);
    return Promise.resolve(path);
  };
}

function fileName(remote: string): string {
  if (isContent(remote)) throw invalid(`${remote} is no directory`);
  return basename(remote);
}

/** Copies to one instance after another. Throws as `copyOut`. */
export async function copyIn(
  { context, followLink, local, remote, streams }: Copy,
  instances: readonly PlacedInstance[],
): Promise<void> {
  if (local === '-' && instances.length > 1)
    throw invalid('stdin can be copied to only one replica: choose it with --index');
  const source = local === '-' ? undefined : await localSource(local, followLink);
  const copy = { action: source?.action ?? 'write_archive', path: remote } as const;
  for (const instance of instances)
    await transfer(context, instance, copy, async (answer, archive) => {
      // The container first sends the name for the top entry; it is empty if the destination is a directory.
      const name = (await firstLine(answer)) || (isContent(local) ? '' : basename(local));
      return source ? pack(source.path, name, archive, skipper(context)) : pipeline(streams.stdin, archive);
    });
}

async function localSource(
  local: string,
  followLink: boolean,
): Promise<{ path: string; action: CopyRequest['action'] }> {
  try {
    const path = followLink || isContent(local) || local.endsWith('/') ? await realpath(local) : local;
    return { path, action: (await lstat(path)).isDirectory() ? 'write_directory' : 'write_file' };
  } catch (thrown) {
    throw invalid(`could not read ${local}: ${(thrown as Error).message}`);
  }
}

/** Resolves with the first line of a stream, and discards the rest. Rejects if the stream ends before. */
function firstLine(stream: Readable): Promise<string> {
  return new Promise((done, fail) => {
    let text = '';
    stream.setEncoding('utf8').on('data', (more: string) => {
      text = (text + more).slice(0, maxMessageLength);
      if (text.includes('\n')) done(text.slice(0, text.indexOf('\n')));
    });
    stream.on('end', () => fail(new Error('the container did not respond')));
  });
}

/**
 * Runs a copy in an instance's container, and lets `locally` read its output and write its input. Throws
 * `process_failed` with the container's message if it exits with an error, or else the local error.
 */
function transfer(
  context: Context,
  instance: PlacedInstance,
  copy: CopyRequest,
  locally: (output: Readable, input: Writable) => Promise<void>,
): Promise<void> {
  const failed = (why: string): PhotonError =>
    new PhotonError(
      'process_failed',
      `could not copy ${copy.action.startsWith('read') ? 'from' : 'to'} ${instance.instance_id}: ${plainText(why)}`,
    );
  return withDebugChannel(context, instance, async (channel) => {
    const stdin = new PassThrough();
    const stdout = new PassThrough();
    let stderrText = '';
    const stderr = new Writable({
      write: (bytes: Buffer, _encoding, done) => {
        stderrText = (stderrText + bytes.toString()).slice(0, maxMessageLength);
        done();
      },
    });
    const localError = locally(stdout, stdin).then(
      () => undefined,
      (error: Error) => {
        channel.terminate();
        stdout.resume();
        return error instanceof PhotonError ? error : failed(error.message);
      },
    );
    let exitCode: number | undefined;
    let error: PhotonError | undefined;
    try {
      exitCode = await converse(channel, { copy }, { stdin, stdout, stderr });
    } finally {
      stdout.end();
      stdin.destroy();
      error = await localError;
    }
    if (exitCode !== undefined && exitCode !== 0)
      throw failed(stderrText.trim().replaceAll('\n', '; ') || `tar exited with ${exitCode}`);
    if (error ?? exitCode === undefined) throw error ?? failed('the connection ended');
  });
}
