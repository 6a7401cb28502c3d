// Grants requests for a websocket, through which a person uses a terminal or a tunnel.
import type { IncomingMessage } from 'node:http';
import { type WebSocket, WebSocketServer } from 'ws';
import { endSilent } from '#platform/net/end-silent.ts';

const mostBytes = 1_000_000;
const options = { maxPayload: mostBytes, perMessageDeflate: false, autoPong: false };
const server = new WebSocketServer({ ...options, noServer: true, clientTracking: false });

/** Rejects if the request is invalid, which it answers itself, or the connection ends. */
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
