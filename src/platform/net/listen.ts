// Starts a server's listener.
// Guarantees: fails with `port_taken` if the address is not available. Later errors, such as a lack of file descriptors, do not end the
// server, as the next connection may succeed.
import { createServer, type ListenOptions, type Server } from 'node:net';
import { type ErrorDetails, PhotonError } from '#model/errors.ts';

/** `details`: what to add to the error for the operator: the address, and what to do. */
export function startListening(server: Server, at: ListenOptions, details: ErrorDetails): Promise<void> {
  return new Promise((resolve, reject) => {
    const failed = (cause: NodeJS.ErrnoException): void =>
      reject(new PhotonError('port_taken', `could not listen (${cause.code ?? cause.message})`, { ...details, cause }));
    server.once('error', failed);
    server.listen(at, () => {
      server.removeListener('error', failed);
      server.on('error', () => undefined);
      resolve();
    });
  });
}

/**
 * Listens at a TCP port for a moment; undefined if that works. A listener on all IPv6 addresses counts for every address: apps often listen
 * on both families, and the rules for their ports apply to both.
 */
export async function listenProblem(host: string, port: number): Promise<NodeJS.ErrnoException | undefined> {
  const attempt = (at: ListenOptions): Promise<NodeJS.ErrnoException | undefined> =>
    new Promise((resolve) => {
      // An open connection would delay the close.
      const server = createServer((socket) => socket.destroy()).once('error', resolve);
      server.listen({ ...at, port, exclusive: true }, () => server.close(() => resolve(undefined)));
    });
  const ofIpv6 = await attempt({ host: '::', ipv6Only: true });
  return ofIpv6?.code === 'EADDRINUSE' ? ofIpv6 : attempt({ host });
}
