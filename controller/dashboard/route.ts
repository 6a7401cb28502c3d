// Serves the dashboard: its files below /assets, and its page at every other path outside of /v1. They are public, and
// hold no data.
// Guarantees: the page runs only these scripts, reaches no other host, and can't be put into a frame.
import { extname } from 'node:path';
import { gunzipSync } from 'node:zlib';
import type { FastifyInstance } from 'fastify';
import { ownField } from '#model/core/json.ts';
import { type DashboardFiles, dashboardFiles } from './bundle.ts';

const policy = [
  "default-src 'none'",
  ...['script', 'style', 'connect'].map((kind) => `${kind}-src 'self'`),
  // The logos of catalogs are data URLs.
  "img-src 'self' data:",
  ...['base-uri', 'form-action', 'frame-ancestors', 'trusted-types'].map((name) => `${name} 'none'`),
  "require-trusted-types-for 'script'",
].join('; ');

const types: Record<string, string> = {
  '.html': 'text/html',
  '.js': 'text/javascript',
  '.css': 'text/css',
  '.svg': 'image/svg+xml',
};

/** Adds the route that serves the dashboard: its assets, and its page for every other path outside the API. */
export function addDashboardRoute(app: FastifyInstance): void {
  let files: Promise<DashboardFiles> | undefined;
  app.get('/*', async ({ headers, url }, reply) => {
    const [, first, second = ''] = url.split(/[/?]/);
    const name = first === 'assets' ? second : 'index.html';
    const content = first === 'v1' ? undefined : ownField(await (files ??= dashboardFiles()), name);
    if (typeof content !== 'string') return reply.callNotFound();
    const packed = Buffer.from(content, 'base64');
    const takesGzip = /\bgzip\b/.test(String(headers['accept-encoding']));
    return reply
      .type(`${types[extname(name)]}; charset=utf-8`)
      .headers({
        'content-security-policy': policy,
        'cross-origin-opener-policy': 'same-origin',
        'referrer-policy': 'same-origin',
        vary: 'accept-encoding',
        ...(takesGzip && { 'content-encoding': 'gzip' }),
        ...(name !== 'index.html' && { 'cache-control': 'public, max-age=31536000, immutable' }),
      })
      .send(takesGzip ? packed : gunzipSync(packed));
  });
}
