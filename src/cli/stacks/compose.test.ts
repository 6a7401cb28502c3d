// The compose files in examples/compose, which are like those of well-known apps.
import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { after, test } from 'node:test';
import { convertCompose } from '#compose/convert.ts';
import { describeFinding } from '#compose/file/findings.ts';
import { declaredPortsOf } from '#model/network/ports.ts';
import { parseManifests } from '#ops/write/manifest.ts';
import { composeInputOf, packBundle } from '#compose/bundle.ts';
import { readLocal } from './compose-bundle.ts';
import { runHere } from '#cli/testing/run.ts';

const directory = mkdtempSync(join(tmpdir(), 'photoncloud-compose-'));
after(() => rmSync(directory, { recursive: true }));

/** The ports that each file declares, the main one first. */
const stacks: Readonly<Record<string, Record<string, number[]>>> = {
  authentik: { server: [9000, 9443] },
  immich: { 'immich-server': [2283] },
  mastodon: { web: [3000], streaming: [4000] },
  n8n: { n8n: [5678] },
  nextcloud: { web: [80] },
  paperless: { webserver: [8000] },
  plausible: { plausible: [8000] },
  supabase: { kong: [8000, 8443], supavisor: [5432, 6543] },
};

test('there is an expectation for each example', () => {
  assert.deepEqual(readdirSync('examples/compose').sort(), Object.keys(stacks).sort());
});

for (const [stack, ports] of Object.entries(stacks)) {
  test(`${stack} is converted as it is`, () => {
    const from = resolve('examples/compose', stack);
    const names = stack === 'plausible' ? ['compose.yaml', 'compose.override.yaml'] : ['compose.yaml'];
    const machine = { home: '/home/anna', variables: new Map<string, string>(), read: readLocal };
    const { bundle } = packBundle({ names, directory: from, env_files: [], profiles: [] }, machine, undefined);
    const input = composeInputOf(bundle);
    const { findings, services } = convertCompose(input);
    assert.deepEqual(findings.filter(({ effect }) => effect === 'refused').map(describeFinding), []);
    const declared = services
      .map((service) => [service.name, declaredPortsOf(service)] as const)
      .filter(([, own]) => own.length > 0);
    assert.deepEqual(Object.fromEntries(declared), ports);
    const deployed = convertCompose({ ...input, stack }).services;
    assert.deepEqual(
      deployed.map(({ ports: own }) => own),
      services.map(({ ports: own }) => own),
    );
    assert.ok(deployed.every(({ name }) => name.startsWith(`${stack}-`)));
    const documents = services.map((record) => ({ ...record, kind: 'Service' }));
    assert.equal(
      parseManifests([{ file: stack, text: JSON.stringify(documents) }], { clusterId: 'prod' }).length,
      documents.length,
    );
  });
}

test('compose convert prints documents for apply, and its findings to stderr', async () => {
  const file = join(directory, 'compose.yaml');
  writeFileSync(
    file,
    'services:\n  web: { image: "web:$TAG", ports: ["80:8080"], uts: host }\n  job: { image: a, healthcheck: { disable: true }, entrypoint: a }\n',
  );
  const run = (...args: string[]) => runHere(['stack', 'convert', '-f', file, ...args], { env: { TAG: '1' } });
  const { ended, printed } = run();
  assert.equal(await ended, 0);
  assert.match(printed.err, /compose.yaml:2: web: uts is ignored: .*\n.*compose.yaml:3: job: no port is known/);
  const inStack = run('--stack', 'shop');
  assert.equal(await inStack.ended, 0);
  assert.match(printed.err, /share no network.*add --stack NAME/);
  assert.doesNotMatch(inStack.printed.err, /share no network/);
  assert.match(inStack.printed.out, /^name: shop-web\n[^]*^stack: shop\n/m);
  const manifests = parseManifests([{ file: 'stdin', text: printed.out }], { clusterId: 'prod' });
  assert.deepEqual(
    manifests.map(({ name }) => name),
    ['service/web', 'service/job'],
  );
  assert.match(printed.out, /^kind: Service\nname: web\nports:\n {2}tcp: 8080\nprotocol: tcp\n/);
  assert.doesNotMatch(printed.out, /mod_revision|protocol: tcp[^]*protocol: tcp/);

  writeFileSync(file, 'services:\n  web: { image: web, runtime: other }\n');
  const refused = run();
  assert.equal(await refused.ended, 2);
  assert.equal(refused.printed.out, '');
  assert.match(refused.printed.err, /compose.yaml:2: web: runtime is refused/);
  const missing = runHere(['stack', 'convert', '-f', join(directory, 'none.yaml')], { env: {} });
  assert.equal(await missing.ended, 2);
  assert.match(missing.printed.err, /none.yaml:1: .* is refused: the file does not exist/);
});
