// Starts a server's listener.
// Guarantees: fails with `port_taken` if the address is not available. Later errors, such as a lack of file descriptors, do not end the
// server, as the next connection may succeed.
import type { ListenOptions, Server } from 'node:net';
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
