// Makes one gRPC call and checks the whole answer, so that only working proxies are measured.
import { once } from 'node:events';
import { connect } from 'node:http2';
import { connect as connectSocket } from 'node:net';
import type { Listener } from './proxy.ts';

const prefixBytes = 5;

/** A message with one field, `hello`. */
export const question = Buffer.from('\0\0\0\0\x07\x0a\x05hello', 'latin1');

export const callFields = { 'content-type': 'application/grpc', te: 'trailers' } as const;

/** Throws unless the status, a complete message and the trailers arrive. */
export async function call({ port, host }: Listener, path: string, signal: AbortSignal): Promise<void> {
  const session = connect(`http://${host}`, { createConnection: () => connectSocket(port, '127.0.0.1') });
  try {
    const failed = once(session, 'error', { signal }).then(([error]) => Promise.reject(error as Error));
    await Promise.race([failed, answered()]);
  } finally {
    session.destroy();
  }

  async function answered(): Promise<void> {
    const stream = session.request({ ':method': 'POST', ':path': path, ...callFields }, { signal });
    const found: Record<string, unknown> = {};
    stream.on('response', (head) => Object.assign(found, { status: head[':status'], type: head['content-type'] }));
    stream.on('trailers', (trailers) => Object.assign(found, { grpcStatus: trailers['grpc-status'] }));
    stream.end(question);
    const message = Buffer.concat(await stream.toArray());
    const isWhole = message.length > prefixBytes && message.length === prefixBytes + message.readUInt32BE(1);
    if (
      found['status'] !== 200 ||
      found['type'] !== callFields['content-type'] ||
      found['grpcStatus'] !== '0' ||
      !isWhole
    )
      throw new Error(`unexpected answer to a call: ${JSON.stringify(found)} with ${message.length} bytes`);
  }
}
