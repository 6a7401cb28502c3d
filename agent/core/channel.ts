// Grants requests for a websocket, through which a user uses a terminal or a tunnel.
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { type WebSocket, WebSocketServer } from 'ws';
import type { GitEnd } from '#api/git-protocol.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { endSilent } from '#platform/net/end-silent.ts';

const maxBytes = 1_000_000;
const options = { maxPayload: maxBytes, perMessageDeflate: false, autoPong: false };
const server = new WebSocketServer({ ...options, noServer: true, clientTracking: false });

/**
 * Accepts a request for a websocket, and returns that. Rejects if the request is invalid, which it answers itself, or
 * the connection ends.
 */
export function grantChannel(request: IncomingMessage): Promise<WebSocket> {
  const { socket } = request;
  return new Promise((resolve, reject) => {
    const closed = (): void => reject(new Error('the connection closed'));
    if (socket.destroyed) return closed();
    socket.once('close', closed);
    server.handleUpgrade(request, socket, Buffer.alloc(0), (channel) => {
      channel.on('error', () => channel.terminate());
      endSilent(channel);
      resolve(channel);
    });
  });
}

/** Sends each chunk as one message, or as several if it is large. Throws `aborted` if the client has left. */
export type Send = (chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>) => Promise<void>;

const messageBytes = 500_000;

/**
 * Accepts a websocket, calls `answer` with its first message, and ends it with a message of success or failure. The
 * signal fires if the client leaves.
 */
export async function answerChannel(
  upgrade: IncomingMessage,
  answer: (text: string, send: Send, signal: AbortSignal) => Promise<void>,
): Promise<void> {
  const channel = await grantChannel(upgrade);
  const gone = new AbortController();
  channel.once('close', () => gone.abort());
  const end = (message: GitEnd): void => channel.send(JSON.stringify(message));
  const send: Send = async (chunks) => {
    for await (const chunk of chunks)
      for (let at = 0; at < chunk.length; at += messageBytes)
        // The callback gets an error if the message could not be sent.
        if (await new Promise((resolve) => channel.send(chunk.subarray(at, at + messageBytes), resolve)))
          throw new PhotonError('aborted', 'the client has left');
  };
  try {
    await answer(String((await once(channel, 'message', gone))[0]), send, gone.signal);
    end({ state: 'done' });
  } catch (thrown) {
    const { code, next } = asPhotonError(thrown);
    end({ state: 'failed', code, message: asPhotonError(thrown).describe(), next });
  } finally {
    channel.close();
  }
}
