// The tests frameworks and package-managers in e2e/apps build and run generated Dockerfiles.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempDisposable, readdir, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { convertPacked } from '#compose/bundle.ts';
import { describeFinding } from '#compose/file/findings.ts';
import { isWebApp, type Texts, withImagePorts } from './app.ts';
import { detectApp } from './detect.ts';
import { packApp } from './pack.ts';

const node = (fields: object, more: Texts = {}): Texts => ({ 'package.json': JSON.stringify(fields), ...more });
const start = { scripts: { start: 'node .' } };
const python = (more: Texts): Texts => ({ 'requirements.txt': 'httpx\n', ...more });
const manage = { 'manage.py': "os.environ.setdefault('DJANGO_SETTINGS_MODULE', 'shop.settings.prod')" };
const builtSite = /FROM caddy.*COPY --from=build \/site/s;

const dockerfiles: Record<string, [Texts, RegExp]> = {
  'a site in public': [{ 'public/index.html': '' }, /^COPY public \/srv$/m],
  'a site with scripts for the browser': [
    node({ main: 'app.js' }, { 'index.html': '', 'app.js': '' }),
    /^COPY \. \/srv/m,
  ],
  'a start script for development': [node({ scripts: { start: 'react-scripts start', build: 'x' } }), builtSite],
  'a bundler, whose sources are no site': [
    node({ scripts: { build: 'vite build' } }, { 'index.html': '' }),
    / public; do/,
  ],
  'an export of Next.js': [
    node({ scripts: { start: 'next start', build: 'next build' } }, { 'next.config.js': "  output: 'export'," }),
    builtSite,
  ],
  Nuxt: [node({ scripts: { build: 'nuxt build' }, dependencies: { nuxt: '4' } }), /node \.output\/server\/index\.mjs/],
  'a generated site of Nuxt': [node({ scripts: { build: 'nuxt generate' }, dependencies: { nuxt: '4' } }), builtSite],
  'an own start of Nuxt': [
    node({ scripts: { build: 'x', start: 'nuxt start' }, dependencies: { nuxt: '2' } }),
    /npm start/,
  ],
  CRACO: [node({ scripts: { start: 'craco start', build: 'craco build' } }), builtSite],
  'a server that starts after its bundler': [
    node({ scripts: { start: 'webpack && node dist', build: 'x' } }),
    /npm start/,
  ],
  'Express beside its page': [
    node({ dependencies: { express: '5' } }, { 'index.html': '', 'app.js': '' }),
    /node app\.js/,
  ],
  'a server with a tool in Python': [node(start, { 'main.py': '' }), /npm start/],
  Prisma: [node({ ...start, dependencies: { '@prisma/client': '6' } }), /^FROM node:26$/m],
  'a factory of Flask': [{ 'requirements.txt': 'flask', 'wsgi.py': 'app = create_app()' }, /gunicorn .* wsgi:app"/],
  'Poetry without a lock file': [{ 'main.py': '', 'pyproject.toml': '[tool.poetry]' }, /poetry install/],
  "Django's default database, even beside the driver of another": [
    { ...manage, 'requirements.txt': 'psycopg' },
    /ln -sf \/data\/db\.sqlite3 \.\nVOLUME \/data\nUSER/,
  ],
  'a server without a script': [node({}, { 'server.js': '' }), /exec node server\.js/],
  'a compiled server': [node({ main: 'dist/main.js', scripts: { build: 'tsc' } }), /exec node dist\/main\.js/],
  'a version of pnpm': [node({ ...start, packageManager: 'pnpm@10.4.1+sha512.ab' }), / pnpm@10\.4\.1\n.*pnpm install/s],
  'a version of Yarn': [node({ ...start, packageManager: 'yarn@4.9.2' }), / @yarnpkg\/cli-dist@4\.9\.2\n/],
  'an install script': [node({ scripts: { start: 'x', postinstall: 'x' } }), /COPY \. \.\nRUN npm install/],
  '.nvmrc': [node({ ...start, engines: { node: '>=18' } }, { '.nvmrc': 'v22.1.0\n' }), /node:22-slim/],
  'an open range of Node.js': [node({ ...start, engines: { node: '^20.19 || >=22.12' } }), /node:26-slim/],
  'a closed range of Node.js': [node({ ...start, engines: { node: '>=20 <25' } }), /node:24-slim/],
  'a major version of Node.js': [node({ ...start, engines: { node: '22.x' } }), /node:22-slim/],
  'a Procfile': [
    node(start, { Procfile: 'release: x\nweb: node "a b.js"\n' }),
    /"\(x\) \|\| exit; node \\"a b\.js\\""\]/,
  ],
  Flask: [python({ 'app.py': 'web = Flask(__name__)' }), /gunicorn .* app:web"/],
  FastAPI: [python({ 'app/main.py': 'app = FastAPI()' }), /uvicorn .* app\.main:app"/],
  'Django with styles': [python({ ...manage, ...node({ scripts: { build: 'x' } }) }), /shop\.wsgi/],
  WhiteNoise: [{ ...manage, 'requirements.txt': 'whitenoise' }, /manage\.py collectstatic/],
  'a client of PostgreSQL': [{ ...manage, 'requirements.txt': 'psycopg2' }, /^FROM python:3\.14$/m],
  'included requirements': [{ ...manage, 'requirements.txt': '-r base.txt' }, /COPY \. \.\nRUN pip install -r/],
  'a range of Python': [{ 'main.py': '', 'pyproject.toml': 'requires-python = ">=3.10,<3.13"' }, /3\.12 .*uv sync/s],
};

for (const [name, [texts, expected]] of Object.entries(dockerfiles))
  test(`the Dockerfile fits ${name}`, () => assert.match(detectApp(texts, []).dockerfile ?? '', expected));

test('what needs a Dockerfile is refused with its cause, and is never served as a site', () => {
  const refusals: [Texts, RegExp][] = [
    [
      { 'composer.json': '', 'public/index.html': '', ...node({ scripts: { build: 'vite build' } }) },
      /PHP.*Dockerfile/,
    ],
    [{ 'package.json': '{', 'index.html': '' }, /not valid JSON/],
    [{ ...manage, 'index.html': '' }, /no file lists its packages/],
    [python({ 'index.html': '' }), /how this Python project starts/],
    [node({ dependencies: { express: '5' } }, { 'index.html': '' }), /how this Node\.js server starts/],
    [node({ scripts: { build: 'vite build' }, devDependencies: { '@sveltejs/kit': '2' } }), /no adapter/],
    [node({}), /neither the script/],
    [python({}), /how this Python project starts/],
    [{}, /no compose file, Dockerfile/],
  ];
  for (const [texts, message] of refusals)
    assert.throws(() => detectApp(texts, []), { code: 'invalid_argument', message });
});

test('an app with a database in its own files gets a warning', () => {
  const withOtherDriver = { 'requirements.txt': 'psycopg', 'app.py': 'import sqlite3' };
  for (const texts of [node({ ...start, dependencies: { sqlite3: '5' } }), withOtherDriver])
    assert.match(detectApp(texts, []).warnings?.join() ?? '', /lost at each deployment/);
});

test('a Django project gets a warning if its settings turn DEBUG on', () => {
  const warns = (settings: string) =>
    detectApp(python({ ...manage, 'shop/settings/prod.py': settings }), [])
      .warnings?.join()
      .includes('DEBUG = True');
  for (const settings of ['A = 1\nDEBUG = True\n', 'DEBUG=True  # for now'])
    assert.equal(warns(settings), true, settings);
  for (const settings of ['# DEBUG = True', 'DEBUG = True\nDEBUG = False', 'DEBUG = True if LOCAL else False'])
    assert.equal(warns(settings), false, settings);
});

test('each process of a Procfile that does not run gets a warning', () => {
  const Procfile = 'web: a\nrelease: b\nworker: c';
  const omitted = (texts: Texts) => detectApp(texts, []).warnings?.map((text) => /process (\w+)/.exec(text)?.[1]);
  assert.deepEqual(omitted(node(start, { Procfile })), ['worker']);
  assert.deepEqual(omitted({ Dockerfile: '', Procfile }), ['release', 'worker']);
});

test('the build of a site removes scripts of PHP, files of variables and private keys', async () => {
  await using site = await mkdtempDisposable(join(tmpdir(), 'site-'));
  const key = (kind: string): string => `-----BEGIN ${kind} KEY-----`;
  const hidden = { 'mail.php': '', 'prod.env': '', 'tls.key': key('PRIVATE'), id_rsa: key('RSA PRIVATE') };
  for (const [name, text] of Object.entries({ ...hidden, 'index.html': '', 'public.pem': key('PUBLIC') }))
    await writeFile(join(site.path, name), text);

  const steps = detectApp({ 'index.html': '' }, []).dockerfile?.match(/(?<=^RUN )find .*/gm) ?? [];
  execFileSync('sh', ['-ec', steps.join('\n').replaceAll('/srv', site.path)]);
  assert.deepEqual(await readdir(site.path), ['index.html', 'public.pem']);
});

function pack(texts: Texts, variables: Record<string, string> = {}) {
  const files = Object.fromEntries(Object.entries(texts).map(([name, text]) => [name, { base64: btoa(text) }]));
  return packApp({ stack: 'shop', directory: '/repository', files, variables });
}

test('a build gets only the variables for the browser, and its Dockerfile has none expanded', () => {
  const texts = node({ scripts: { build: 'x' } }, { Procfile: 'web: echo $SECRET', '.env': 'VITE_B=b\nKEY=key' });
  const [{ args, dockerfile } = assert.fail()] = pack(texts, { VITE_A: 'a', SECRET: 'secret' }).builds;
  assert.deepEqual(
    args.filter((arg) => arg.startsWith('--build-arg')),
    ['--build-arg=VITE_A=a', '--build-arg=VITE_B=b'],
  );
  assert.match(dockerfile ?? '', /echo \$SECRET/);
});

test("the port is that of PORT, else of the Dockerfile's last stage, else of its base image, else 3000", () => {
  const portOf = (Dockerfile: string, imagePorts: number[], clusterVariables = {}) => {
    const { app, bundle } = pack({ Dockerfile });
    const built = withImagePorts(app, bundle, imagePorts).bundle;
    const [service] = convertPacked(built, { stack: 'shop', clusterVariables }).services;
    return [service?.ports.tcp, service?.run?.env?.['PORT']];
  };
  const stages = 'FROM a\nEXPOSE 80\nFROM nginx\nEXPOSE 53/udp 9000/tcp\r\n';
  assert.deepEqual(portOf(stages, [80, 9000], { PORT: '81' }), [81, '81']);
  assert.deepEqual(portOf(stages, [80, 9000]), [9000, '9000']);
  assert.deepEqual(portOf('FROM gitea', [22, 3001]), [3001, '3001']);
  assert.deepEqual(portOf('FROM scratch', []), [3000, '3000']);
});

test('a loopback address for HOST is replaced in .env, and gets a warning as a variable', () => {
  const { bundle } = pack(
    node(start, { '.env': 'HOST="localhost"\r\nDB_HOST=localhost\nHOSTNAME=localhost.example.org' }),
  );
  const { HOST, DB_HOST, HOSTNAME } = convertPacked(bundle, { stack: 'shop' }).services[0]?.run?.env ?? {};
  assert.deepEqual([HOST, DB_HOST, HOSTNAME], ['0.0.0.0', 'localhost', 'localhost.example.org']);

  assert.match(pack(node(start), { HOST: '127.0.0.1' }).app.warnings?.join() ?? '', /HOST has a loopback address/);
});

test('a refusal names no generated file', () => {
  const { bundle } = pack(node(start));
  const overrides = { 'shop-app': { routes: [{ host: 'shop.example.org' }] } };
  const { findings } = convertPacked(bundle, { stack: 'shop', clusterVariables: { PORT: 'none' }, overrides });
  assert.match(findings.map(describeFinding).join('\n'), /^app: .* is refused/);
});

test("only the user's own program and an image with port 80 are web apps", () => {
  const isWebImage = (port: number): boolean => isWebApp({ description: 'an image', image: 'app', ports: [port] });
  assert.deepEqual([80, 3000, 5000, 5432, 8000, 8080, 12_345].filter(isWebImage), [80]);

  const isWeb = (texts: Texts, ...imagePorts: number[]): boolean => {
    const { app, bundle } = pack(texts);
    return isWebApp(withImagePorts(app, bundle, imagePorts).app);
  };
  assert.equal(isWeb(node({}, { Dockerfile: 'FROM node\nEXPOSE 4321' }), 4321), true);
  assert.equal(isWeb(node({}, { Dockerfile: 'FROM node' })), true);
  assert.equal(isWeb(node({}, { Dockerfile: 'FROM store' }), 9200), false);
  assert.equal(isWeb({ Dockerfile: 'FROM store\nEXPOSE 8000' }, 8000), false);
});
