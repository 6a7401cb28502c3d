// Every example in the guides and in examples/ deploys without a warning, in a cluster that has what its page presumes.
import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { test } from 'node:test';
import { parseAllDocuments } from 'yaml';
import { readLocal } from '#cli/stacks/compose-bundle.ts';
import { packBundle } from '#compose/bundle.ts';
import { describeFinding } from '#compose/file/findings.ts';
import { keyOf } from '#model/core/keys.ts';
import { type Consent, GrantNeeded } from '#ops/write/grant-requests.ts';
import * as ops from '#ops/index.ts';
import type { Written } from '#ops/store/written.ts';
import { imagesOf, MemoryAgents, putAlive } from '#ops/testing/agents.ts';
import { collect, opContext, putAs } from '#ops/testing/context.ts';

const root = join(import.meta.dirname, '..');
const read = (path: string): string => readFileSync(join(root, path), 'utf8');
const imageId = `sha256:${'a'.repeat(64)}`;
const app = { kind: 'Service', name: 'app', protocol: 'http', ports: { http: 8080 }, run: { image: 'example/app:1' } };
const meta = { cluster_id: 'demo', created_at: '2026-11-01T00:00:00Z', mesh_access: 'deny' };

type Cluster = Awaited<ReturnType<typeof startCluster>>;

/** A cluster as `install` leaves it. The operator works on node-1. */
async function startCluster(environment = 'prod') {
  const context = opContext();
  await putAs(context, keyOf('demo', 'cluster'), { ...meta, environment });
  const agents = new MemoryAgents();
  for (const number of ['1', '2', '3']) {
    const id = `node-${number}`;
    const node = { node_id: id, ip: `10.0.0.1${number}`, roles: ['worker', 'ingress'] };
    const reported = {
      machine_id: number.repeat(32),
      api_port: 9102,
      last_heartbeat: meta.created_at,
      images: [imageId],
    };
    await putAs(context, keyOf('demo', 'node', id), { ...node, ...reported });
    await putAlive(context, id);
    agents.nodes[id] = {};
  }
  const directories = {
    measure: assert.fail,
    read: assert.fail,
    isMissing: async () => false,
    writers: async () => [],
  };
  return { ...context, directories, openAgents: agents.openAgents };
}

const notesOf = (written: readonly Pick<Written, 'error' | 'id' | 'notes'>[]): string[] =>
  written.flatMap(({ error, id, notes = [] }) =>
    [...notes, ...(error ? [error.message] : [])].map((note) => `${id}: ${note}`),
  );

/** As `--allow-host-access`. */
function withConsent<T>(write: (consent: Consent) => Promise<T>): Promise<T> {
  return write({}).catch((thrown: unknown) => {
    if (thrown instanceof GrantNeeded) return write({ confirmed: thrown.requests.map(({ id }) => id) });
    throw thrown;
  });
}

/** Returns the warnings of `apply`. */
async function apply(cluster: Cluster, ...documents: object[]): Promise<string[]> {
  const sources = [{ file: 'example.json', text: JSON.stringify(documents) }];
  return notesOf(await withConsent((consent) => ops.applyDocuments(cluster, { sources, ...consent })));
}

/** Each file with a job or with `post_start` gets a note on how that runs. */
const unavoidableNote = /: (the job: other services wait|post_start: )/;

/** Returns the warnings of `stack deploy`. `text`: that of the only file, if it is not on the disk. */
async function deploy(
  cluster: Cluster,
  stack: string,
  paths: readonly string[],
  texts: readonly string[] = [],
): Promise<string[]> {
  const request = {
    names: paths.map((path) => basename(path)),
    directory: dirname(paths[0] ?? ''),
    env_files: [],
    profiles: [],
  };
  const variables = new Map([
    ...['PASSWORD', 'ANNA_PASSWORD', 'BEN_PASSWORD', 'APP_PASSWORD'].map((name) => [name, 'a password'] as const),
    ['SOURCE_COMMIT', 'a'.repeat(40)],
  ]);
  const readFile: typeof readLocal = (path) => {
    const text = texts[paths.indexOf(path)];
    return text === undefined ? readLocal(path) : { kind: 'file', text };
  };
  const { builds, bundle, images } = packBundle(request, { home: '/home/anna', variables, read: readFile }, stack);
  const built = Object.fromEntries(builds.map(({ image }) => [image, imageId]));
  const whole = {
    ...bundle,
    built,
    machine_id: '1'.repeat(32),
    image_volumes: Object.fromEntries(images.map((image) => [image, []])),
  };
  const context = { ...cluster, findImage: imagesOf(built) };
  const { events } = await withConsent((consent) =>
    collect(ops.deployStack(context, { stack, bundle: whole, ...consent })),
  );
  const messages = events.flatMap((event) => {
    if (event.type === 'finding') return describeFinding(event);
    if (event.type === 'planned') return notesOf(event.changes);
    return event.type === 'warning' ? event.message : [];
  });
  return messages.filter((message) => !unavoidableNote.test(message));
}

/** Each service with both a route and data gets this note. */
const fileServerNote = /^samba-\w+ has a short downtime at each update/;

for (const file of globSync('examples/**/compose.yaml', { cwd: root }))
  test(`${file} deploys without a warning`, async () => {
    const paths = [file, ...globSync(join(dirname(file), 'compose.override.yaml'), { cwd: root })].map((path) =>
      join(root, path),
    );
    const cluster = await startCluster();
    const warnings = async (): Promise<string[]> =>
      (await deploy(cluster, basename(dirname(file)), paths)).filter((warning) => !fileServerNote.test(warning));
    assert.deepEqual(await warnings(), []);
    assert.deepEqual(await warnings(), []);
  });

type Document = Record<string, unknown>;

const documentsOf = (text: string): Document[] =>
  parseAllDocuments(text).map((document) => document.toJS() as Document);

/** Adds what the pages take for granted: these services, secrets, and a database server. */
async function furnish(cluster: Cluster): Promise<void> {
  await apply(cluster, ...['back', 'db', 'shop', 'vault'].map((name) => ({ ...app, name })));
  for (const name of ['admins', 'db-password', 'dns-token', 'api-token', 'ca.crt', 'oidc-client'])
    await ops.setSecret(cluster, { name, value: btoa('a value') });
  await ops.createDatabaseServer(cluster, {
    image: 'postgres:17',
    name: 'main',
    resources: { cpu_millicores: 1000, memory_bytes: 2 ** 30 },
  });
}

/** Puts a few fields into the record that their page talks about. */
function recordWith(fields: Document): Document {
  if (['acme', 'ingress', 'floating_address'].some((name) => name in fields))
    return { kind: 'Cluster', ...meta, environment: 'prod', ...fields };
  if ('volumes' in fields) return { ...app, run: { ...app.run, ...fields } };
  const { routes = [], run = {} } = fields as { routes?: Document[]; run?: Document };
  const hasData = 'backup' in fields || 'recover' in fields;
  const hasStreams = routes.some((route) => 'listen' in route);
  return {
    ...app,
    ...(hasStreams && { name: 'shop-app', stack: 'shop', protocol: 'tcp', ports: { tcp: 5432 }, udp_ports: [53] }),
    ...fields,
    run: {
      ...(!('driver' in run) && app.run),
      ...(hasData && { image: 'postgres:17', volumes: [{ source: 'data', target: '/data' }] }),
      ...run,
    },
  };
}

/** Deploys the compose file of a page. One with `!override` changes a file that has a published port and a route. */
async function deployExample(cluster: Cluster, text: string): Promise<string[]> {
  if (!text.includes('!override')) return deploy(cluster, 'shop', ['/srv/shop/compose.yaml'], [text]);
  const web = { image: 'web', ports: ['8080:8080'], 'x-photoncloud': { routes: [{ host: 'shop.example.org' }] } };
  await ops.setSecret(cluster, { name: 'testers', stack: 'shop', value: btoa('a value') });
  return deploy(
    cluster,
    'shop',
    ['/srv/shop/compose.yaml', '/srv/shop/other.yaml'],
    [JSON.stringify({ services: { web } }), text],
  );
}

/** These configure Prometheus. */
const isForeign = (first: Document): boolean => 'groups' in first || 'scrape_configs' in first;

for (const file of globSync('examples/*.yaml', { cwd: root }).filter(
  (file) => !documentsOf(read(file)).some(isForeign),
))
  test(`${file} is applied without a warning`, async () => {
    const cluster = await startCluster('dev');
    await furnish(cluster);
    if (file === 'examples/policies.yaml') await apply(cluster, ...documentsOf(read('examples/services.yaml')));
    assert.deepEqual(await apply(cluster, ...documentsOf(read(file))), []);
  });

test("the README's commands for etcdctl are those of the guide", () => {
  const commandsIn = (page: string): string[] => read(page).match(/^(etcdctl |P=).*/gm) ?? [];
  const inGuide = new Set(commandsIn('docs/guides/etcdctl.md'));
  const inReadme = new Set(commandsIn('README.md'));
  assert.notEqual(inReadme.size, 0);
  assert.deepEqual([...inReadme.difference(inGuide)], []);
});

/** Blocks of YAML, and here-documents. */
const examplePattern = /^ *```ya?ml\n(?<block>.*?)^ *```|<<(\w+)\n(?<here>.*?)^\2$/gms;

for (const page of [
  'README.md',
  ...globSync('docs/{getting-started,concepts,guides,reference,reference/records}/*.md', { cwd: root }),
])
  for (const { groups = {}, index } of read(page).matchAll(examplePattern)) {
    // A page shortens a certificate, and the shell expands paths.
    const text =
      groups['block']?.replace('CERTIFICATE-…', 'CERTIFICATE-----AAAA-----END CERTIFICATE-----') ??
      (groups['here'] ?? '').replaceAll(/\$\(.*?\)|\$PWD/g, '/opt/example');
    const documents = documentsOf(text);
    const [first = {}] = documents;
    if (isForeign(first)) continue;
    test(`the example at ${page}:${read(page).slice(0, index).split('\n').length} deploys without a warning`, async () => {
      const cluster = await startCluster();
      await furnish(cluster);
      const warnings =
        'services' in first
          ? await deployExample(cluster, text)
          : await apply(cluster, ...('kind' in first ? documents : [recordWith(first)]));
      // A page may show a warning in the output of its own stack.
      assert.deepEqual(
        warnings.filter((warning) => !read(page).includes(`${warning.replace(/^shop-/, '-')}\n`)),
        [],
      );
    });
  }

test('stacks that only read the same file or directory share no data, unlike a writer and a reader', async () => {
  const cluster = await startCluster();
  const mounting = (stack: string, ...volumes: string[]): Promise<string[]> =>
    deploy(
      cluster,
      stack,
      [`/srv/${stack}/compose.yaml`],
      [JSON.stringify({ services: { web: { image: 'web', volumes } } })],
    );
  for (const stack of ['blog', 'shop'])
    assert.deepEqual(await mounting(stack, '/etc/localtime:/etc/localtime:ro', '/srv/films:/films:ro'), []);
  assert.match(
    (await mounting('upload', '/srv/films:/films')).join(),
    /\/srv\/films is also used by blog-web, shop-web: they share its data/,
  );
});
