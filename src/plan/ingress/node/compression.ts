// Lets Caddy compress the responses of an app. Pure.
// Guarantees: only text with the status 200 passes Caddy's encoder, which holds the headers back until the first byte.
// So server-sent events, websockets, gRPC and ranges never do. A client gets the app's own ETag.

/** Named one by one: `text/*` would include server-sent events. */
const textTypes = [
  ...['html', 'css', 'plain', 'javascript', 'xml', 'csv', 'markdown', 'calendar'].map((type) => `text/${type}`),
  ...['json', 'javascript', 'x-javascript', 'xml', 'wasm'].map((type) => `application/${type}`),
  ...['ld', 'manifest', 'geo', 'hal', 'vnd.api', 'graphql-response'].map((type) => `application/${type}+json`),
  ...['xhtml', 'rss', 'atom'].map((type) => `application/${type}+xml`),
  'image/svg+xml',
  'font/ttf',
  'font/otf',
];

/** Ends the search for a matching response handler, and changes nothing. */
const skip = (headers: object): object => ({ match: { status_code: [200], headers }, status_code: 200 });

const encoder = {
  handler: 'encode',
  encodings: { zstd: {}, gzip: {} },
  prefer: ['zstd', 'gzip'],
  // Replaces Caddy's own list of types.
  match: { status_code: [200] },
};

/** Caddy 2.8 and newer append the encoding, and the app would not recognize that ETag in `If-Match`. */
const keepEtag = {
  handler: 'headers',
  response: { require: { headers: { Etag: [] } }, set: { Etag: ['{http.reverse_proxy.header.Etag}'] } },
};

/** Returns the response handlers of a proxy that compress text. */
export function compression(): object[] {
  const headers = {
    // A plain `application/json*` would include streams such as `application/json-seq`.
    'Content-Type': textTypes.flatMap((type) => [type, `${type};*`]),
    'Content-Encoding': null,
  };
  const routes = [
    // A response to HEAD keeps its length.
    { match: [{ not: [{ method: ['HEAD'] }] }], handle: [keepEtag, encoder] },
    { handle: [{ handler: 'copy_response' }] },
  ];
  return [skip({ 'Cache-Control': ['*no-transform*'] }), { match: { status_code: [200], headers }, routes }];
}
