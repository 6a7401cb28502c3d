// Receives the files of a new volume.
import { on } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Archives } from '#agent/volumes/archives.ts';
import type { ArchiveAnswer, VolumeArchive } from '#api/agent-protocol.ts';
import { refuse } from '#api/clients/gate.ts';
import { asPhotonError } from '#model/core/errors.ts';
import { functionRefusal } from '#plan/grants/node-policy.ts';
import { grantChannel } from '#agent/core/channel.ts';
import type { VolumeSource } from './volumes.ts';

export interface ArchiveSink {
  archives: Pick<Archives, 'add' | 'find'>;
}

/** Asks for the archive unless the node has it, or has its volume already. */
export async function answerArchive(
  { archives, policy, volumes }: ArchiveSink & VolumeSource,
  archive: VolumeArchive,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const refusal = functionRefusal('volumes', policy());
  if (refusal !== undefined) return refuse(response, 403, 'policy_refused', refusal);
  const isNeeded = (await archives.find(archive)) === undefined && !(await volumes.has(archive.volume));
  await receiveArchive(request, async (chunks) => {
    if (isNeeded) await archives.add(archive, chunks);
  });
}

/**
 * Accepts the websocket, passes the chunks of the uploaded archive to `use`, and reports its success or failure to the
 * client. The client is asked to send the archive only when `use` starts to read.
 */
export async function receiveArchive(
  request: IncomingMessage,
  use: (chunks: AsyncGenerator<Buffer>) => Promise<void>,
): Promise<void> {
  const channel = await grantChannel(request);
  const answer = (message: ArchiveAnswer): void => channel.send(JSON.stringify(message));
  const messages = on(channel, 'message', { close: ['close'], highWaterMark: 16 }) as AsyncIterableIterator<[Buffer]>;
  async function* chunks(): AsyncGenerator<Buffer> {
    answer({ state: 'send' });
    for await (const [chunk] of messages) yield chunk;
  }
  try {
    await use(chunks());
    answer({ state: 'done' });
  } catch (thrown) {
    answer({ state: 'failed', message: asPhotonError(thrown).message });
  } finally {
    await messages.return?.();
    channel.resume();
    channel.close();
  }
}
