// callService against a server that answers as a mesh agent does.
import assert from 'node:assert/strict';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Readable } from 'node:stream';
import { after, before, describe, it } from 'node:test';
import { PhotonError } from '#model/core/errors.ts';
import { callService, type CallOptions, meshFetch } from './index.ts';

let server: Server;
let mesh: string;
let handler: (req: IncomingMessage, res: ServerResponse) => void;

before(async () => {
  server = createServer((req, res) => handler(req, res));
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  mesh = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
});

after(() => {
  server.closeAllConnections();
  server.close();
});

async function codeOf(call: Promise<unknown>): Promise<string> {
  const thrown = await call.then(
    () => undefined,
    (error: unknown) => error,
  );
  assert.ok(thrown instanceof PhotonError, String(thrown));
  return thrown.code;
}

/** A signal that aborts when the server has the request, which it never answers. */
function abortedOnArrival(): AbortSignal {
  const stop = new AbortController();
  handler = () => stop.abort();
  return stop.signal;
}

const echo = (req: IncomingMessage, res: ServerResponse): void => {
  req.toArray().then(
    (chunks) =>
      res.end(
        JSON.stringify({
          method: req.method,
          url: req.url,
          headers: req.headers,
          body: Buffer.concat(chunks as Buffer[]).toString(),
        }),
      ),
    () => res.destroy(),
  );
};

describe('callService', () => {
  it('names the service, and sends method, path, headers and body', async () => {
    handler = echo;
    const answer = await callService('creditservice', '/v1/accounts?limit=1', {
      mesh,
      headers: { 'x-trace': 'a' },
      body: 'text',
    });
    assert.equal(answer.status, 200);
    const seen = (await answer.json()) as {
      method: string;
      url: string;
      headers: Record<string, string>;
      body: string;
    };
    assert.deepEqual([seen.method, seen.url, seen.body], ['POST', '/v1/accounts?limit=1', 'text']);
    assert.deepEqual(
      [
        seen.headers['host'],
        seen.headers['x-photoncloud-service'],
        seen.headers['x-trace'],
        seen.headers['content-length'],
      ],
      ['creditservice', 'creditservice', 'a', '4'],
    );
  });

  it('streams bodies both ways', async () => {
    handler = (req, res) => void req.pipe(res);
    const source = Readable.from([Buffer.from('one '), Buffer.from('two')]);
    const answer = await callService('creditservice', '/', { mesh, method: 'PUT', body: source });
    assert.equal(await answer.text(), 'one two');
    async function* chunks(): AsyncGenerator<Uint8Array> {
      yield await Promise.resolve(Buffer.from('three'));
    }
    assert.equal(await (await callService('creditservice', '/', { mesh, body: chunks() })).text(), 'three');
  });

  it('takes the address from the environment', async () => {
    handler = (_req, res) => void res.end('ok');
    const before = process.env['PHOTONCLOUD_MESH'];
    process.env['PHOTONCLOUD_MESH'] = mesh;
    assert.equal(await (await callService('creditservice', '/')).text(), 'ok');
    delete process.env['PHOTONCLOUD_MESH'];
    assert.equal(await codeOf(callService('creditservice', '/')), 'invalid_argument');
    if (before !== undefined) process.env['PHOTONCLOUD_MESH'] = before;
  });

  it('an error of the called service is a response; an error of the mesh is thrown with its code and message', async () => {
    handler = (_req, res) => void res.writeHead(500).end('mine');
    const answer = await callService('creditservice', '/', { mesh });
    assert.deepEqual([answer.status, await answer.text()], [500, 'mine']);
    const codes: [number, string, string][] = [
      [404, 'unknown_service', 'mesh_unknown_service'],
      [403, 'policy_refused', 'mesh_denied'],
      [503, 'no_endpoint', 'mesh_no_endpoint'],
      [502, 'connect_failed', 'mesh_upstream_failed'],
      [504, 'timeout', 'timeout'],
      [502, 'something_new', 'mesh_upstream_failed'],
    ];
    for (const [status, code, expected] of codes) {
      handler = (_req, res) => void res.writeHead(status, { 'x-photoncloud-error': code }).end(`why ${code}\n`);
      await assert.rejects(
        callService('creditservice', '/', { mesh }),
        (error: PhotonError) =>
          error.code === expected && error.message === `why ${code}` && error.where === 'creditservice/',
      );
    }
  });

  it('times out; can be cancelled before and while the body is read', async () => {
    handler = () => undefined;
    assert.equal(await codeOf(callService('creditservice', '/', { mesh, timeoutMs: 30 })), 'timeout');
    assert.equal(await codeOf(callService('creditservice', '/', { mesh, signal: abortedOnArrival() })), 'aborted');
    assert.equal(await codeOf(callService('creditservice', '/', { mesh, signal: AbortSignal.abort() })), 'aborted');
    handler = (_req, res) => void res.write('begin');
    const stop = new AbortController();
    const answer = await callService('creditservice', '/', { mesh, signal: stop.signal });
    const text = answer.text();
    stop.abort();
    assert.match(await codeOf(text), /^mesh_upstream_failed$/);
  });

  it('a truncated response fails while it is read', async () => {
    handler = (req, res) => {
      res.writeHead(200, { 'content-length': 100 });
      res.write('part', () => req.socket.destroy());
    };
    const answer = await callService('creditservice', '/', { mesh });
    assert.equal(await codeOf(answer.text()), 'mesh_upstream_failed');
  });

  it('a failed request body never looks complete', async () => {
    const arrived = Promise.withResolvers<void>();
    const ended = Promise.withResolvers<boolean>();
    handler = (req) => {
      req.on('error', () => undefined);
      req.on('close', () => ended.resolve(req.complete));
      req.once('data', () => arrived.resolve());
    };
    async function* broken(): AsyncGenerator<Uint8Array> {
      yield Buffer.from('half');
      await arrived.promise;
      throw new Error('source failed');
    }
    assert.equal(await codeOf(callService('creditservice', '/', { mesh, body: broken() })), 'mesh_upstream_failed');
    assert.equal(await ended.promise, false);
  });

  it('refuses invalid names, paths and addresses', async () => {
    const bad: [string, string, CallOptions][] = [
      ['Credit', '/', { mesh }],
      ['a.b', '/', { mesh }],
      ['creditservice', 'v1', { mesh }],
      ['creditservice', '/a b', { mesh }],
      ['creditservice', '/', { mesh: 'https://127.0.0.1' }],
      ['creditservice', '/', { mesh: 'nonsense' }],
    ];
    for (const [name, path, options] of bad)
      assert.equal(await codeOf(callService(name, path, options)), 'invalid_argument');
  });

  it('a failed connection is retried only for idempotent requests; an error of the mesh is not retried', async () => {
    const seen: string[] = [];
    handler = (req, res) => {
      seen.push(req.method ?? '');
      if (seen.length === 1) req.socket.resetAndDestroy();
      else res.end('ok');
    };
    assert.equal(await (await callService('creditservice', '/', { mesh })).text(), 'ok');
    seen.length = 0;
    assert.equal(await codeOf(callService('creditservice', '/', { mesh, body: 'x' })), 'mesh_upstream_failed');
    assert.deepEqual(seen, ['POST']);
    handler = (req, res) => {
      seen.push(req.method ?? '');
      res.writeHead(502, { 'x-photoncloud-error': 'upstream_failed' }).end('tried already\n');
    };
    assert.equal(await codeOf(callService('creditservice', '/', { mesh })), 'mesh_upstream_failed');
    assert.deepEqual(seen, ['POST', 'GET']);
  });

  it('a restarting mesh agent is retried', async (context) => {
    const port = (server.address() as AddressInfo).port;
    handler = (_req, res) => void res.end('back');
    server.closeAllConnections();
    await new Promise((resolve) => server.close(resolve));
    const refused = Promise.withResolvers<void>();
    const onError = (message: unknown): void => {
      if ((message as { error: NodeJS.ErrnoException }).error.code === 'ECONNREFUSED') refused.resolve();
    };
    subscribe('http.client.request.error', onError);
    context.after(() => unsubscribe('http.client.request.error', onError));
    const call = callService('creditservice', '/', { mesh, retries: 6 });
    await Promise.race([refused.promise, call]);
    await new Promise<void>((resolve) => server.listen(port, '127.0.0.1', resolve));
    assert.equal(await (await call).text(), 'back');
  });

  it('unreachable mesh agent: mesh_upstream_failed', async () => {
    assert.equal(
      await codeOf(callService('creditservice', '/', { mesh: 'http://127.0.0.1:1' })),
      'mesh_upstream_failed',
    );
  });
});

describe('meshFetch', () => {
  before(() => {
    process.env['PHOTONCLOUD_MESH'] = mesh;
  });
  after(() => {
    delete process.env['PHOTONCLOUD_MESH'];
  });

  it('accepts and returns what fetch does', async () => {
    handler = (req, res) => {
      res.setHeader('set-cookie', ['a=1', 'b=2']);
      echo(req, res);
    };
    const answer = await meshFetch('http://creditservice.mesh/v1?x=1', {
      method: 'PUT',
      body: '{"a":1}',
      headers: { 'x-trace': 't' },
    });
    assert.deepEqual([answer.status, answer.headers.getSetCookie()], [200, ['a=1', 'b=2']]);
    const seen = (await answer.json()) as {
      method: string;
      url: string;
      headers: Record<string, string>;
      body: string;
    };
    assert.deepEqual([seen.method, seen.url, seen.headers['x-trace'], seen.body], ['PUT', '/v1?x=1', 't', '{"a":1}']);
    assert.equal(seen.headers['content-length'], '7');
  });

  it('names the port of the URL', async () => {
    handler = echo;
    const { headers } = (await (await meshFetch('http://auth.mesh:9300/')).json()) as {
      headers: Record<string, string>;
    };
    assert.deepEqual([headers['host'], headers['x-photoncloud-service']], ['auth:9300', 'auth']);
  });

  it('streams bodies, and supports responses without one', async () => {
    handler = (req, res) => void req.pipe(res);
    const body = Readable.toWeb(Readable.from([Buffer.from('one '), Buffer.from('two')])) as ReadableStream;
    assert.equal(
      await (await meshFetch('http://creditservice/', { method: 'POST', body, duplex: 'half' })).text(),
      'one two',
    );
    handler = (_req, res) => void res.writeHead(204).end();
    assert.equal((await meshFetch('http://creditservice/')).body, null);
  });

  it('fails as callService does, also when aborted', async () => {
    handler = (_req, res) => void res.writeHead(404, { 'x-photoncloud-error': 'unknown_service' }).end('none\n');
    assert.equal(await codeOf(meshFetch('http://nosuch/')), 'mesh_unknown_service');
    assert.equal(await codeOf(meshFetch('http://creditservice/', { signal: abortedOnArrival() })), 'aborted');
    assert.equal(await codeOf(meshFetch('https://creditservice/')), 'invalid_argument');
  });
});
