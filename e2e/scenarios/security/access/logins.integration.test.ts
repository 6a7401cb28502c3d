// The commands for logins, for operators that are connected to a secured store.
import assert from 'node:assert/strict';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { after, before, test } from 'node:test';
import { type BrowserSession, loginPaths, operationPath, sessionKeyHeader } from '#api/user-protocol.ts';
import { doublingBundle } from '#controller/api/users/testing/doubling.ts';
import { type Cluster, logIn, startCluster } from '#testing/cluster.ts';
import { eventually } from '#e2e/scenarios/support.ts';
import type { CredentialSummary } from '#ops/access/logins.ts';
import { secureStore } from '#e2e/scenarios/security/securing.ts';

let cluster: Cluster;

async function must(args: string[], input?: string): Promise<string> {
  const { code, stderr, stdout } = await cluster.ctl(args, input);
  assert.equal(code, 0, `${args.join(' ')}: ${stdout}${stderr}`);
  return stdout.trim();
}

const credentials = (...flags: string[]) =>
  must(['cluster', 'store', 'credentials', '--ca-dir', join(cluster.dir, 'ca'), ...flags]);

function post(url: URL, body: object, headers = {}): Promise<IncomingMessage> {
  const options = {
    method: 'POST',
    headers: { 'content-type': 'application/json', ...headers },
    rejectUnauthorized: false,
    agent: false,
  };
  return new Promise((resolve, reject) => {
    request(url, options, resolve).on('error', reject).end(JSON.stringify(body));
  });
}

/**
 * Opens the link of `dashboard`. Returns a function that gives the status of a request, by default with that session.
 */
async function browse(flags: string[]): Promise<(headers?: object) => Promise<number | undefined>> {
  const link = new URL(await must([...flags, 'dashboard']));
  const login = await post(new URL(loginPaths.link, link), { token: link.hash.slice(1) });
  const session = {
    cookie: login.headers['set-cookie']?.[0]?.split(';')[0],
    [sessionKeyHeader]: ((await json(login)) as BrowserSession).key,
  };
  return async (headers = session) =>
    (await post(new URL(operationPath('listSessions'), link), {}, headers)).resume().statusCode;
}

before(async () => {
  cluster = await startCluster({ name: 'logins', environment: 'prod', nodes: 0, caddy: false, isDirect: true });
  await secureStore(cluster);
  await eventually(cluster, 'a controller', () => must(['secret', 'public-key']));
});
after(() => cluster.stop());

test("a viewer's link has the viewer's role, and its session ends with the token", async () => {
  const flags = await logIn(cluster, 'viewer');
  const status = await browse(flags);
  const sessions = await cluster.ctlJson<CredentialSummary[]>([...flags, 'session', 'list']);
  assert.deepEqual([await status(), sessions.map(({ roles }) => roles)], [200, [[{ role: 'viewer' }]]]);
  assert.match((await cluster.ctl([...flags, 'get', 'credential'])).stderr, /denied|may not/);
  assert.match(
    (await cluster.ctl([...flags, 'token', 'create', '--role', 'viewer'])).stderr,
    /needs the role operator/,
  );
  const [token] = await cluster.ctlJson<CredentialSummary[]>(['token', 'list']);
  await must(['user', 'token', 'revoke', token?.id ?? '']);
  assert.equal(await status(), 401);
});

test("an admin's session ends if its certificate gets the role operator, and an operator's with its certificate", async () => {
  const flags = ['--config', join(cluster.dir, 'vera', 'config.toml')];
  for (const end of [['--role', 'operator'], ['--revoke']]) {
    await credentials(
      '--name',
      'vera',
      '--role',
      end.includes('--revoke') ? 'operator' : 'admin',
      '--out',
      join(cluster.dir, 'vera'),
    );
    const status = await browse(flags);
    assert.equal(await status(), 200);
    await credentials('--name', 'vera', ...end, '--out', join(cluster.dir, 'vera'));
    assert.equal(await status(), 401);
  }
});

test('disabling and deleting a user revoke its tokens and its certificate on request, through the API and directly', async (t) => {
  const as = (name: string): string[] => ['--config', join(cluster.dir, name, 'config.toml')];
  await credentials('--name', 'root', '--role', 'admin', '--out', join(cluster.dir, 'root'));
  const throughApi = await logIn(cluster, 'admin', ...as('root'));
  // The commands of later tests would use a context of this name.
  t.after(() => must(['user', 'context', 'delete', 'admin']));

  for (const [name, admin, verb] of [
    ['ines', throughApi, 'disable'],
    ['jon', as('root'), 'delete'],
  ] as const) {
    await must([...admin, 'user', 'invite', name, '--role', 'operator']);
    await credentials('--name', name, '--role', 'operator', '--out', join(cluster.dir, name));
    await must([...as(name), 'user', 'token', 'create', '--role', 'viewer', '--name', `of-${name}`]);
    const access = async (): Promise<boolean[]> => [
      (await must([...admin, 'user', 'token', 'list'])).includes(`of-${name}`),
      (await cluster.ctl([...as(name), 'get', 'node'])).code === 0,
      (await credentials('--list')).includes(name),
    ];

    if (verb === 'delete') await must([...admin, 'user', 'disable', name]);
    const { stderr } = await cluster.ctl([...admin, 'user', verb, name]);
    const offer = 'To revoke these tokens and the certificate for the store';
    assert.match(stderr, new RegExp(`${offer}: photoncloud-ctl user ${verb} ${name} --revoke-created`));
    assert.deepEqual(await access(), [true, true, true]);

    const revoked = await must([...admin, 'user', verb, name, '--revoke-created']);
    assert.match(revoked, /are revoked: pipeline\/of-\w+\nIts certificate for the store is revoked/);
    assert.deepEqual(await access(), [false, false, false]);
  }
});

test('the built controller converts compose files in its worker, and outlives one that exhausts it', async () => {
  const url = new URL(operationPath('convertBundle'), await must(['dashboard']));
  const authorization = `Bearer ${await must(['user', 'token', 'create', '--role', 'viewer', '--name', 'reader'])}`;
  const files = { '/a.yaml': { kind: 'file', text: 'services: {a: {image: a}}' } };
  const statusOf = async (bundle: object) => (await post(url, { bundle }, { authorization })).statusCode;
  assert.deepEqual([await statusOf(doublingBundle), await statusOf({ ...doublingBundle, files })], [413, 200]);
});

test('the first operator creates and revokes a token, applies the OIDC settings, and loses its session with its access', async () => {
  const status = await browse([]);
  const authorization = `Bearer ${await must(['user', 'token', 'create', '--role', 'deployer', '--ttl', '1h', '--name', 'ci'])}`;
  const [, id = ''] = /^(\w+) .* deployer +ci /m.exec(await must(['user', 'token', 'list'])) ?? [];
  assert.deepEqual([await status(), await status({ authorization })], [200, 200]);
  await must(['user', 'token', 'revoke', id]);
  assert.equal(await status({ authorization }), 401);
  const settings = {
    kind: 'OidcSettings',
    issuer: 'https://login.example',
    client_id: 'cloud',
    roles: [{ group: 'ops', role: 'viewer' }],
  };
  await must(['apply', '-f', '-'], JSON.stringify(settings));
  assert.match(await must(['get', 'oidc']), /login\.example +cloud +ops/);
  await credentials('--revoke');
  assert.equal(await status(), 401);
});
