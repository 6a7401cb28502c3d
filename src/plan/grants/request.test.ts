import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Service } from '#model/core/generated.ts';
import { workloadOfService } from './grants.ts';
import { accessRequestOf } from './request.ts';
import { nothingReserved } from './reserved.ts';

const url = 'database.main.web.url';
const token = 'token';

function idOf(versions: Record<string, string>, supplied: string[], image = 'web:1'): string {
  const secrets = [url, token].map((name, at) => ({ name, env: `S${at}`, version: versions[name] ?? 'a' }));
  const run = { image, network: 'host', secrets } as const;
  const after: Service = {
    name: 'web',
    protocol: 'http',
    ports: { http: 80 },
    databases: [{ server: 'main', env: 'S0' }],
    run,
  };
  const { access, spec = '' } = workloadOfService(after, nothingReserved);
  const change = { after, grant: undefined, othersSecrets: [], reserved: nothingReserved };
  const ids = supplied.map((name) => ({ scope: '_', name }));
  return accessRequestOf({ service: 'web', access, spec_sha256: spec }, change, ids).id;
}

test('a confirmation holds for any password of a new database, but for no other change of a secret or of the image', () => {
  const both = [url, token];
  assert.equal(idOf({ [url]: 'b' }, both), idOf({}, both));
  assert.notEqual(idOf({ [url]: 'b' }, [token]), idOf({}, [token]));
  assert.notEqual(idOf({ [token]: 'b' }, both), idOf({}, both));
  assert.notEqual(idOf({}, both, 'web:2'), idOf({}, both));
});
