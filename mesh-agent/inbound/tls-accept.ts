// The server side of a TLS handshake on an open connection.
// Guarantees: asks the client for its certificate and returns OpenSSL's verdict on the chain; refuses nothing itself.
// node:tls's own server leaks 5 KB of native memory per connection in Node 24.21, as it reads each client's chain.
import type { Socket } from 'node:net';
import { type SecureContext, TLSSocket } from 'node:tls';
import { contain } from '#platform/exceptions.ts';
import type { TlsFacts } from '#pki/verify.ts';

/** Undocumented parts of a socket that node:tls's own server uses. */
interface ServerSide {
  _handle: { verifyError(): { code: string } | null } | null;
  /** After this call, errors go to the stream's reader. */
  _releaseControl(): boolean;
  /** HTTP/2 waits for this. */
  secureConnecting: boolean;
}

/**
 * Performs the server's side of a TLS handshake, and returns the connection with what TLS found about the caller.
 * Rejects if the handshake fails, with the code ECONNRESET if the caller disconnected. To stop waiting, destroy the
 * connection.
 */
export function acceptTls(tcp: Socket, secureContext: SecureContext): Promise<{ tls: TLSSocket; facts: TlsFacts }> {
  return new Promise((resolve, reject) => {
    const tls = new TLSSocket(tcp, { isServer: true, secureContext, requestCert: true, rejectUnauthorized: false });
    const internals = tls as unknown as ServerSide;
    // Stays for the life of the connection: the reader notices later resets.
    tls.on('error', reject);
    tls.once('close', () => reject(new Error('the connection closed during the handshake')));
    const onSecure = (): void => {
      // Already reset: node's own write after the handshake would fail silently, and later writes would never end.
      if (tls.remoteAddress === undefined) {
        reject(Object.assign(new Error('the caller disconnected'), { code: 'ECONNRESET' }));
        return void tls.destroy();
      }
      internals.secureConnecting = false;
      internals['_releaseControl']();
      const problem = internals['_handle']?.verifyError();
      resolve({ tls, facts: { authorized: problem === null, error: problem?.code } });
    };
    tls.once('secure', contain('handshake', { destroy: reject }, onSecure));
  });
}
