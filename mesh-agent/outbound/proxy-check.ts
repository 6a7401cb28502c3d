// Responds to keepalived's check, which Caddy sends to the port of a route.
// Guarantees: the response depends on no app, no record of the store and no limit that requests to an app can use up.
// The check is neither counted nor logged.
import type { Socket } from 'node:net';
import { proxyCheck } from '#model/ingress/proxy-check.ts';
import type { Clock } from '#platform/ports.ts';
import { beginsWith } from '#mesh-agent/io/protocol-detect.ts';

const requestStart = Buffer.from(`${proxyCheck.method} ${proxyCheck.path}`);

/** Returns true if the connection was a check. Any other connection keeps all its bytes. */
export async function answerProxyCheck(clock: Clock, socket: Socket, timeoutMs: number): Promise<boolean> {
  socket.on('error', () => undefined);
  if (!(await beginsWith(requestStart, { clock, stream: socket, timeoutMs }))) return false;
  socket.write('HTTP/1.1 204 No Content\r\nconnection: close\r\n\r\n');
  socket.destroySoon();
  return true;
}
