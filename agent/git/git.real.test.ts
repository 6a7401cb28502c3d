// Operations read repositories through the API of an agent, with real git over HTTPS and SSH. Needs root.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { globSync, mkdirSync, readdirSync, readFileSync, readlinkSync, rmSync, statSync, writeFileSync } from 'node:fs';
import type { ServerResponse } from 'node:http';
import { type AddressInfo, createServer } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { after, afterEach, before, test } from 'node:test';
import { type AgentApi, openAgentApi } from '#agent/api/server.ts';
import { noFunctions } from '#agent/testing/no-functions.ts';
import { registerClient } from '#api/clients/register.ts';
import { ClusterAgents } from '#api/cluster-agents.ts';
import { convertPacked } from '#compose/bundle.ts';
import { type GitFile, type GitServer, startGitServer } from '#testing/git-server.ts';
import { createNet, type Net } from '#testing/net.ts';
import { createScratch, processesNaming, type Scratch, waitFor } from '#testing/scratch.ts';
import type { NodePolicy } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { type GitRemote, parseGitUrl } from '#model/stacks/git.ts';
import type { AgentsContext } from '#ops/core/agents.ts';
import { Builders } from '#ops/stacks/builders.ts';
import { Repository } from '#ops/stacks/repository.ts';
import { opContext, putAs } from '#ops/testing/context.ts';
import { selfSigned } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { reservedSpace } from '#plan/images/pushes.ts';
import { gitLimits } from '#plan/stacks/git-failures.ts';
import { systemRandom } from '#platform/random.ts';
import { silentLog } from '#platform/silent-log.ts';
import { runProgram } from '#platform/system/exec.ts';
import { systemClock } from '#platform/time/clock.ts';
import { runGit } from './program.ts';
import { Repositories } from './repositories.ts';

let net: Net;
let git: GitServer;
let scratch: Scratch;
let api: AgentApi;
let context: AgentsContext;
let repositories: Repositories;
const policy: NodePolicy = {};
const limits = { ...gitLimits };
const reserved = { ...reservedSpace };
const compose = 'services:\n  web:\n    image: localhost/web:1\n';

const putNode = (roles: string[]) =>
  putAs(context, keyOf('demo', 'node', 'n'), { node_id: 'n', ip: '127.0.0.1', api_port: api.port, roles });
const at = (remote: GitRemote, stack = 'shop', { signal } = context): Repository =>
  new Repository(context, { stack, remote }, new Builders({ ...context, signal }, ['n']));
const remoteOf = (name: string): GitRemote => ({ url: git.httpsUrl(name), token: git.token });
const cached = (): string[] => readdirSync(`${scratch.dir}/git`);

async function pushed(name: string, files: Record<string, GitFile>) {
  return { commit: await git.push(name, files), repository: at(remoteOf(name)) };
}

async function unpacked(archive: AsyncIterable<Uint8Array>): Promise<string> {
  const directory = `${scratch.dir}/${randomBytes(4).toString('hex')}`;
  mkdirSync(directory);
  await runProgram('tar', ['--extract', '--directory', directory], { input: await buffer(archive) });
  return directory;
}

before(async () => {
  net = await createNet();
  scratch = await createScratch('git');
  git = await startGitServer(net.gateway);
  process.env['GIT_SSL_CAINFO'] = git.caFile;
  const base = { ...opContext(), clock: systemClock, random: systemRandom, log: silentLog };
  const { privateKey, privateKeyPem: keyPem } = generateKey();
  const { certPem, fingerprintSha256, notAfter } = selfSigned('n', {
    privateKey,
    now: Date.now(),
    lifetimeMs: 86_400_000,
  });
  const credentials = () => Promise.resolve({ certPem, keyPem, bundlePem: '' });
  repositories = new Repositories({ ...base, nodeId: 'n', directory: `${scratch.dir}/git`, policy: () => policy });
  api = await openAgentApi({
    ...base,
    ...noFunctions,
    listen: '127.0.0.1:0',
    credentials,
    policy: () => policy,
    repositories,
  });
  const identity = await registerClient({ ...base, user: 'anna' });
  scratch.onClose(() => identity.close());
  context = { ...base, openAgents: async () => ClusterAgents.inController(base, async () => identity) };
  await putNode(['builder']);
  await putAs(context, keyOf('demo', 'node-certificate', 'n'), {
    subject: 'spiffe://photoncloud/demo/node/n',
    ca_id: '0123456789abcdef',
    last_rotated_at: timestamp(0),
    expires_at: timestamp(notAfter),
    fingerprint_sha256: fingerprintSha256,
  });
});

afterEach(() => {
  git.intercept = undefined;
  Object.assign(gitLimits, limits);
  Object.assign(reservedSpace, reserved);
});

after(async () => {
  await api?.close();
  await git?.stop();
  await scratch?.close();
  await net?.remove();
});

test('over HTTPS with a token, a commit becomes a bundle with the files that its compose files use', async () => {
  const files = {
    'app/compose.yaml': 'include: [parts/db.yaml]\nservices:\n  web:\n    build: ..\n    env_file: web.env\n',
    'app/compose.override.yaml': 'services:\n  web:\n    environment: { TAG: "${TAG}" }\n',
    'app/parts/db.yaml': 'services:\n  db:\n    image: localhost/db:${TAG}\n',
    'app/.env': 'TAG=7\n',
    'app/web.env': { symlink: '../shared/web.env' },
    shared: { symlink: 'real' },
    'real/web.env': 'COLOR=blue\n',
    'unused.txt': 'unused',
  };
  const commit = await git.push('shop', files, { subject: 'Paint it \u001b[2Jblue\n\nWhy.' });
  const repository = at(remoteOf('shop'));
  assert.deepEqual(await repository.resolve(), { ref: 'main', commit });
  const { author, builds, bundle, subject } = await repository.readProject({ commit, path: 'app' });
  assert.deepEqual([author, subject], ['Anna', 'Paint it  [2Jblue']);
  assert.deepEqual(builds, [
    { image: 'localhost/shop-web:latest', args: ['--tag=localhost/shop-web:latest', '/repository'] },
  ]);
  const runs = Object.fromEntries(
    convertPacked(bundle, { stack: 'shop' }).services.map(({ name, run }) => [name, run]),
  );
  assert.deepEqual([runs['shop-db']?.image, runs['shop-web']?.env], ['localhost/db:7', { COLOR: 'blue', TAG: '7' }]);
  assert.equal(Object.keys(bundle.files).length, 5);
  assert.deepEqual(await repository.readTexts(commit, ['*/*.env', 'unu*']), {
    'app/.env': 'TAG=7\n',
    'real/web.env': 'COLOR=blue\n',
    'unused.txt': 'unused',
  });
});

test('a logo is a small regular file whose content is an image, whatever its name says', async () => {
  const png = Buffer.from('89504e470d0a1a0a00', 'hex');
  const svg = (content: string): string => `<svg xmlns="http://www.w3.org/2000/svg">${content}</svg>`;
  const images = { 'app/bitmap.svg': png, 'app/drawing.png': svg('') };
  const others = {
    'app/large.png': Buffer.concat([png, Buffer.alloc(2 ** 20)]),
    'app/page.svg': `<html>${svg('')}</html>`,
    'app/entities.svg': `<!DOCTYPE svg [<!ENTITY a "b">]>${svg('&a;')}`,
    'app/copies.svg': svg('<use href="#a"/>'.repeat(100)),
    'app/text.png': 'text',
    'app/inside.png': { symlink: 'bitmap.svg' },
    'app/outside.svg': { symlink: '/etc/passwd' },
    linked: { symlink: 'app' },
  };
  const { commit, repository } = await pushed('logos', { ...images, ...others });
  const paths = [...Object.keys({ ...images, ...others }), 'app', 'linked/bitmap.svg', '../app/bitmap.svg', 'missing'];
  assert.deepEqual(await repository.readLogos(commit, paths), {
    'app/bitmap.svg': `data:image/png;base64,${png.toString('base64')}`,
    'app/drawing.png': `data:image/svg+xml;base64,${btoa(svg(''))}`,
  });
});

test('a ref is a branch or else a tag, a force-push moves it, and an earlier commit can still be read', async () => {
  const { commit: first, repository } = await pushed('refs', { a: '1' });
  const second = await git.push('refs', { a: '2' });
  await git.git('refs', ['tag', '-m', 'Release', 'v1', first]);
  await git.git('refs', ['tag', 'main', first]);
  const commits = [];
  for (const ref of ['v1', 'main', 'refs/tags/main']) commits.push((await repository.resolve(ref)).commit);
  assert.deepEqual(commits, [first, second, first]);
  assert.deepEqual(await repository.readTexts(first, ['a']), { a: '1' });
  const forced = await git.push('refs', { a: '3' }, { force: true });
  assert.equal((await repository.resolve('main')).commit, forced);
  await assert.rejects(repository.resolve('missing'), { code: 'not_found' });
  await assert.rejects(repository.readTexts('a'.repeat(40), ['a']), { code: 'not_found' });
});

test('a server with protocol 0 gives the commit of an annotated tag at which no branch ends', async () => {
  const { commit, repository } = await pushed('tagged', { a: '1' });
  await git.git('tagged', ['tag', '-m', 'Release', 'v1', commit]);
  await git.push('tagged', { a: '2' });
  git.intercept = (request) => !delete request.headers['git-protocol'];
  assert.deepEqual(await repository.readTexts((await repository.resolve('v1')).commit, ['a']), { a: '1' });
  await assert.rejects(repository.readTexts('a'.repeat(40), ['a']), { code: 'not_found' });
});

test('a nearly full disk drops the unused commits, and refuses or stops a fetch', async () => {
  const { commit, repository } = await pushed('full', { a: '1' });
  await repository.readTexts(commit, ['a']);
  reservedSpace.bytes = Number.MAX_SAFE_INTEGER;
  const next = await git.push('full', { a: '2' });
  await assert.rejects(repository.readTexts(next, ['a']), { code: 'disk_full' });
  assert.deepEqual(cached(), []);
  Object.assign(reservedSpace, reserved);
  git.intercept = () => !!(reservedSpace.bytes = Number.MAX_SAFE_INTEGER);
  await assert.rejects(repository.readTexts(next, ['a']), { code: 'disk_full' });
  assert.deepEqual(cached(), []);
});

test('a damaged copy of a commit is no fault of the commit, and is fetched again', async () => {
  const text = randomBytes(50_000).toString('hex');
  const { commit, repository } = await pushed('damaged', { a: text });
  const overwrite = (directory: string): void => {
    const pack = globSync(`${directory}/objects/pack/*.pack`)[0] ?? assert.fail();
    writeFileSync(pack, readFileSync(pack).fill(0, 20_000, 21_000));
  };
  for (const damage of [overwrite, (directory: string) => rmSync(directory, { recursive: true })]) {
    const others = cached();
    assert.deepEqual(await repository.readTexts(commit, ['a']), { a: text });
    await assert.rejects(repository.directories(commit).measure('/repository/missing'), { code: 'invalid_argument' });
    damage(`${scratch.dir}/git/${cached().find((directory) => !others.includes(directory))}`);
    await assert.rejects(repository.readTexts(commit, ['a']), { code: 'git_unreachable', message: /damaged/ });
  }
  assert.deepEqual(await repository.readTexts(commit, ['a']), { a: text });
});

test('neither four slow servers nor a reader that has stopped block a poll or a fetch', async () => {
  const slow = await git.push('slow', { a: '1' });
  const { commit, repository } = await pushed('busy', { large: Buffer.alloc(2 ** 26) });
  const left = new AbortController();
  const waiting = [] as unknown[];
  const leaving = { ...context, signal: left.signal };
  git.intercept = ({ url }) => url?.startsWith('/slow') === true && waiting.push(url) > 0;
  gitLimits.turnMs = 100;
  const failed = ['a', 'b', 'c', 'd'].map((stack) =>
    assert.rejects(at(remoteOf('slow'), stack, leaving).readTexts(slow, ['a'])),
  );
  await waitFor('four fetches', async () => waiting.length === 4);
  const archive = repository.directories(commit).read('/repository')[Symbol.asyncIterator]();
  await archive.next();
  assert.equal((await repository.resolve()).commit, commit);
  left.abort();
  await Promise.all([...failed, archive.return?.()]);
  await waitFor('git to end', async () => processesNaming(git.httpsUrl('slow')).length === 0);
});

test('a refused token, a missing repository, a server that is down and an unknown CA have different errors', async (t) => {
  await git.push('private', { a: '1' });
  for (const remote of [{ url: git.httpsUrl('private') }, { ...remoteOf('private'), token: 'revoked' }])
    await assert.rejects(at(remote).resolve(), { code: 'git_denied' });
  await assert.rejects(at(remoteOf('missing')).resolve(), { code: 'git_unreachable', message: /404/ });
  await assert.rejects(at({ url: `https://${net.gateway}:1/a.git` }).resolve(), { code: 'git_unreachable' });
  git.intercept = (_, response) => !!response.writeHead(503, { 'content-type': 'text/plain' }).end('an internal page');
  await assert.rejects(at(remoteOf('private')).resolve(), {
    code: 'git_unreachable',
    message: /^(?!.*internal page).*503/,
  });
  delete process.env['GIT_SSL_CAINFO'];
  t.after(() => void (process.env['GIT_SSL_CAINFO'] = git.caFile));
  await assert.rejects(at(remoteOf('private')).resolve(), { code: 'git_unreachable', next: /CA bundle/ });
});

test('over SSH, a deploy key works until it is revoked, and only with the pinned host key', async () => {
  const commit = await git.push('keyed', { a: '1' });
  const key = await git.newKey();
  const other = await git.newKey();
  const { fingerprint, host_key } = await at({ url: git.sshUrl('keyed') }).scanHostKey();
  assert.equal(host_key, git.hostKey);
  assert.equal(fingerprint, (await runProgram('ssh-keygen', ['-l', '-f', '-'], { input: host_key })).split(' ')[1]);
  const remote = { url: git.sshUrl('keyed'), private_key: key.privateKey, host_key };
  git.allowKeys(key.publicKey);
  assert.deepEqual(await at(remote).resolve(), { ref: 'main', commit });
  assert.deepEqual(await at(remote).readTexts(commit, ['a']), { a: '1' });
  await assert.rejects(at({ ...remote, host_key: other.publicKey }).resolve(), { code: 'host_key_changed' });
  await assert.rejects(at({ ...remote, host_key: undefined }).resolve(), { code: 'invalid_argument' });
  const down = at({ ...remote, url: `ssh://git@${net.gateway}:1/a.git` });
  await assert.rejects(down.resolve(), { code: 'git_unreachable' });
  await assert.rejects(down.scanHostKey(), { code: 'git_unreachable' });
  git.allowKeys();
  await assert.rejects(at(remote).resolve(), { code: 'git_denied' });
});

test('a directory has the same archive in each commit until it changes, and no attribute changes a file', async () => {
  const long = `${'d'.repeat(120)}/${'ü'.repeat(70)}`;
  const large = randomBytes(1_200_000);
  const files = {
    '.gitattributes': '* export-ignore export-subst ident eol=crlf filter=lfs\n',
    'www/index.html': '$Id$ $Format:%H$\n',
    'www/run.sh': { executable: 'true' },
    'www/out': { symlink: '/etc/shadow' },
    [`www/${long}`]: large,
  };
  const { commit, repository } = await pushed('www', files);
  const directory = await unpacked(repository.directories(commit).read('/repository/www'));
  assert.equal(readFileSync(`${directory}/data/index.html`, 'utf8'), files['www/index.html']);
  assert.ok(readFileSync(`${directory}/data/${long}`).equals(large));
  assert.deepEqual(
    [statSync(`${directory}/data/run.sh`).mode & 0o777, readlinkSync(`${directory}/data/out`)],
    [0o755, '/etc/shadow'],
  );
  const single = await unpacked(repository.directories(commit).read('/repository/www/run.sh'));
  assert.equal(readFileSync(`${single}/data/file`, 'utf8'), 'true');
  const hashes = [];
  for (const revision of [
    commit,
    await git.push('www', { ...files, other: '' }),
    await git.push('www', { ...files, 'www/new': '' }),
  ])
    hashes.push((await repository.directories(revision).measure('/repository/www')).sha256);
  assert.deepEqual([hashes[1] === hashes[0], hashes[2] === hashes[0]], [true, false]);
  await repositories.withCommit({ stack: 'shop', remote: remoteOf('www'), commit }, context.signal, async (all) => {
    assert.deepEqual(readdirSync(await unpacked(all.archive('/repository'))), ['.gitattributes', 'www']);
    assert.deepEqual(
      [String(await all.read('/repository/www/run.sh')), await all.read('/repository/www/out')],
      ['true', undefined],
    );
  });
});

test('symlinks, include, extends, env_file and secrets read no file outside of the repository', async () => {
  const outside = `${scratch.dir}/outside.yaml`;
  writeFileSync(outside, '# MARK=of the machine\n');
  const paths = [outside, `..${outside}`, 'absolute', 'upward', 'top/passwd', 'loop', '/etc/passwd', '~/.profile'];
  const uses = paths.map(
    (path, n) => `  s${n}: { image: localhost/a:1, env_file: "${path}", extends: { file: "${path}", service: a } }`,
  );
  const secrets = paths.map((path, n) => `  s${n}: { file: "${path}" }`);
  const user = `  user: { image: localhost/a:1, secrets: [${paths.map((_, n) => `s${n}`).join()}] }`;
  const { commit, repository } = await pushed('outside', {
    'compose.yaml': [`include: ${JSON.stringify(paths)}`, 'services:', user, ...uses, 'secrets:', ...secrets].join(
      '\n',
    ),
    '.env': { symlink: outside },
    absolute: { symlink: outside },
    upward: { symlink: `../../../../../../../..${outside}` },
    top: { symlink: '../etc' },
    loop: { symlink: 'loop' },
    'near/sub/link': { symlink: '../../other' },
    'far/link': { symlink: '../../other' },
  });
  const { bundle } = await repository.readProject({ commit });
  assert.deepEqual(Object.keys(bundle.files), ['/repository/compose.yaml']);
  assert.deepEqual(convertPacked(bundle, { stack: 'shop' }).services, []);
  await assert.rejects(repository.directories(commit).measure('/repository/top'), { code: 'invalid_argument' });
  await assert.rejects(repository.directories(commit).measure('/etc'), { code: 'invalid_argument' });
  await repository.directories(commit).measure('/repository/near');
  await assert.rejects(repository.directories(commit).measure('/repository/far'), {
    code: 'invalid_argument',
    message: /far\/link/,
  });
});

/** Returns the files of a commit that has these submodules, each as its URL and its commit, by path. */
function withSubmodules(submodules: Record<string, [url: string, commit: string, more?: string]>) {
  const entries = Object.entries(submodules);
  const sections = entries.map(
    ([path, [url, , more = '']]) => `[submodule "${path}"]\npath = ${path}\nurl = ${url}\n${more}`,
  );
  const links = entries.map(([path, [, submodule]]) => [path, { submodule }] as const);
  return { '.gitmodules': sections.join('\n'), ...Object.fromEntries(links) };
}

test('private submodules, also nested ones, have the files that git clones, and are fetched only if they are used', async () => {
  const deep = await git.push('deep', { 'run.sh': { executable: 'true' }, up: { symlink: '../a.env' } });
  const inner = await git.push('inner', { 'a.env': 'A=1', ...withSubmodules({ deep: ['../deep.git', deep] }) });
  await git.push('inner', { 'a.env': 'A=later' });
  const { commit, repository } = await pushed('outer', {
    ...withSubmodules({
      'vendor/lib': ['./../inner.git', inner],
      'vendor/absolute': [git.httpsUrl('deep'), deep],
      'vendor/skipped': ['../missing.git', inner, 'update = none\n'],
    }),
    'compose.yaml': compose,
    'uses.yaml': `${compose}    env_file: vendor/lib/deep/up\n    environment: { COMMIT: "\${SOURCE_COMMIT}" }\n`,
  });
  const requested = new Set<string | undefined>();
  git.intercept = ({ url = '' }) => !requested.add(url.split('/')[1]);
  await repository.readProject({ commit });
  assert.deepEqual([...requested], ['outer.git']);

  const { bundle } = await repository.readProject({ commit, names: ['uses.yaml'] });
  assert.deepEqual(convertPacked(bundle, { stack: 'shop' }).services[0]?.run?.env, { A: '1', COMMIT: commit });

  const clone = `${scratch.dir}/clone`;
  const login = `http.extraHeader=Authorization: Basic ${btoa(`anna:${git.token}`)}`;
  await runProgram('git', ['-c', login, 'clone', '--recurse-submodules', git.httpsUrl('outer'), clone]);
  const directory = await unpacked(repository.directories(commit).read('/repository'));
  await runProgram('diff', ['--recursive', '--no-dereference', '--exclude=.git', clone, `${directory}/data`]);
  assert.equal(statSync(`${directory}/data/vendor/lib/deep/run.sh`).mode & 0o777, 0o755);
});

test('a submodule gets the token on the same server even if its URL is for SSH, and on no other', async (t) => {
  const other = await startGitServer(net.gateway);
  t.after(() => other.stop());
  writeFileSync(`${scratch.dir}/both.pem`, git.caPem + other.caPem, { mode: 0o644 });
  process.env['GIT_SSL_CAINFO'] = `${scratch.dir}/both.pem`;
  t.after(() => void (process.env['GIT_SSL_CAINFO'] = git.caFile));
  const logins: unknown[] = [];
  other.intercept = ({ headers }) => logins.push(headers.authorization) < 0;

  const secret = await git.push('secret', { a: 'private' });
  const foreign = await other.push('public-lib', {
    a: 'public',
    ...withSubmodules({ back: [git.httpsUrl('secret'), secret] }),
  });
  const { commit } = await pushed(
    'mixed',
    withSubmodules({
      own: [`git@${net.gateway}:secret.git`, secret],
      foreign: [other.httpsUrl('public-lib'), foreign],
    }),
  );
  await repositories.withCommit({ stack: 'shop', remote: remoteOf('mixed'), commit }, context.signal, async (files) => {
    assert.equal(String(await files.read('/repository/own/a')), 'private');
    assert.equal(String(await files.read('/repository/foreign/a')), 'public');
    await assert.rejects(files.read('/repository/foreign/back/a'), {
      code: 'git_denied',
      message: /^submodule "foreign\/back"/,
    });
  });
  assert.deepEqual([...new Set(logins)], [undefined]);
});

test('a pull request gets the token only for the submodules that its base branch has, even nested ones', async () => {
  const vault = await git.push('vault', { a: 'private' });
  const icons = await git.push('icons', { a: 'icons' });
  const theme = await git.push('theme', withSubmodules({ icons: ['../icons.git', icons] }));
  const hostileTheme = await git.push('theme', withSubmodules({ loot: ['../vault.git', vault] }));
  const commit = await git.push(
    'site',
    withSubmodules({
      theme: ['../theme.git', theme],
      loot: ['../vault.git', vault],
      nested: ['../theme.git', hostileTheme],
    }),
  );
  await git.push('site', withSubmodules({ broken: ['../missing.git', theme], skin: [git.httpsUrl('theme'), theme] }));
  const read = (remote: GitRemote, path: string) =>
    repositories.withCommit({ stack: 'shop', remote, commit }, context.signal, async (files) =>
      String(await files.read(`/repository/${path}/a`)),
    );
  assert.equal(await read(remoteOf('site'), 'loot'), 'private');

  const remote = { ...remoteOf('site'), base_ref: 'main' };
  assert.equal(await read(remote, 'theme/icons'), 'icons');
  for (const path of ['loot', 'nested/loot'])
    await assert.rejects(read(remote, path), { code: 'invalid_argument', message: /only for the submodules of/ });
});

test('a submodule is read with the deploy key, and from a server with protocol 0 even if no branch ends at it', async () => {
  const inner = await git.push('pinned', { a: '1' });
  await git.push('pinned', { a: '2' });
  const commit = await git.push(
    'pinning',
    withSubmodules({ lib: ['../pinned.git', inner], lost: ['../pinned.git', 'a'.repeat(40)] }),
  );
  const key = await git.newKey();
  git.allowKeys(key.publicKey);
  git.intercept = (request) => !delete request.headers['git-protocol'];
  const overSsh = { url: git.sshUrl('pinning'), private_key: key.privateKey, host_key: git.hostKey };
  for (const remote of [overSsh, remoteOf('pinning')]) {
    const directories = at(remote).directories(commit);
    assert.equal(readFileSync(`${await unpacked(directories.read('/repository/lib'))}/data/a`, 'utf8'), '1');
    await assert.rejects(directories.measure('/repository/lost'), { code: 'not_found', message: /submodule "lost"/ });
  }
});

test('a hostile .gitmodules runs no command, reads no file, and reaches neither loopback nor metadata', async (t) => {
  let connections = 0;
  const local = createServer((socket) => void (connections++, socket.destroy()));
  await once(local.listen(0, '127.0.0.1'), 'listening');
  t.after(() => local.close());
  const { port } = local.address() as AddressInfo;
  const inner = await git.push('harmless', { a: '1' });
  const measure = async (files: Record<string, GitFile>) => {
    const { commit, repository } = await pushed('hostile', files);
    return repository.directories(commit).measure('/repository');
  };

  const invalid = [
    'ext::sh -c id',
    '--upload-pack=id',
    'ssh://-oProxyCommand=id/a',
    '-oProxyCommand=id:a',
    'file:///repository',
    '/repository',
    `../../127.0.0.1:${port}/a.git`,
    'https://anna:hunter2@example.org/a.git',
  ];
  for (const url of invalid)
    await assert.rejects(
      measure(withSubmodules({ lib: [url, inner] })),
      { code: 'invalid_argument', message: /^submodule "lib": (?!.*hunter2)/ },
      url,
    );
  for (const url of [`http://127.0.0.1:${port}/a.git`, `https://localhost:${port}/a`, 'git@169.254.169.254:a.git'])
    await assert.rejects(measure(withSubmodules({ lib: [url, inner] })), { code: 'policy_refused' }, url);
  assert.equal(connections, 0);

  await measure(
    withSubmodules({ lib: ['../harmless.git', inner, 'update = !exit 1\n[include]\npath = /etc/passwd\n'] }),
  );
  await measure({ '.gitmodules': { symlink: '/etc/passwd' }, lib: { submodule: inner } });
  await assert.rejects(measure({ '.gitmodules': '[broken', lib: { submodule: inner } }), { code: 'invalid_argument' });
  const many = Array.from({ length: 65 }, (_, n) => [`lib${n}`, { submodule: inner }] as const);
  await assert.rejects(measure(Object.fromEntries(many)), { code: 'too_large', message: /64 submodules/ });
});

test('a status goes to the API of Gitea or GitHub Enterprise, only with a trusted certificate, and past no redirect', async (t) => {
  const commit = 'a'.repeat(40);
  const status = {
    context: 'shop',
    state: 'success',
    description: 'Deployed',
    target_url: 'https://a.example',
  } as const;
  const requests: string[] = [];
  const postWith = (codes: number[], remote = remoteOf('ada/shop')) => {
    requests.length = 0;
    git.intercept = ({ headers, method, url }, response) => {
      requests.push(`${method} ${url} ${headers.authorization}`);
      return !!response.writeHead(codes.shift() ?? 500, { location: '/elsewhere' }).end('an internal page');
    };
    return at(remote).postStatus(commit, status);
  };
  await assert.rejects(postWith([201]), { code: 'git_unreachable' });
  assert.equal(requests.length, 0);

  process.env['SSL_CERT_FILE'] = git.caFile;
  t.after(() => void delete process.env['SSL_CERT_FILE']);
  await postWith([307, 201]);
  assert.deepEqual(
    requests,
    ['v1', 'v3'].map((api) => `POST /api/${api}/repos/ada/shop/statuses/${commit} token ${git.token}`),
  );
  await assert.rejects(postWith([403, 404]), { code: 'git_denied', message: /^(?!.*internal page).*403/ });
  await assert.rejects(postWith([502]), { code: 'git_unreachable' });
  await assert.rejects(postWith([201], { url: 'https://localhost/ada/shop', token: 'a' }), { code: 'policy_refused' });
  await assert.rejects(postWith([201], { url: `http://${net.gateway}/ada/shop`, token: 'a' }), { code: 'git_denied' });
});

test('the list of pull requests has all pages, and a page that fails or is no list fails all of it', async (t) => {
  process.env['SSL_CERT_FILE'] = git.caFile;
  t.after(() => void delete process.env['SSL_CERT_FILE']);
  const repo = { id: 1 };
  const pageOf = (number: number) =>
    JSON.stringify([{ number, head: { ref: 'cart', repo }, base: { ref: 'main', repo } }]);
  const listWith = (...pages: string[]) => {
    git.intercept = ({ url = '' }, response) => {
      const page = pages[Number(/&page=(\d+)/.exec(url)?.[1]) - 1];
      return !!response.writeHead(page === undefined ? 502 : 200).end(page);
    };
    return at(remoteOf('ada/shop')).listPullRequests();
  };
  const listed = await listWith(pageOf(2), pageOf(1), '[]');
  assert.deepEqual(
    listed,
    [2, 1].map((number) => ({ number, head: 'cart', base: 'main' })),
  );
  await assert.rejects(listWith(pageOf(2)), { code: 'git_unreachable' });
  await assert.rejects(listWith('an internal page'), { code: 'git_unreachable', message: /^(?!.*internal page)/ });
});

test('a commit with too many files, too large ones, or entries that leave their directory is refused', async () => {
  const { repository } = await pushed('bombs', { a: '' });
  const store = (type: string, content: string | Buffer) =>
    git.git('bombs', ['hash-object', '-w', '--literally', '-t', type, '--stdin'], content);
  const treeOf = (...entries: (readonly [mode: string, name: string, id: string])[]) =>
    store(
      'tree',
      Buffer.concat(entries.flatMap(([mode, name, id]) => [Buffer.from(`${mode} ${name}\0`), Buffer.from(id, 'hex')])),
    );
  const many = (mode: string, id: string, count: number) =>
    treeOf(...Array.from({ length: count }, (_, n) => [mode, String(1000 + n), id] as const));
  const read = async (tree: string): Promise<unknown> => {
    const commit = await git.git('bombs', ['commit-tree', '-m', 'Attack', tree]);
    await git.git('bombs', ['update-ref', 'refs/heads/main', commit]);
    return repository.directories(commit).measure('/repository');
  };
  const small = await store('blob', '/etc');
  const thousand = await many('100644', small, 1000);
  await assert.rejects(read(await many('40000', await many('40000', thousand, 1000), 1000)), { code: 'too_large' });
  await assert.rejects(read(await many('40000', thousand, 101)), { code: 'too_large', message: /100000 files/ });
  await assert.rejects(read(await many('100644', await store('blob', Buffer.alloc(2 ** 20)), 1025)), {
    code: 'too_large',
  });
  const below = await treeOf(['100644', 'passwd', small]);
  const invalid = { code: 'invalid_argument', message: /invalid entry/ };
  await assert.rejects(read(await treeOf(['40000', '..', below])), invalid);
  await assert.rejects(read(await treeOf(['120000', 'a', small], ['40000', 'a', below])), invalid);
});

test('a fetch beyond the limit of disk or memory fails, and leaves nothing', async () => {
  const { commit, repository } = await pushed('large', {
    random: randomBytes(300_000),
    zeros: Buffer.alloc(15 * 2 ** 20),
  });
  const known = cached();
  gitLimits.packBytes = 200_000;
  await assert.rejects(repository.readTexts(commit, []), { code: 'too_large' });
  Object.assign(gitLimits, limits, { memoryBytes: 14 * 2 ** 20 });
  await assert.rejects(repository.readTexts(commit, []), { code: 'too_large' });
  assert.deepEqual(cached(), known);
});

test('no URL and no redirect leads git to loopback or to metadata', async (t) => {
  let connections = 0;
  const local = createServer((socket) => void (connections++, socket.destroy()));
  await once(local.listen(0, '127.0.0.1'), 'listening');
  t.after(() => local.close());
  const { port } = local.address() as AddressInfo;
  const hosts = [
    '127.0.0.1',
    'localhost',
    'a.localhost',
    'LOCALHOST.',
    '2130706433',
    '0x7f.1',
    '0.0.0.0',
    '[::1]',
    '[::ffff:127.0.0.1]',
    '[::]',
  ];
  for (const host of [...hosts, '169.254.169.254', '[fd00:ec2::254]', '100.100.100.200']) {
    await assert.rejects(at({ url: `http://${host}:${port}/a.git` }).resolve(), { code: 'policy_refused' }, host);
    await assert.rejects(
      at({ url: `ssh://git@${host}:${port}/a.git` }).scanHostKey(),
      { code: 'policy_refused' },
      host,
    );
  }
  git.intercept = ({ url }, response) =>
    !!response.writeHead(302, { location: `https://127.0.0.1:${port}${url}` }).end();
  await assert.rejects(at(remoteOf('shop')).resolve(), { code: 'policy_refused', message: /redirects/ });
  await assert.rejects(at({ url: `http://${net.gateway}:1/a.git`, token: 'secret' }).resolve(), {
    code: 'invalid_argument',
  });
  assert.equal(connections, 0);
});

test('if the URL of a page redirects, the one with .git is used', async () => {
  const commit = await git.push('public-page', { a: '' });
  git.intercept = ({ url = '' }, response) =>
    !url.includes('.git/') && !!response.writeHead(301, { location: '/elsewhere' }).end();
  assert.equal((await at({ url: git.httpsUrl('public-page').replace('.git', '') }).resolve()).commit, commit);
});

test('the agent itself refuses options and transport helpers in a URL, a ref or a commit', async () => {
  const agents = await context.openAgents();
  const command = `touch ${scratch.dir}/injected`;
  const urls = [
    `--upload-pack=${command}`,
    `ext::sh -c ${command}`,
    `ssh://-oProxyCommand=id/a`,
    '-oProxyCommand=id:a',
    `file://${scratch.dir}`,
  ];
  const requests = [
    ...[...urls, scratch.dir, `${net.gateway}:-a`].map((url) => ({ type: 'resolve', remote: { url } }) as const),
    { type: 'resolve', remote: remoteOf('shop'), ref: `--upload-pack=${command}` },
    { type: 'describe', remote: remoteOf('shop'), commit: `--output=${scratch.dir}/injected` },
    { type: 'resolve', remote: { ...remoteOf('shop'), host_key: `${git.hostKey}\n* ${git.hostKey}` } },
  ] as const;
  for (const request of requests)
    await assert.rejects(buffer(agents.git('n', 'shop', request, context.signal)), { code: 'invalid_argument' });
});

test('git has no privileges, sees no other file, resolves only its server, and reads without a network', async () => {
  const { signal } = context;
  const server = { ...parseGitUrl('https://git.example/a'), addresses: [net.gateway] };
  const attempts = [scratch.dir, '/etc/shadow', '/etc/resolv.conf', '/proc/self', '/run', '/var'].map(
    (path) => `test -e ${path}`,
  );
  const script = [...attempts, 'touch /usr/new', 'touch /etc/hosts', 'getent hosts localhost', `kill -0 ${process.pid}`]
    .map((probe) => `if ${probe} 2>/dev/null; then echo '${probe}'; fi;`)
    .join(' ');
  const seen = await runGit({ script: `${script} id -u; id -G; getent hosts git.example`, server, signal });
  assert.deepEqual(seen.trim().split(/\s+/), ['65902', '65902', net.gateway, 'git.example']);
  const directory = `${scratch.dir}/git/${cached()[0]}`;
  assert.equal(
    await runGit({ script: 'touch new 2>/dev/null || ls /sys 2>/dev/null || echo refused', directory, signal }),
    'refused\n',
  );
  const connect = `bash -c 'echo >/dev/tcp/${net.gateway}/1' 2>&1 || true`;
  assert.match(await runGit({ script: connect, signal }), /Network is unreachable/);
});

test('a token is in no argument list and no file, a stalled server delays no other stack, and git ends with its caller', async () => {
  const { commit } = await pushed('stalled', { a: '1' });
  const arrived = Promise.withResolvers<ServerResponse>();
  git.intercept = ({ url }, response) => url?.startsWith('/stalled') === true && (arrived.resolve(response), true);
  const left = new AbortController();
  const stalled = at(remoteOf('stalled'), 'blog', { ...context, signal: left.signal });
  const failed = assert.rejects(stalled.readTexts(commit, ['a']), { code: 'api_unreachable' });
  const closed = once(await arrived.promise, 'close');
  const basic = Buffer.from(`x-access-token:${git.token}`).toString('base64');
  assert.notDeepEqual(processesNaming(git.httpsUrl('stalled')), []);
  assert.deepEqual([git.token, basic].flatMap(processesNaming), []);
  const other = await pushed('prompt', { a: '2' });
  assert.deepEqual(await other.repository.readTexts(other.commit, ['a']), { a: '2' });
  assert.equal(
    await runProgram('sh', ['-c', 'grep -rlF -f - "$0" || true', `${scratch.dir}/git`], {
      input: `${git.token}\n${basic}`,
    }),
    '',
  );
  left.abort();
  await Promise.all([failed, closed]);
  await waitFor('git to end', async () => processesNaming(git.httpsUrl('stalled')).length === 0);
  gitLimits.ms = 100;
  await assert.rejects(at(remoteOf('stalled')).resolve(), { code: 'git_unreachable', message: /timed out/ });
});

test('a fetched commit is read without its server, but not by another stack or with other credentials', async () => {
  const { commit, repository } = await pushed('cached', { a: '1' });
  await repository.readTexts(commit, ['a']);
  git.intercept = (_, response) => !!response.writeHead(403).end();
  assert.deepEqual(await repository.readTexts(commit, ['a']), { a: '1' });
  const catalog = new Repository(context, { remote: remoteOf('cached') }, new Builders(context, ['n']));
  for (const other of [catalog, at(remoteOf('cached'), 'blog'), at({ url: git.httpsUrl('cached') })])
    await assert.rejects(other.readTexts(commit, ['a']), { code: 'git_denied' });
});

test('a node without the role builder, or with a policy against git, fetches nothing', async () => {
  policy.git = false;
  await assert.rejects(at(remoteOf('shop')).resolve(), { code: 'policy_refused', message: /policy\.git/ });
  delete policy.git;
  await putNode(['ingress']);
  await assert.rejects(at(remoteOf('shop')).resolve(), { code: 'policy_refused', message: /role builder/ });
});
