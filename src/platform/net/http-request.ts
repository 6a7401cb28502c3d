// One request to an admin API or a registry, with its whole response.
// Guarantees: ends by its deadline; fails if the response exceeds its limit; keeps no connection open.
import { type IncomingHttpHeaders, request as httpRequest } from 'node:http';
import { request as httpsRequest, type RequestOptions } from 'node:https';
import type { ConnectionOptions } from 'node:tls';
import { endAfter } from '#platform/time/deadline.ts';

export interface Answer {
  status: number;
  headers: IncomingHttpHeaders;
  text: string;
}

export interface Bounds {
  timeoutMs: number;
  /** In characters. */
  largestAnswer: number;
}

/** Uses TLS if `protocol` is `https:`. Rejects with node's own error if the connection fails. */
export function exchange(
  options: RequestOptions & Pick<ConnectionOptions, 'secureContext'>,
  { timeoutMs, largestAnswer }: Bounds,
  body?: string,
): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const request = options.protocol === 'https:' ? httpsRequest : httpRequest;
    const call = request({ agent: false, ...options }, (response) => {
      let text = '';
      response.setEncoding('utf8');
      response.on('data', (part: string) => {
        text += part;
        if (text.length > largestAnswer) response.destroy(new Error('the response is too long'));
      });
      response.on('error', reject);
      response.on('end', () => resolve({ status: response.statusCode ?? 0, headers: response.headers, text }));
    });
    endAfter(timeoutMs, call);
    call.on('error', reject);
    call.end(body);
  });
}
