// callService with the interface of fetch, for code and libraries that expect it.
import { Readable } from 'node:stream';
import type { ReadableStream } from 'node:stream/web';
import { PhotonError } from '#model/core/errors.ts';
import { callService } from './call.ts';

/** Statuses whose responses have no body (https://fetch.spec.whatwg.org/#null-body-status). */
const bodiless = new Set([101, 204, 205, 304]);

/**
 * Fetches `http://SERVICE/PATH` through the mesh, as `fetch` does. Does not follow redirects. Without a response it
 * throws the errors of callService.
 */
export async function meshFetch(input: string | URL | Request, init?: RequestInit): Promise<Response> {
  const request = new Request(input, init);
  const { hostname, pathname, port, search, protocol } = new URL(request.url);
  if (protocol !== 'http:')
    throw new PhotonError('invalid_argument', `${request.url} is not the URL of a service`, {
      expected: 'a URL such as http://creditservice/v1',
    });
  // A buffered body has a length and can be sent again; a stream is sent in chunks.
  const isStream = init?.body instanceof globalThis.ReadableStream;
  const body =
    request.body &&
    (isStream
      ? Readable.fromWeb(request.body as ReadableStream<Uint8Array>)
      : new Uint8Array(await request.arrayBuffer()));
  const answer = await callService(
    hostname.replace(/(\.[a-z0-9-]+)?\.mesh$/, '') + (port && `:${port}`),
    pathname + search,
    {
      method: request.method,
      headers: Object.fromEntries(request.headers),
      signal: request.signal,
      ...(body && { body }),
    },
  );
  const headers = new Headers();
  for (const [name, value] of Object.entries(answer.headers))
    for (const item of [value ?? []].flat()) headers.append(name, item);
  if (bodiless.has(answer.status)) answer.discard();
  const stream = bodiless.has(answer.status)
    ? null
    : (Readable.toWeb(answer.body) as globalThis.ReadableStream<Uint8Array>);
  return new Response(stream, { status: answer.status, headers });
}
