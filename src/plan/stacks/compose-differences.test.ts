import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Run, Service } from '#model/core/generated.ts';
import { requestedDatabasesOf, urlSecretOf } from '#model/databases/requests.ts';
import { jobNameOf } from '#plan/databases/records.ts';
import { composeDifferences, describeComposeDifference, withComposeKey } from './compose-differences.ts';

const digest = (digit: string): string => `sha256:${digit.repeat(64)}`;

function web(run: Run = {}, fields: Partial<Service> = {}): Service {
  const base = { name: 'blog-web', stack: 'blog', protocol: 'tcp', ports: {}, health: { type: 'image' } } as const;
  return { ...base, run: { image: 'wordpress:6.5', restart_policy: 'on-failure', ...run }, ...fields };
}

const linesOf = (before: Service | undefined, after: Service): string[] =>
  composeDifferences(before, after).map(describeComposeDifference);

const withVariables = (version: string, variables: Record<string, string>): Service =>
  web({ secrets: [{ name: 'compose.env.blog-web', version, variables }] });

test('a changed field is named by its key in the compose file, with its value as the file has it', () => {
  const after = web(
    {
      image: 'wordpress:6.6',
      pinned_image: `wordpress:6.6@${digest('1')}`,
      restart_policy: 'always',
      publish: [
        { host_port: 8080, port: 80 },
        { address: '::1', port: 53, protocol: 'udp' },
      ],
      volumes: [{ source: 'blog_html', target: '/html', read_only: true }],
      labels: { team: 'a' },
    },
    {
      protocol: 'http',
      ports: { http: 80 },
      replicas: 3,
      after_started: ['blog-db'],
      health: { command: ['true'], interval_s: 30 },
      resources: { memory_bytes: 2 ** 29 },
      routes: [{ host: 'blog.example', path: '/a', tls: 'off' }],
    },
  );
  assert.deepEqual(linesOf(web(), after), [
    'image: wordpress:6.5 → wordpress:6.6',
    'restart: always added',
    'ports: 8080:80 added',
    'ports: [::1]::53/udp added',
    'volumes: html:/html:ro added',
    'labels.team: a added',
    'expose: 80 added',
    'healthcheck.test: true added',
    'healthcheck.interval: 30s added',
    'deploy.replicas: 1 → 3',
    'depends_on: db added',
    'deploy.resources.limits.memory: 512 MiB added',
    'x-photoncloud.routes: blog.example/a (tls: off) added',
  ]);
});

test('a list shows only the entries that differ, and a field without a key has its path', () => {
  const withPort = (port: number): Run => ({ publish: [{ port: 22 }, { host_port: port, port: 80 }] });
  assert.deepEqual(linesOf(web(withPort(81), { drain_s: 3 }), web(withPort(82), { update: { canary: 1 } })), [
    'ports: 81:80 → 82:80',
    'x-photoncloud.update.canary: 1 added',
    'x-photoncloud.drain_s: 3 removed',
  ]);
});

test('environment variables and secrets are named without values, versions and fingerprints', () => {
  const before = withVariables('1', { SAME: 'aa', MODE: 'bb', GONE: 'cc' });
  assert.deepEqual(linesOf(before, withVariables('2', { SAME: 'aa', MODE: 'dd', NEW: 'ee' })), [
    'environment.MODE: changed',
    'environment.NEW: added',
    'environment.GONE: removed',
  ]);

  const withValue = (value: string): Service =>
    web({
      env: { PLAIN: value },
      secrets: [{ name: 'compose.secret.key', target: '/run/secrets/key', version: value }],
      post_start: [{ command: ['init'], env: { TOKEN: value } }],
    });
  assert.deepEqual(linesOf(withValue('one'), withValue('two')), [
    'environment.PLAIN: changed',
    'secrets: key has new content or settings',
    'post_start: command: init changed',
  ]);
});

test('a built image and a sent directory are named as in the file, without their digests', () => {
  const built = (digit: string): Service => {
    const content = digit.repeat(64);
    const volume = { source: `blog_site.sha-${content.slice(32)}`, target: '/www', origin: 'blog:./site', content };
    return web({ image: digest(digit), volumes: [volume] }, { metadata: { 'photoncloud.built_as': 'blog-web' } });
  };
  assert.deepEqual(linesOf(built('1'), built('2')), [
    'image: blog-web was built again',
    'volumes: ./site:/www has new content or settings',
  ]);
  assert.deepEqual(linesOf(undefined, built('1')), ['image: blog-web', 'volumes: ./site:/www']);
});

test('what follows from a managed database is left out', () => {
  const databases = [{ server: 'main', env: 'URL' }];
  const [database] = requestedDatabasesOf(web({}, { databases }));
  assert.ok(database);
  const secrets = [{ name: urlSecretOf(database).name, env: 'URL' }];
  const after = web({ secrets }, { databases, after: [jobNameOf(database)] });
  assert.deepEqual(linesOf(withVariables('1', { URL: 'aa' }), after), []);
});

test('a note that begins with the path of a field gets its key', () => {
  assert.deepEqual(['$.replicas: a', '$.routes[1]: b', '$.run.volumes: c', 'd $.replicas: e'].map(withComposeKey), [
    'deploy.replicas: a',
    'x-photoncloud.routes[1]: b',
    'volumes: c',
    'd $.replicas: e',
  ]);
});
