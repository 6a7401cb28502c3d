// Sends the files of a volume, or an image, to an agent. Reads no faster than the agent takes.
import { on } from 'node:events';
import type { WebSocket } from 'ws';
import { PhotonError } from '#model/core/errors.ts';
import { parseLine } from './agent-client.ts';
import { maxConflicts, plainText } from './agent-protocol.ts';

/**
 * Sends the chunks of `read` over the websocket if the agent asks for them, and then closes it. Returns the
 * `conflicts` of its answer. Throws `api_unreachable` unless the agent reports `done`. `onSent` gets the number
 * of bytes sent so far.
 */
export async function sendArchive(
  channel: WebSocket,
  read: () => AsyncIterable<Uint8Array>,
  onSent?: (bytes: number) => void,
): Promise<string[]> {
  let problem = 'the connection closed';
  let isSent = false;
  let bytes = 0;
  try {
    for await (const [data] of on(channel, 'message', { close: ['close'], highWaterMark: 16 })) {
      const [{ conflicts, message, state } = {}] = parseLine(String(data));
      const paths: unknown[] = Array.isArray(conflicts) ? conflicts.slice(0, maxConflicts) : [];
      if (state === 'done') return paths.map((path) => plainText(String(path).slice(0, 200)));
      if (state !== 'send' || isSent) {
        problem = plainText(String(message).slice(0, 500));
        break;
      }
      isSent = true;
      // If the agent has closed the channel, its last message says why.
      for await (const chunk of read()) {
        const sendError = await new Promise((resolve) => channel.send(chunk, resolve));
        if (sendError) break;
        onSent?.((bytes += chunk.length));
      }
      // An empty message marks the end, so that the agent does not wait if the archive is shorter than announced.
      channel.send(Buffer.alloc(0), () => undefined);
    }
  } finally {
    channel.terminate();
  }
  throw new PhotonError('api_unreachable', problem);
}
