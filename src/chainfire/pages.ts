// The pages that monitoring reads from the client port of an etcd without gRPC: /health, /version and /metrics.
import type { Page, Pages } from './answers.ts';
import type { Metrics } from './metrics.ts';
import { etcdVersion } from './services.ts';
import type { Store } from './store.ts';

interface Sources {
  store: Store;
  metrics: () => Metrics;
  onFault: (path: string, thrown: unknown) => void;
}

const json = (status: number, value: object): Page => ({
  status,
  type: 'application/json',
  body: JSON.stringify(value),
});
const text = (status: number, body: string): Page => ({ status, type: 'text/plain; charset=utf-8', body: `${body}\n` });

/** Creates the handler of the HTTP pages `/health`, `/version` and `/metrics`. */
export function createPages({ store, metrics, onFault }: Sources): Pages {
  const pages: Readonly<Record<string, (query: URLSearchParams) => Page | Promise<Page>>> = {
    '/health': (query) => {
      const isHealthy = !store.isFull || query.getAll('exclude').includes('NOSPACE');
      return isHealthy
        ? json(200, { health: 'true', reason: '' })
        : json(503, { health: 'false', reason: 'ALARM NOSPACE' });
    },
    '/version': () => json(200, { etcdserver: etcdVersion, etcdcluster: etcdVersion }),
    '/metrics': async () => {
      const registry = metrics();
      return { status: 200, type: registry.contentType, body: await registry.metrics() };
    },
  };
  return async (method, url) => {
    const [path = '', query] = url.split('?', 2);
    const page = Object.hasOwn(pages, path) ? pages[path] : undefined;
    if (!page) return text(404, `known: ${Object.keys(pages).join(' ')}`);
    if (method !== 'GET') return text(405, 'only GET');
    try {
      return await page(new URLSearchParams(query));
    } catch (thrown) {
      onFault(path, thrown);
      return text(500, 'the request failed inside the server; its log has the cause');
    }
  };
}
