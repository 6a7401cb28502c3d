// Starts a server's listener.
// Guarantees: fails with `port_taken` if the address is not available. Later errors, such as a lack of file
// descriptors, do not end the server, as the next connection may succeed.
import { createSocket } from 'node:dgram';
import { createServer, isIPv6, type ListenOptions, type Server } from 'node:net';
import { type ErrorDetails, PhotonError } from '#model/core/errors.ts';

/**
 * Starts a server listening. Rejects with `port_taken` and these `details`: the address, and what the operator should
 * do.
 */
export function startListening(server: Server, at: ListenOptions, details: ErrorDetails): Promise<void> {
  return new Promise((resolve, reject) => {
    const failed = (cause: NodeJS.ErrnoException): void => {
      // The caller may try again with this server.
      server.removeListener('listening', listening);
      reject(new PhotonError('port_taken', `could not listen (${cause.code ?? cause.message})`, { ...details, cause }));
    };
    const listening = (): void => {
      server.removeListener('error', failed);
      server.on('error', () => undefined);
      resolve();
    };
    server.once('error', failed);
    server.listen(at, listening);
  });
}

type Problem = NodeJS.ErrnoException | undefined;

/** For each protocol: binds a port, and closes it again. */
const attempts = {
  tcp: (host: string, port: number, ipv6Only: boolean): Promise<Problem> =>
    new Promise((resolve) => {
      // An open connection would delay the close.
      const server = createServer((socket) => socket.destroy()).once('error', resolve);
      server.listen({ host, port, ipv6Only, exclusive: true }, () => server.close(() => resolve(undefined)));
    }),
  udp: (address: string, port: number, ipv6Only: boolean): Promise<Problem> =>
    new Promise((resolve) => {
      const socket = createSocket({ type: isIPv6(address) ? 'udp6' : 'udp4', ipv6Only });
      const close = (problem?: Problem): void => void socket.close(() => resolve(problem));
      socket.once('error', close).bind({ address, port, exclusive: true }, close);
    }),
};

/**
 * Listens at a port for a moment; undefined if that works. A listener on IPv6 counts for IPv4 too: apps often listen on
 * both families, and the rules for their ports apply to both.
 */
export async function listenProblem(host: string, port: number, protocol: 'tcp' | 'udp' = 'tcp'): Promise<Problem> {
  const ipv6Error = isIPv6(host) ? undefined : await attempts[protocol]('::', port, true);
  return ipv6Error?.code === 'EADDRINUSE' ? ipv6Error : attempts[protocol](host, port, false);
}
