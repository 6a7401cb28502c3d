// The compose files in examples/compose, which are like those of well-known apps.
import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { after, test } from 'node:test';
import { convertCompose } from '#compose/convert.ts';
import { describeFinding } from '#compose/file/findings.ts';
import { parseManifests } from '#ops/apply/manifest.ts';
import { inputOf, packBundle } from '#compose/bundle.ts';
import { readLocal } from '#cli/compose-bundle.ts';
import { runHere } from '#cli/testing/run.ts';

const directory = mkdtempSync(join(tmpdir(), 'photoncloud-compose-'));
after(() => rmSync(directory, { recursive: true }));

/** Ports that images declare, by a part of their name. */
const exposed: Readonly<Record<string, number[]>> = {
  'machine-learning': [3003],
  meta: [8080],
  nextcloud: [9000],
  postgres: [5432],
  redis: [6379],
  valkey: [6379],
};

/** The port of each service; without one, nothing calls it. */
const stacks: Readonly<Record<string, Record<string, number | undefined>>> = {
  authentik: { postgresql: 5432, server: 9000, worker: undefined },
  immich: { 'immich-server': 2283, 'immich-machine-learning': 3003, redis: 6379, database: 5432 },
  mastodon: { db: 5432, redis: 6379, web: 3000, streaming: 4000, sidekiq: undefined },
  n8n: { postgres: 5432, redis: 6379, n8n: 5678, 'n8n-worker': 5679, 'n8n-runner': undefined, 'n8n-worker-runner': undefined },
  nextcloud: { db: 5432, redis: 6379, app: 9000, web: 80, cron: undefined },
  paperless: { broker: 6379, db: 5432, webserver: 8000, gotenberg: 3000, tika: 9998 },
  plausible: { 'plausible-db': 5432, 'plausible-events-db': 8123, plausible: 8000 },
  supabase: {
    studio: 3000,
    kong: 8000,
    auth: 9999,
    rest: 3000,
    realtime: 4000,
    storage: 5000,
    imgproxy: 5001,
    meta: 8080,
    functions: 9000,
    analytics: 4000,
    db: 5432,
    vector: 9001,
    supavisor: 5432,
  },
};

/** Further ports, by stack and service. */
const extra: Readonly<Record<string, Record<string, number[]>>> = {
  authentik: { server: [9443] },
  n8n: { n8n: [5679] },
  supabase: { kong: [8443], supavisor: [6543, 4000] },
};

test('there is an expectation for each example', () => {
  assert.deepEqual(readdirSync('examples/compose').sort(), Object.keys(stacks).sort());
});

for (const [stack, ports] of Object.entries(stacks)) {
  test(`${stack} is converted as it is`, () => {
    const from = resolve('examples/compose', stack);
    const images = new Map<string, number[]>();
    const names = stack === 'plausible' ? ['compose.yaml', 'compose.override.yaml'] : ['compose.yaml'];
    const machine = { home: '/home/anna', variables: new Map<string, string>(), read: readLocal };
    const { bundle } = packBundle({ names, directory: from, env_files: [], profiles: [] }, machine, undefined);
    const input = { ...inputOf(bundle), exposed: images, environment: 'prod' as const };
    for (const image of convertCompose(input).unknownPorts)
      images.set(image, Object.entries(exposed).find(([part]) => image.includes(part))?.[1] ?? []);
    const { findings, policies, services } = convertCompose(input);
    assert.deepEqual(findings.filter(({ effect }) => effect === 'refused').map(describeFinding), []);
    assert.deepEqual(Object.fromEntries(services.map((service) => [service.name, service.ports.tcp])), ports);
    const others = services.flatMap(({ extra_ports: more, name }) => (more ? [[name, more.map(({ port }) => port)]] : []));
    assert.deepEqual(Object.fromEntries(others), extra[stack] ?? {});
    const deployed = convertCompose({ ...input, stack }).services;
    assert.deepEqual(
      deployed.map(({ ports: own }) => own),
      services.map(({ ports: own }) => own),
    );
    assert.ok(deployed.every(({ name }) => name.startsWith(`${stack}-`)));
    const documents = [
      ...services.map((record) => ({ ...record, kind: 'Service' })),
      ...policies.map((record) => ({ ...record, kind: 'MTLSPolicy' })),
    ];
    assert.equal(parseManifests([{ file: stack, text: JSON.stringify(documents) }], { clusterId: 'prod' }).length, documents.length);
  });
}

test('compose convert prints documents for apply, and its findings to stderr', async () => {
  const file = join(directory, 'compose.yaml');
  writeFileSync(
    file,
    'services:\n  web: { image: "web:$TAG", ports: ["80:8080"], uts: host }\n  job: { image: a, healthcheck: { disable: true }, entrypoint: a }\n',
  );
  const run = (...args: string[]) => runHere(['compose', 'convert', '-f', file, ...args], { env: { TAG: '1' } });
  const { ended, printed } = run('--environment', 'prod');
  assert.equal(await ended, 0);
  assert.match(printed.err, /compose.yaml:2: web: uts is ignored: .*\n.*compose.yaml:3: job: no port is known/);
  const inStack = run('--stack', 'shop');
  assert.equal(await inStack.ended, 0);
  assert.match(inStack.printed.out, /^name: shop-web\n[^]*^stack: shop\n/m);
  const manifests = parseManifests([{ file: 'stdin', text: printed.out }], { clusterId: 'prod' });
  assert.deepEqual(
    manifests.map(({ name }) => name),
    ['service/web', 'service/job', 'policy/job-to-web'],
  );
  assert.match(printed.out, /^kind: Service\nname: web\nports:\n {2}tcp: 8080\nprotocol: tcp\n/);
  assert.doesNotMatch(printed.out, /mod_revision|protocol: tcp[^]*protocol: tcp/);

  writeFileSync(file, 'services:\n  web: { image: web, runtime: other }\n');
  const refused = run();
  assert.equal(await refused.ended, 2);
  assert.equal(refused.printed.out, '');
  assert.match(refused.printed.err, /compose.yaml:2: web: runtime is refused/);
  const missing = runHere(['compose', 'convert', '-f', join(directory, 'none.yaml')], { env: {} });
  assert.equal(await missing.ended, 2);
  assert.match(missing.printed.err, /none.yaml:1: .* is refused: the file does not exist/);
});

test("compose convert finds the ports of images that this machine's Docker has", async () => {
  const file = join(directory, 'built.yaml');
  writeFileSync(file, 'name: shop\nservices:\n  web: { build: ./web }\n');
  const socket = join(directory, 'docker.sock');
  const engine = createServer(({ url }, answer) => {
    const isKnown = url === '/images/localhost/shop-web:latest/json';
    answer.writeHead(isKnown ? 200 : 404).end(JSON.stringify({ Config: { ExposedPorts: { '8080/tcp': {} } } }));
  }).listen(socket);
  const { ended, printed } = runHere(['compose', 'convert', '-f', file], { env: { DOCKER_HOST: `unix://${socket}` } });
  assert.equal(await ended, 0, printed.err);
  engine.close();
  assert.match(printed.out, /ports:\n {2}tcp: 8080\n/);
});
