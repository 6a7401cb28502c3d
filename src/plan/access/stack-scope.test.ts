import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Service } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { Owners } from './owners.ts';
import { StackScope } from './stack-scope.ts';

function serviceOf(stack: string, name: string, hosts: string[]): Service {
  const routes = hosts.map((host) => ({ host }));
  return { name: `${stack}-${name}`, stack, protocol: 'http', ports: { http: 80 }, routes, run: { image: 'web:1' } };
}

function put(owners: Owners, record: Service): void {
  const key = keyOf('demo', 'service', record.name);
  const entry = { key, record, createRevision: 1, modRevision: 1, lease: '0', unknown: [] };
  owners.put({ ok: true, kind: 'service', ids: { name: record.name }, entry });
}

test('the check of a claim reads no service that has nothing to do with it', () => {
  const owners = new Owners();
  let reads = 0;
  const counted: ProxyHandler<Service> = {
    get(service, field: keyof Service) {
      reads++;
      return service[field];
    },
  };
  for (let at = 0; at < 100; at++) put(owners, new Proxy(serviceOf('blog', `s${at}`, [`${at}.blog.example`]), counted));

  reads = 0;
  const refusal = new StackScope(['shop'], owners).serviceRefusal(
    serviceOf('shop', 'web', ['shop.example']),
    undefined,
  );
  assert.deepEqual([refusal, reads], [undefined, 0]);
});

test('a host name is taken with its wildcard, and free again after a change or a deletion', () => {
  const owners = new Owners();
  const isFree = (host: string): boolean =>
    new StackScope(['shop'], owners).serviceRefusal(serviceOf('shop', 'web', [host]), undefined) === undefined;
  const hosts = ['a.one.example', 'b.one.example', '*.one.example', 'a.two.example'];

  put(owners, serviceOf('blog', 'web', ['a.one.example']));
  assert.deepEqual(hosts.map(isFree), [false, true, false, true]);
  put(owners, serviceOf('blog', 'web', ['*.two.example']));
  assert.deepEqual(hosts.map(isFree), [true, true, true, false]);
  owners.delete(keyOf('demo', 'service', 'blog-web'), { kind: 'service', ids: { name: 'blog-web' } });
  assert.deepEqual(hosts.map(isFree), [true, true, true, true]);
});
