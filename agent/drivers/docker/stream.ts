// The format in which the engine sends the output of a container.
import type { Readable } from 'node:stream';
import type Docker from 'dockerode';

type Dial = (options: object, done: (error: unknown, stream: Readable) => void) => void;

/**
 * Streams a container's output. `container.logs` keeps all of it in memory unless it follows, and parses that of a
 * terminal as JSON.
 */
export function openLogs(
  container: Docker.Container,
  query: { follow: boolean; since?: string; tail?: number; timestamps?: boolean },
  abortSignal?: AbortSignal,
): Promise<Readable> {
  const modem = container.modem as { dial: Dial };
  const statusCodes = { 200: true, 404: 'no such container', 500: 'server error' };
  const options = { stdout: true, stderr: true, ...query };
  return new Promise((resolve, reject) => {
    modem.dial(
      { path: `/containers/${container.id}/logs?`, method: 'GET', isStream: true, abortSignal, statusCodes, options },
      (error, stream) => (error ? reject(error) : resolve(stream)),
    );
  });
}

/**
 * Removes the heads from Docker's stream of a container without a terminal. Each piece has a head of 8 bytes; its last
 * four are the length.
 */
export function withoutHeads(stream: Buffer): Buffer {
  const pieces: Buffer[] = [];
  for (let at = 0; at + 8 <= stream.length;) {
    const end = at + 8 + stream.readUInt32BE(at + 4);
    pieces.push(stream.subarray(at + 8, Math.min(end, stream.length)));
    at = end;
  }
  return Buffer.concat(pieces);
}
