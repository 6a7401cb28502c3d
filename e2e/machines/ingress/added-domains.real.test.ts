// Running apps get domains: by `domain add`, from their compose file, and from their labels for Traefik.
import assert from 'node:assert/strict';
import { PassThrough } from 'node:stream';
import { after, afterEach, before, test } from 'node:test';
import { checkAccessible, startBrowser } from '#testing/browser.ts';
import { condaProgram } from '#testing/real-parts.ts';
import { patienceMs, waitFor } from '#testing/scratch.ts';
import { readyInstances } from '#e2e/scenarios/support.ts';
import { type ApiUser, type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import { copyTo } from '#e2e/machines/packages.ts';
import { quote } from '#install/ssh/shell.ts';

const wait = `--wait=${patienceMs / 1000}s`;
/** Responds with the name of its app, the port, the path and the header X-Test of the request. */
const respond = `read -r _ path _
while read -r name value && [ \${#name} -gt 1 ]; do case $name in [Xx]-[Tt]est:) test=\${value%?};; esac; done
body="$APP $0 $path$test"
printf 'HTTP/1.1 200 OK\\r\\nContent-Length: %s\\r\\nX-Port: %s\\r\\nConnection: close\\r\\n\\r\\n%s' \${#body} $0 "$body"`;
const serve = 'trap exit TERM; for port in 8080 9000; do nc -ll -p $port -e sh -c "$RESPOND" $port & done; wait';

let cluster: InstalledCluster;
let deployer: ApiUser;

const ctl = (line: string): Promise<string> => cluster.first.must(`photoncloud-ctl ${line} 2>&1`);

const app = (name: string, keys: object = {}) => ({
  image: busyboxImage,
  command: ['sh', '-c', serve.replaceAll('$', '$$$$')],
  environment: { APP: name, RESPOND: respond.replaceAll('$', '$$$$') },
  ...keys,
});

/** Writes the compose file of a stack, and returns the arguments that deploy it. */
async function write(stack: string, services: object): Promise<string> {
  await cluster.first.write(`/root/${stack}/compose.yaml`, JSON.stringify({ services }, undefined, 2));
  return `stack deploy ${stack} -f /root/${stack}/compose.yaml ${wait}`;
}

/** Returns the body of a response with the status 200, and otherwise the status. */
async function get(url: string, port = 80): Promise<string> {
  const connect = `--connect-to ::127.0.0.1:${port}`;
  const { stdout } = await cluster.first.run(`curl -sS --path-as-is -w '\\n%{http_code}' ${connect} ${quote(url)}`);
  const lines = stdout.split('\n');
  return (lines.at(-1) === '200' ? lines[0] : lines.at(-1)) ?? '';
}

const containersOf = (stack: string): Promise<string> =>
  cluster.first.must(`docker ps -qf name=${stack}- | sort | xargs docker inspect -f '{{.Id}} {{.State.StartedAt}}'`);

const listens = (service: string) =>
  waitFor(`the ports of ${service}`, async () => {
    const [instance] = await readyInstances(cluster, service, 1);
    return [8080, 9000].every((port) => instance?.listening_ports?.includes(port));
  });

/** Requests the URLs throughout an action, and fails unless each always gets the status 200 from one port. */
async function whileVisited(urls: readonly string[], action: () => Promise<unknown>): Promise<void> {
  const request = `curl -s -o /dev/null -w '%{url} %{http_code} %header{x-port}\\n' --connect-to ::127.0.0.1: "$url"`;
  await cluster.first.must('touch /tmp/visit');
  const visitor = cluster.first.must(
    `while [ -e /tmp/visit ]; do for url in ${urls.join(' ')}; do ${request} || true; done; sleep 0.1; done`,
  );
  await action().finally(() => cluster.first.must('rm /tmp/visit'));
  const responses = new Set((await visitor).trim().split('\n'));
  const withoutPorts = [...responses].map((line) => line.replace(/ \d+$/, ''));
  assert.deepEqual(
    withoutPorts,
    urls.map((url) => `${url} 200`),
    [...responses].join('\n'),
  );
}

before(async () => {
  cluster = await installCluster({ name: 'added-domains', machines: [{ roles: 'ingress' }] });
  deployer = await cluster.addUser('deployer');
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

test('a domain restarts no container and fails no request, and neither does the next update', async () => {
  const route = (host: string) => ({ 'x-photoncloud': { routes: [{ host, port: 8080 }] } });
  const services = (version: string, more = {}) => ({
    bare: app(`bare${version}`),
    open: app(`open${version}`, { ports: ['8088:8080'] }),
    routed: app(`routed${version}`, route('routed.example')),
    later: app(`later${version}`, more),
  });
  await ctl(await write('shop', services('1')));
  for (const name of Object.keys(services('1'))) await listens(`shop-${name}`);
  const containers = await containersOf('shop');
  assert.equal(containers.trim().split('\n').length, 4);

  await whileVisited(['http://routed.example/', 'http://open.example:8088/'], async () => {
    await assert.rejects(ctl('domain add shop-bare bare.example --port 81'), /does not listen at port 81.*8080, 9000/);
    await ctl(`domain add shop-bare bare.example --port 9000 ${wait}`);
    assert.equal(await get('bare.example'), 'bare1 9000 /');
    await ctl(`domain add shop-open open.example ${wait}`);
    assert.equal(await get('open.example'), 'open1 8080 /');
    await ctl(`domain add shop-routed admin.example --port 9000 ${wait}`);
    assert.equal(await get('admin.example'), 'routed1 9000 /');
    await ctl(await write('shop', services('1', route('later.example'))));
    assert.equal(await get('later.example'), 'later1 8080 /');
  });
  assert.equal(await containersOf('shop'), containers);

  await whileVisited(['http://bare.example/', 'http://admin.example/', 'http://later.example/'], async () => {
    await ctl(`rollout restart shop-bare ${wait}`);
    await ctl(await write('shop', services('2', route('later.example'))));
  });
  assert.equal(await get('bare.example'), 'bare2 9000 /');
  assert.equal(await get('admin.example'), 'routed2 9000 /');

  await whileVisited(['http://bare.example/'], () => ctl(`rollout undo shop-bare ${wait}`));
  assert.equal(await get('bare.example'), 'bare1 9000 /');

  await whileVisited(['http://open.example/', 'http://admin.example/'], async () => {
    for (const service of ['shop-open', 'shop-routed']) await ctl(`rollout undo ${service} ${wait}`);
  });
  assert.deepEqual([await get('open.example'), await get('admin.example')], ['open1 8080 /', 'routed1 9000 /']);
});

test('a route keeps its port during an update that makes it the main one', async () => {
  const [main, further] = [8080, 9000].map((port) => ({ host: `port-${port}.example`, port }));
  const deploy = async (name: string, routes: unknown[]) =>
    ctl(await write('ports', { web: app(name, { 'x-photoncloud': { routes } }) }));
  await deploy('old', [main]);
  await listens('ports-web');
  await deploy('old', [main, further]);

  await whileVisited(['http://port-9000.example/'], () => deploy('new', [further]));
  assert.equal(await get('port-9000.example'), 'new 9000 /');
});

test('a domain of a service with host access needs no new grant, but a deployer opens no further port', async () => {
  const deployment = await write('notes', { web: app('notes', { expose: [8080], volumes: ['./data:/data'] }) });
  const granted = await ctl(`${deployment} --allow-host-access`);
  assert.match(granted, /\/root\/notes\/data, writable: reads, changes and deletes every file there/);
  assert.doesNotMatch(granted, /full control/);
  await listens('notes-web');
  const containers = await containersOf('notes');

  const declared = await deployer.ctl(['domain', 'add', 'notes-web', 'notes.example', wait]);
  assert.equal(declared.code, 0, declared.stderr);
  assert.equal(await get('notes.example'), 'notes 8080 /');
  const further = await deployer.ctl(['domain', 'add', 'notes-web', 'inside.example', '--port', '9000', wait]);
  assert.match(further.stderr, /a route to port 9000.*only an operator can grant it/s);
  assert.equal(await get('inside.example'), '404');

  assert.doesNotMatch(await ctl(`domain add notes-web inside.example --port 9000 ${wait}`), /asks for access/);
  assert.equal(await get('inside.example'), 'notes 9000 /');
  await ctl(deployment);
  assert.equal(await containersOf('notes'), containers);
});

test("the route of a deployer's confined revision reaches no further port of the granted instance", async () => {
  const routes = [{ host: 'tool.example', port: 8080 }];
  const granted = app('tool', { cap_add: ['NET_ADMIN'], 'x-photoncloud': { routes } });
  await ctl(`${await write('tool', { web: granted })} --allow-host-access`);
  await listens('tool-web');

  const neverReady = {
    image: busyboxImage,
    command: ['sleep', '9999'],
    healthcheck: { test: ['CMD', 'false'], start_period: '1h' },
    'x-photoncloud': { routes: [...routes, { host: 'behind.example', port: 9000 }] },
  };
  await cluster.first.write('/tmp/tool/compose.yaml', JSON.stringify({ services: { web: neverReady } }));
  await cluster.first.must('chmod -R a+rX /tmp/tool');
  const { code, stderr } = await deployer.ctl(['stack', 'deploy', 'tool', '-f', '/tmp/tool/compose.yaml', '--detach']);
  assert.equal(code, 0, stderr);

  await waitFor('the route', async () => (await get('behind.example')) !== '404');
  assert.deepEqual([await get('behind.example'), await get('tool.example')], ['503', 'tool 8080 /']);
});

/** Returns the labels of a service whose routers lead to the port 8080. */
const labelsOf = (name: string, labels: readonly string[]): string[] =>
  ['enable=true', `http.services.${name}.loadbalancer.server.port=8080`, ...labels.map((label) => `http.${label}`)].map(
    (label) => `traefik.${label}`,
  );

const labelled = {
  web: labelsOf('web', [
    'routers.web.rule=Host(`a.example`) || Host(`B.example`)',
    'routers.lan.rule=Host(`lan.example`)',
    'routers.lan.middlewares=lan',
    'middlewares.lan.ipallowlist.sourcerange=10.0.0.0/8',
    'routers.wiki.rule=Host(`wiki.example`)',
    'routers.wiki-admin.rule=Host(`wiki.example`) && PathPrefix(`/admin`)',
    'routers.wiki-admin.middlewares=auth',
    'middlewares.auth.basicauth.users=anna:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=',
    'routers.blog.rule=Host(`blog.example`)',
    'routers.blog-admin.rule=Host(`blog.example`) && PathPrefix(`/admin`)',
    'routers.blog-admin.middlewares=lan',
    'routers.docs.rule=Host(`docs.example`)',
    'routers.docs-admin.rule=Host(`docs.example`) && PathPrefix(`/admin/`)',
    'routers.docs-admin.middlewares=lan',
  ]),
  api: labelsOf('api', [
    'routers.api.rule=Host(`a.example`) && PathPrefix(`/api/v1`)',
    'routers.api.priority=100',
    'routers.api.middlewares=both',
    'middlewares.both.chain.middlewares=strip,header',
    'middlewares.strip.stripprefix.prefixes=/api/v1',
    'middlewares.header.headers.customrequestheaders.X-Test=+set',
  ]),
};

/** Returns the responses of Traefik, with plain containers that have these labels. */
async function askTraefik(urls: readonly string[]): Promise<Record<string, string>> {
  const { first } = cluster;
  await copyTo(first, condaProgram('traefik'), '/tmp/traefik');
  for (const [name, labels] of Object.entries(labelled)) {
    const flags = [`--env=APP=${name}`, `--env=RESPOND=${respond}`, ...labels.map((label) => `--label=${label}`)];
    await first.must(
      `docker run -d --name plain-${name} ${flags.map(quote).join(' ')} ${busyboxImage} sh -c ${quote(serve)}`,
    );
  }
  const flags = '--providers.docker.exposedbydefault=false --entrypoints.web.address=127.0.0.1:8000';
  await first.must(`chmod +x /tmp/traefik; systemd-run --unit traefik /tmp/traefik ${flags}`);
  await waitFor('Traefik', async () => (await get('a.example/api/v1/x', 8000)).startsWith('api'));
  const responses = await getAll(urls, 8000);
  await first.must('systemctl stop traefik; docker rm -f plain-web plain-api');
  return responses;
}

async function getAll(urls: readonly string[], port?: number): Promise<Record<string, string>> {
  const responses: Record<string, string> = {};
  for (const url of urls) responses[url] = await get(url, port);
  return responses;
}

test('after one confirmation, labels give the responses of Traefik, or none if a rule would be lost', async () => {
  const same = [
    'a.example/',
    'b.example/x',
    'c.example/',
    'a.example/api/v1/cart',
    'a.example/api/v2',
    'b.example/api/v1/x',
    'lan.example/',
    'docs.example/',
    'docs.example/admin/users',
    'docs.example/admin.php',
  ];
  const lost = ['wiki.example/admin', 'blog.example/admin.php'];
  const expected = await askTraefik(same.concat(lost));
  assert.deepEqual(
    [...lost, 'lan.example/', 'a.example/api/v1/cart'].map((url) => expected[url]),
    ['401', '403', '403', 'api 8080 /cart+set'],
  );

  const services = (more: readonly string[]) => ({
    web: app('web', { labels: [...labelled.web, ...more] }),
    api: app('api', { labels: labelled.api }),
  });
  const deployment = await write('site', services([]));
  assert.match(await ctl(deployment), /router wiki-admin of web becomes no route.*domain import-traefik site/s);
  assert.doesNotMatch(await get('a.example'), /^web/);
  for (const name of ['web', 'api']) await listens(`site-${name}`);
  const containers = await containersOf('site');

  const atTerminal = `script --quiet --return --command ${quote(`photoncloud-ctl ${deployment}`)} /dev/null`;
  const input = new PassThrough();
  const terminal = cluster.first.start(atTerminal, { input });
  await waitFor('the question', () => terminal.output().includes('Publish these routes?'));
  input.write('y\n');
  await waitFor('the URLs', () => terminal.output().includes('site is at http://a.example'));
  input.end();
  assert.deepEqual(await getAll(same.concat(lost)), {
    ...expected,
    ...Object.fromEntries(lost.map((url) => [url, '404'])),
  });
  assert.equal(await containersOf('site'), containers);

  const added = ['traefik.http.routers.new.rule=Host(`new.example`)', 'traefik.http.routers.docs.middlewares=sso@file'];
  await ctl(await write('site', services(added)));
  assert.equal(await get('new.example'), 'web 8080 /');
  assert.equal(await get('docs.example'), '404');
});

test('the dashboard shows the routes of the labels, and publishes them after one confirmation', async (t) => {
  const labels = labelsOf('board', ['routers.board.rule=Host(`board.example`)']);
  await ctl(await write('board', { web: app('board', { labels }) }));
  const browser = await startBrowser({ host: cluster.first.ip, address: cluster.first.ip });
  t.after(() => browser.close());
  const { url } = JSON.parse(await cluster.first.must('photoncloud-ctl cluster dashboard -o json')) as { url: string };
  const page = await browser.open(url);
  await page.getByRole('link', { name: 'Volumes' }).waitFor();
  await page.goto(new URL('/stacks/board', url).href);

  await page.getByRole('button', { name: 'Publish the domains' }).click();
  await page.getByRole('dialog').getByText('board.example leads to port 8080 of web, for every client').waitFor();
  await checkAccessible(page);
  await page.getByRole('dialog').getByRole('button', { name: 'Publish the domains' }).click();
  await waitFor('the route', async () => (await get('board.example')) === 'board 8080 /');
  await page.getByText('No Traefik reads the labels').waitFor({ state: 'detached' });
  assert.deepEqual(browser.faults, []);
});
