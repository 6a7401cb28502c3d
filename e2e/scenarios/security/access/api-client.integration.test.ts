// Logins of photoncloud-ctl, and what it and a controller may learn about each other's machines. The API runs in this
// process.
import assert from 'node:assert/strict';
import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { Readable } from 'node:stream';
import { after, before, test } from 'node:test';
import { accountPaths, answerPath, mediaTypes, operationPath, portsHeader, type Question } from '#api/user-protocol.ts';
import { Answers } from '#cli/api/answers.ts';
import { createCommand } from '#cli/core/command.ts';
import { addEditCommand } from '#cli/records/edit.ts';
import { testContext } from '#cli/testing/context.ts';
import { runHere } from '#cli/testing/run.ts';
import type { ComposeBundle } from '#compose/bundle.ts';
import { post } from '#controller/api/users/testing/logins.ts';
import { startTestApi, type TestApi } from '#controller/api/users/testing/api.ts';
import { createScratch, type Scratch } from '#testing/scratch.ts';
import type { InstallHost } from '#install/context.ts';
import { firstLogin } from '#install/installer/first-admin.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { MemoryAgents } from '#ops/testing/agents.ts';
import { noDirectories } from '#ops/testing/directories.ts';
import type { OperationName } from '#ops/types.ts';
import { fingerprintSha256 } from '#pki/x509/certificate.ts';
import { firstAdminName } from '#plan/access/users.ts';
import { serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

let api: TestApi;
let scratch: Scratch;
let certificate: { certPem: string; keyPem: string };

function write(name: string, text: string): string {
  writeFileSync(join(scratch.dir, name), text);
  return join(scratch.dir, name);
}

before(async () => {
  [api, scratch] = await Promise.all([startTestApi(), createScratch('api-client')]);
  certificate = await api.certificate('operator', 'anna');
});
after(() => Promise.all([api.close(), scratch.close()]));

async function ctl(...args: string[]) {
  const { ended, printed } = runHere(args, {
    env: { HOME: scratch.dir, PHOTONCLOUD_TIMEOUT: '5m', PHOTONCLOUD_COMPLETION_TIMEOUT: '5m' },
  });
  return { code: await ended, text: printed.out + printed.err };
}

async function expect(code: number, pattern: RegExp, ...args: string[]): Promise<void> {
  const result = await ctl(...args);
  assert.match(result.text, pattern);
  assert.equal(result.code, code, result.text);
}

const login = (): string[] => [
  'login',
  api.url(),
  '--cert-file',
  write('anna.crt', certificate.certPem),
  '--key-file',
  write('anna.key', certificate.keyPem),
];
const fingerprint = (): string => `sha256:${fingerprintSha256(api.authorities.root.certPem)}`;

test('a login needs a confirmed CA and an accepted credential', async () => {
  await expect(2, new RegExp(`presents the CA ${fingerprint()}[^]*nothing was sent`), ...login());
  await expect(1, /so nothing was sent/, ...login(), '--ca-fingerprint', '0'.repeat(64));
  await expect(2, /is not valid/, 'login', 'http://127.0.0.1:1');
  await expect(
    1,
    /your token or session is unknown/,
    'login',
    api.url(),
    '--ca-fingerprint',
    fingerprint(),
    '--token-file',
    write('token', 'wrong'),
  );
  await expect(0, /there is no context/, 'context', 'list');
});

test('install invites the first admin, prints the link only on a terminal, and changes no user when it runs again', async () => {
  const token = (await api.token([{ role: 'admin' }])).authorization.replace('Bearer ', '');
  const env = {
    PHOTONCLOUD_URL: api.url(),
    PHOTONCLOUD_TOKEN: token,
    PHOTONCLOUD_CA_FINGERPRINT: fingerprint(),
    PHOTONCLOUD_TIMEOUT: '5m',
  };
  const execute: InstallHost['execute'] = async ({ args, terminal }) => {
    const { ended, printed } = runHere(args, { env: { ...env, HOME: join(scratch.dir, 'install') } });
    const code = await ended;
    terminal.out(printed.out);
    terminal.err(printed.err);
    return code;
  };
  const install = (interactive: boolean, sudoUser?: string) =>
    firstLogin(
      { execute, terminal: { interactive }, signal: new AbortController().signal } as InstallHost,
      firstAdminName(sudoUser),
    );
  assert.match(await install(false), /^to get the invitation .* user invite admin --reset$/);
  await api.store.transact([], [{ type: 'delete', key: keyOf('demo', 'user', 'admin') }]);
  const printed = await install(true, 'Ada@example.com');
  const [, invitation] = /^https:\S+\/invitation#(\w+)\n.* the admin ada\.\n/.exec(printed) ?? [];
  assert.ok(printed.endsWith(`photoncloud-ctl login ${api.url()} --ca-fingerprint ${fingerprint()}`), printed);
  assert.match(await install(true, 'other'), /user invite ada --reset$/);
  const headers = { authorization: `Bearer ${invitation}` };
  assert.equal(
    (await post(api, accountPaths.password, { password: 'correct horse battery' }, { headers })).status,
    200,
  );
  assert.equal(await install(true, 'other'), api.url());
});

test('the commands that user invite and token create print log a laptop in, and an invitation works there only once', async () => {
  const token = (await api.token([{ role: 'admin' }])).authorization.replace('Bearer ', '');
  const admin = { PHOTONCLOUD_URL: api.url(), PHOTONCLOUD_TOKEN: token, PHOTONCLOUD_CA_FINGERPRINT: fingerprint() };
  const run = async (args: string, answers?: string[], more = {}) => {
    const env = { HOME: join(scratch.dir, 'laptop'), PHOTONCLOUD_TIMEOUT: '5m', ...more };
    const { ended, printed } = runHere(args.split(' '), { env, ...(answers && { answers }) });
    const text = `${await ended} ${printed.out}${printed.err}`;
    return {
      text,
      secret: printed.out.trim(),
      command: /^ {2}photoncloud-ctl (login .*)$/m.exec(printed.err)?.[1] ?? '',
    };
  };
  const password = 'correct horse battery';
  const { command, secret: link } = await run('user invite lena --role viewer:shop', undefined, admin);
  assert.equal(command, `login ${api.url()} --ca-fingerprint ${fingerprint()}`);
  const withLink = `login ${link} --ca-fingerprint ${fingerprint()}`;
  // None of these uses the invitation up.
  assert.match((await run(`login ${link}`, ['n', password, password])).text, /^2 [^]*the CA is not confirmed/);
  assert.match((await run(withLink)).text, /^2 .*this is no terminal/);
  assert.match((await run(withLink, [password, 'another'])).text, /^2 .*the passwords differ/);
  assert.match((await run(withLink, ['short', 'short'])).text, /^2 .*a password must have/);
  assert.match((await run(command, [link, password, password])).text, /^0 logged in[^]*--user lena\n/);
  assert.equal(
    (await run('session list', undefined, admin)).text.match(/\blena\b/g)?.length,
    1,
    'no session for a browser is left',
  );
  assert.match((await run(withLink, [password, password])).text, /^1 .*this invitation was used already/);
  const personal = await run('token create --personal');
  assert.match((await run(personal.command, [personal.secret])).text, /^0 logged in/);
  assert.match((await run('auth whoami')).text, /^0 .*lena/s);
});

test('an invited user logs in with a password, and is refused once an admin has disabled it', async () => {
  const env = {
    HOME: join(scratch.dir, 'users'),
    PHOTONCLOUD_TIMEOUT: '5m',
    PHOTONCLOUD_CA_FINGERPRINT: fingerprint(),
  };
  const token = (await api.token([{ role: 'admin' }])).authorization.replace('Bearer ', '');
  const run = async (line: string, options: Parameters<typeof runHere>[1]): Promise<string> => {
    const { ended, printed } = runHere(line.split(' '), options);
    return `${await ended} ${printed.out}${printed.err}`;
  };
  const asAdmin = (line: string) =>
    run(line, { env: { ...env, PHOTONCLOUD_URL: api.url(), PHOTONCLOUD_TOKEN: token } });
  assert.match(await asAdmin('user invite bert --role owner'), /^2 .*Expected viewer/);
  const [, invitation] =
    /^0 https:.*#(\w+)/.exec(await asAdmin('user invite bert --role deployer:shop --role viewer')) ?? [];
  const password = 'correct horse battery';
  await post(api, accountPaths.password, { password }, { headers: { authorization: `Bearer ${invitation}` } });
  assert.match(await asAdmin('user list'), /bert +deployer of shop, viewer +active +password/);
  assert.match(await run(`login ${api.url()} --user bert`, { env }), /^2 .*this is no terminal/);
  assert.match(
    await run(`login ${api.url()} --user bert`, { env, answers: ['wrong'] }),
    /^1 .*the password or the code is wrong/,
  );
  assert.match(await run(`login ${api.url()} --user bert`, { env, answers: [password] }), /^0 logged in/);
  assert.match(await asAdmin('user set-roles bert viewer:shop operator'), /^0 bert is viewer of shop, operator/);
  assert.match(await run('token create --personal', { env }), /^0 photoncloud_token_.*acts as bert/s);
  assert.match(await run('token create --role viewer --name ci', { env }), /^0 .*acts as pipeline\/ci/s);
  assert.match(await asAdmin('user set-roles bert viewer'), /^0 bert is viewer\n.*stay valid.*pipeline\/ci/s);
  const disabled = await asAdmin('user disable bert');
  assert.match(disabled, /^0 user bert disabled.*pipeline\/ci +viewer +ci .* bert\n$/s);
  assert.match(disabled, /Accounts in your apps, such as Samba, stay valid/);
  assert.match(await run('auth whoami', { env }), /^1 .*unknown, expired or revoked/);

  const adminEnv = { ...env, PHOTONCLOUD_URL: api.url(), PHOTONCLOUD_TOKEN: token };
  assert.match(await run('user disable bert', { env: adminEnv, answers: ['y'] }), /^0 .*are revoked: pipeline\/ci/s);
  assert.doesNotMatch(await asAdmin('user token list'), /pipeline\/ci .* bert/);
});

test('contexts are private files, and commands and completion use the current one until its logout', async () => {
  await expect(
    0,
    /use the context other/,
    ...login(),
    '--ca-file',
    write('ca.crt', api.authorities.root.certPem),
    '--context',
    'other',
  );
  await expect(0, /use the context demo/, ...login(), '--ca-fingerprint', fingerprint());
  assert.equal(statSync(join(scratch.dir, '.config/photoncloud/contexts/demo.json')).mode & 0o777, 0o600);
  await expect(0, /demo +\* +demo .*\nother +- +demo /, 'context', 'list');
  await expect(
    0,
    /service\/web created/,
    'apply',
    '-f',
    write('web.yaml', 'kind: Service\nname: web\nrun: {image: "web:1"}'),
  );
  await expect(0, /^web\t/m, '__complete', '--', 'logs', 'w');
  await expect(2, /needs direct access to the store, and the context demo/, 'store', 'status');
  await expect(2, /with ssh -A, .*photoncloud-ctl node token create/, 'node', 'add', 'root@192.0.2.1');
  await expect(2, /first machine with ssh -A/, 'cluster', 'reconnect');
  await expect(0, /logged out/, 'logout');
  await expect(1, /you have logged out/, 'get', 'service');
  await expect(0, /web/, 'get', 'service', '--context', 'other');
  await expect(0, /deleted/, 'context', 'delete', 'demo');
  await expect(2, /there is no context demo/, 'context', 'use', 'demo');
  await expect(0, /the context other/, 'context', 'use', 'other');
});

test('a pipeline needs only variables, and a token logs in from stdin', async () => {
  const token = (await api.token([{ role: 'viewer', stack: 'shop' }])).authorization.replace('Bearer ', '');
  const HOME = join(scratch.dir, 'pipeline');
  const own = { HOME, PHOTONCLOUD_CA_FINGERPRINT: fingerprint(), PHOTONCLOUD_TIMEOUT: '5m' };
  const asked = runHere(['user', 'whoami'], { env: { ...own, PHOTONCLOUD_URL: api.url(), PHOTONCLOUD_TOKEN: token } });
  assert.deepEqual([await asked.ended, existsSync(HOME)], [0, false], asked.printed.err);
  assert.match(asked.printed.out, /viewer +shop/);
  for (const args of [
    ['login', api.url(), '--token-file', '-'],
    ['stack', 'list'],
  ]) {
    const { ended, printed } = runHere(args, { env: own, input: `${token}\n` });
    assert.equal(await ended, 0, printed.err);
  }
});

test('a change that needs a grant lists its requests, as with direct access', async () => {
  const file = write('host.yaml', 'kind: Service\nname: host\nrun: {image: "web:1", network: host}');
  await expect(2, /service\/host asks for access[^]*--allow-host-access/, 'apply', '-f', file);
  const token = write('token', (await api.token([{ role: 'deployer' }])).authorization.replace('Bearer ', ''));
  await expect(
    0,
    /logged in/,
    'login',
    api.url(),
    '--ca-fingerprint',
    fingerprint(),
    '--token-file',
    token,
    '--context',
    'deployer',
  );
  await expect(2, /service\/host asks for access[^]*only an operator can grant it/, 'apply', '-f', file);
});

const bundleOf = (text: string, more: Partial<ComposeBundle> = {}): ComposeBundle => ({
  names: ['compose.yaml'],
  directory: scratch.dir,
  env_files: [],
  profiles: [],
  variables: {},
  ...more,
  files: { [join(scratch.dir, 'compose.yaml')]: { kind: 'file', text }, ...more.files },
});
const withData = (more: Partial<ComposeBundle> = {}): ComposeBundle =>
  bundleOf('services: {a: {image: a, volumes: ["./:/data:ro"]}}', {
    files: { [scratch.dir]: { kind: 'directory' } },
    ...more,
  });

test("a bundle that names the controller's files gets none of them", async () => {
  const env = write('own.env', 'LEAK=sesame');
  const other = write('own.yaml', 'services: {b: {image: sesame}}');
  const levels = Array.from({ length: 12 }, (_, at) => `x-${at + 1}: &a${at + 1} [${`*a${at},`.repeat(9)}]`);
  const node = JSON.parse(readFileSync(new URL('../../../../schemas/node.json', import.meta.url), 'utf8')).examples[0];
  await api.put(keyOf('demo', 'node', node.node_id), { ...node, machine_id: 'a'.repeat(32) });
  const bundles = [
    bundleOf(`services: {a: {image: a, env_file: ${env}}}`),
    bundleOf(`services: {a: {image: a, env_file: ${env}}}`, { files: { [env]: { kind: 'file' } } }),
    bundleOf('services: {a: {image: "a:${LEAK:?}"}}', { env_files: [env] }),
    bundleOf(`include: [${other}]\nservices: {a: {image: a}}`),
    bundleOf(`services: {a: {extends: {file: ${other}, service: b}}}`),
    bundleOf(`services: {a: {image: a, secrets: [s]}}\nsecrets: {s: {file: /proc/self/root${env}}}`),
    bundleOf('services: {a: {image: a}}', { names: [other] }),
    bundleOf(`x-0: &a0 [x]\n${levels.join('\n')}\nservices: {a: {image: a, command: *a12}}`),
    bundleOf('services: {a: {build: .}}', { built: { 'shop-a': `sha256:${'0'.repeat(64)}` } }),
    withData(),
    withData({ machine_id: 'a'.repeat(32) }),
  ];
  for (const [at, bundle] of bundles.entries()) {
    const { body, status } = await api.call('deployStack', { stack: 'shop', bundle }, { certificate });
    assert.equal(status, 400, `${at}: ${JSON.stringify(body)}`);
    assert.doesNotMatch(JSON.stringify(body), /sesame/);
  }
  assert.deepEqual((await api.store.list(`${prefixOf('demo', 'service')}shop`)).kvs, []);
});

test('only the credential of an operation answers its questions, and each answer is checked', async () => {
  const headers = { accept: mediaTypes.lines, [portsHeader]: 'directories' };
  const body = { stack: 'shop', bundle: withData() };
  const lines = createInterface(
    await api.send(operationPath('diffStack'), { method: 'POST', body, headers, certificate }),
  )[Symbol.asyncIterator]();
  const next = async () => {
    let line = '';
    while (line === '') line = String((await lines.next()).value);
    return JSON.parse(line);
  };
  const { id, question } = await next();
  assert.deepEqual(question, { what: 'measure', path: scratch.dir });
  const answer = { method: 'POST', body: { value: { sha256: '../../etc', bytes: 1 } } };
  const stranger = await api.certificate('operator');
  assert.equal((await api.send(answerPath(id), { ...answer, certificate: stranger })).resume().statusCode, 404);
  assert.equal((await api.send(answerPath(id), { ...answer, certificate })).resume().statusCode, 204);
  assert.match((await next()).error.detail, /answer to measure is not valid/);
});

test('photoncloud-ctl gives a controller no path, image or address that the command does not name', async () => {
  const files = { [scratch.dir]: { kind: 'directory' }, '/': { kind: 'directory' } } as const;
  const bundle = bundleOf('services: {a: {build: ., volumes: ["./:/data:ro", "/:/host:ro"]}}', { files });
  const directories = { ...noDirectories, read: () => Readable.from([Buffer.from('tar')]) };
  const ports = { directories, findImage: () => assert.fail(), fetchRoute: () => Promise.resolve({ status: 200 }) };
  const ask = async (
    name: OperationName,
    question: Question,
    input: object = { stack: 'shop', bundle },
  ): Promise<string> =>
    JSON.stringify(
      await new Answers({ name, input, ports }, new MemoryAgents()).answer(question, new AbortController().signal),
    );
  const read = (path: string): Question => ({ what: 'read_path', path, stream: 0 });
  const fetch: Question = {
    what: 'fetch_route',
    request: { address: '127.0.0.1', port: 2375, isSecure: false, host: 'a', path: '/' },
  };
  assert.equal(await ask('deployStack', read(scratch.dir)), `{"value":"${btoa('tar')}"}`);
  assert.equal(await ask('diagnoseCluster', fetch, { topics: ['ingress'] }), '{"value":{"status":200}}');
  for (const answer of [
    await ask('deployStack', read('/root/.ssh')),
    await ask('deployStack', read('/')),
    await ask('diffStack', read(scratch.dir)),
    await ask('deployStack', { what: 'read_image', image: 'private', stream: 1 }),
    await ask('diagnoseCluster', fetch, { topics: [] }),
  ])
    assert.match(answer, /api_denied.*does not name/);
});

test('edit writes no file at a path that a controller chooses', async () => {
  const context = testContext();
  const record = { id: '', kind: `${'../'.repeat(20)}${scratch.dir}/planted`, text: 'planted' };
  const ops = { readForEdit: () => Promise.resolve(record) };
  const anywhere =
    (run: (...given: unknown[]) => unknown) =>
    (...given: unknown[]) =>
      run({ ...context, ops }, ...given);
  const program = createCommand(undefined, { anywhere } as never);
  addEditCommand(program, { EDITOR: 'true' });
  await program.parseAsync(['edit', 'cluster'], { from: 'user' });
  assert.equal(existsSync(join(scratch.dir, 'planted.yaml')), false);
});

test('a user of one stack learns from no error which stacks and services the others have', async () => {
  for (const stack of ['mine', 'theirs']) {
    const name = `${stack}-web`;
    await api.put(keyOf('demo', 'service', name), serviceOf(name, { stack }));
    await api.put(keyOf('demo', 'stack', stack), { stack });
  }
  const env = {
    HOME: join(scratch.dir, 'names'),
    PHOTONCLOUD_URL: api.url(),
    PHOTONCLOUD_TOKEN: (await api.token([{ role: 'deployer', stack: 'mine' }])).authorization.replace('Bearer ', ''),
    PHOTONCLOUD_CA_FINGERPRINT: fingerprint(),
    PHOTONCLOUD_TIMEOUT: '5m',
  };
  const outputFor = async (line: string, stack: string): Promise<string> => {
    const { ended, printed } = runHere(line.replace('NAME', stack).split(' '), { env });
    return `${await ended} ${printed.out}${printed.err}`.replaceAll(stack, 'NAME');
  };

  for (const [line, own] of Object.entries({
    'scale NAME=2': /NAME is a stack; its services are NAME-web/,
    'stack status NAME-web': /NAME-web is a service of the stack NAME/,
    'delete NAME': /stack delete NAME/,
    'ps NAME': /NAME has no instances/,
  })) {
    assert.match(await outputFor(line, 'mine'), own);
    assert.equal(await outputFor(line, 'theirs'), await outputFor(line, 'absent'), line);
  }
});
