// Receives the files of a new volume, and changed files for one that exists.
import { on } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Archives } from '#agent/volumes/archives.ts';
import { ChangedFiles } from '#agent/volumes/changed-files.ts';
import { type ArchiveAnswer, maxConflicts, type VolumeArchive } from '#api/agent-protocol.ts';
import { refuse } from '#api/clients/gate.ts';
import { asPhotonError } from '#model/core/errors.ts';
import { functionRefusal } from '#plan/grants/node-policy.ts';
import { grantChannel } from '#agent/core/channel.ts';
import type { VolumeSource } from './volumes.ts';

export interface ArchiveSink {
  archives: Pick<Archives, 'add' | 'find' | 'remove'>;
}

/** Asks for the archive unless the node has it, or has its volume already and the files are no change. */
export async function answerArchive(
  { archives, policy, volumes }: ArchiveSink & VolumeSource,
  archive: VolumeArchive,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const refusal = functionRefusal('volumes', policy());
  if (refusal !== undefined) return refuse(response, 403, 'policy_refused', refusal);

  const volume = await volumes.find(archive.volume);
  const directory = volume?.isOwn && process.getuid?.() === 0 ? volume.path : undefined;
  // The client would retry after a failure on the websocket.
  if (volume && archive.version && directory === undefined) {
    const problem = `only the agent that has created ${volume.name} can update it, as root on its machine`;
    return refuse(response, 403, 'unsupported', problem);
  }

  if (archive.version === 'applied') {
    const paths = directory === undefined ? [] : await new ChangedFiles(directory).unapplied(archive.sha256);
    if (!paths) return refuse(response, 403, 'unsupported', 'the app has started before the changed files arrived');
    return receiveArchive(request, async () => paths);
  }

  const mayFill = archive.version === undefined || archive.version === 'changed';
  const isNeeded = !volume && mayFill && (await archives.find(archive)) === undefined;
  await receiveArchive(request, async (chunks) => {
    if (isNeeded) await archives.add(archive, chunks);
    return directory && archive.version ? receiveChange(archives, directory, archive, chunks) : undefined;
  });
}

/** Keeps a version of the files beside their volume. Returns the changed ones that the app has changed too. */
async function receiveChange(
  archives: ArchiveSink['archives'],
  directory: string,
  archive: VolumeArchive,
  chunks: AsyncIterable<Buffer>,
): Promise<string[]> {
  const files = new ChangedFiles(directory);
  const isPrevious = archive.version === 'previous';
  try {
    await files.keep(archive.sha256, isPrevious, () => archives.add(archive, chunks));
  } finally {
    await archives.remove(archive);
  }
  return isPrevious ? [] : files.conflicts(archive.sha256);
}

/**
 * Accepts the websocket, passes the chunks of the uploaded archive to `use`, and reports its success or failure to the
 * client, with the `conflicts` that it returns. The client is asked to send the archive only when `use` starts to read.
 */
export async function receiveArchive(
  request: IncomingMessage,
  use: (chunks: AsyncGenerator<Buffer>) => Promise<string[] | void>,
): Promise<void> {
  const channel = await grantChannel(request);
  const answer = (message: ArchiveAnswer): void => channel.send(JSON.stringify(message));
  const messages = on(channel, 'message', { close: ['close'], highWaterMark: 16 }) as AsyncIterableIterator<[Buffer]>;
  async function* chunks(): AsyncGenerator<Buffer> {
    answer({ state: 'send' });
    for await (const [chunk] of messages) yield chunk;
  }
  try {
    const conflicts = await use(chunks());
    answer({ state: 'done', ...(conflicts && { conflicts: conflicts.slice(0, maxConflicts) }) });
  } catch (thrown) {
    answer({ state: 'failed', message: asPhotonError(thrown).message });
  } finally {
    await messages.return?.();
    channel.resume();
    channel.close();
  }
}
