// Tests how an etcd endpoint answers a TLS handshake.
// Guarantees: sends nothing beyond the handshake, and waits no longer than `waitMs`.
import type { X509Certificate } from 'node:crypto';
import { connect } from 'node:tls';
import { systemClock } from '#platform/time/clock.ts';
import type { StoreIdentity } from '#store/options.ts';

export type Handshake =
  /**
   * The server accepts this client. `distrust`: why the client does not trust the server, as an OpenSSL or node code.
   */
  | { answer: 'accepted'; server: X509Certificate | undefined; distrust: string | undefined }
  /** The server uses TLS, and refuses this client. */
  | { answer: 'refused'; server: X509Certificate | undefined }
  /** The server responds without TLS. */
  | { answer: 'plain' }
  | { answer: 'none'; reason: string };

const waitMs = 5_000;
/** The start of an HTTP/2 connection (RFC 9113 §3.4), with empty settings. */
const preface = Buffer.concat([
  Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'),
  Buffer.from([0, 0, 0, 4, 0, 0, 0, 0, 0]),
]);

/** Tries a TLS handshake with `endpoint`, which is `https://HOST:PORT` whatever the server speaks. Never rejects. */
export function testHandshake(endpoint: string, { ca, cert, key }: StoreIdentity): Promise<Handshake> {
  const { hostname, port } = new URL(endpoint);
  const host = hostname.replace(/^\[|\]$/g, '');
  return new Promise((resolve) => {
    const socket = connect({
      host,
      port: Number(port) || 443,
      rejectUnauthorized: false,
      ALPNProtocols: ['h2'],
      ...(ca !== undefined && { ca }),
      ...(cert !== undefined && key !== undefined && { cert, key }),
    });
    const settle = (outcome: Handshake): void => {
      cancelDeadline();
      socket.destroy();
      resolve(outcome);
    };
    const cancelDeadline = systemClock.deadline(waitMs, () =>
      settle({ answer: 'none', reason: `no response within ${waitMs / 1000} s` }),
    );
    let secured = false;
    let server: X509Certificate | undefined;
    socket.once('secureConnect', () => {
      secured = true;
      server = socket.getPeerX509Certificate();
      socket.write(preface);
    });
    // In TLS 1.3 the client's handshake ends before the server has checked its certificate: the first data shows that
    // it did.
    socket.once('data', () => {
      const distrust = socket.authorized ? undefined : String(socket.authorizationError);
      settle({ answer: 'accepted', server, distrust });
    });
    const ended = (code: string): void => {
      if (secured || code.includes('ALERT')) settle({ answer: 'refused', server });
      // etcd without TLS closes the connection after an invalid request.
      else if (['ERR_SSL_WRONG_VERSION_NUMBER', 'ERR_SSL_PACKET_LENGTH_TOO_LONG', 'ECONNRESET'].includes(code))
        settle({ answer: 'plain' });
      else settle({ answer: 'none', reason: code });
    };
    socket.on('error', (error: NodeJS.ErrnoException) => ended(error.code ?? error.message));
    socket.once('close', () => ended('ECONNRESET'));
  });
}
