// Catalogs and their apps in a simulated store, with a builder in memory.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { ctl, type TestContext, testContext } from '#cli/testing/context.ts';
import { keyOf } from '#model/core/keys.ts';
import { deployApp } from '#ops/catalogs/apps.ts';
import { deployStack } from '#ops/stacks/deploy.ts';
import { readContent, readStackRecord, readVariables } from '#ops/stacks/record.ts';
import { rollbackStack, setStackVariables } from '#ops/stacks/redeploy.ts';
import { readRecord, readRecords } from '#ops/store/read.ts';
import { MemoryAgents } from '#ops/testing/agents.ts';
import { collect, putAs, settle } from '#ops/testing/context.ts';
import { noDirectories } from '#ops/testing/directories.ts';
import { MemoryGit, putBuilder } from '#ops/testing/git.ts';
import { catalogFiles } from '#ops/testing/templates.ts';
import type { GrantNeeded } from '#ops/write/grant-requests.ts';

const url = 'https://git.example.org/ada/apps';
/** No controller runs, so each wait times out. */
const timedOut = 3;

async function cluster(answers?: string[]) {
  const git = new MemoryGit();
  const agents = new MemoryAgents({ n1: { git } });
  const context = testContext({ openAgents: agents.openAgents });
  const asked: string[] = [];
  if (answers)
    context.terminal.ask = async (question) => (asked.push(question), answers.shift() ?? assert.fail(question));
  await putAs(context, keyOf('demo', 'cluster'), {
    cluster_id: 'demo',
    environment: 'prod',
    created_at: '2026-01-01T00:00:00Z',
  });
  await putBuilder(context, 'n1');
  git.push(url, catalogFiles());
  await ctl(context, 'app', 'catalog', 'add', url);
  return { context, git, agents, asked };
}

const app = (context: TestContext, ...args: string[]): Promise<number> =>
  settle(context, ctl(context, 'app', ...args, '--wait=1s'));
const variablesOf = async (context: TestContext, stack: string) =>
  readVariables(context, await readStackRecord(context, stack));
const imageOf = async (context: TestContext) => (await readRecord(context, 'service', ['notes-web']))?.run?.image;

/** Deploys the last files again with a change, as `stack edit` does. */
async function edit(context: TestContext, change: (text: string) => string, more = {}): Promise<void> {
  const { bundle } = (await readContent(context, (await readStackRecord(context, 'notes')) ?? assert.fail())).content;
  const path = '/template/code/docker-compose.yml';
  const files = { ...bundle.files, [path]: { kind: 'file' as const, text: change(bundle.files[path]?.text ?? '') } };
  await collect(
    deployStack({ ...context, directories: noDirectories }, { stack: 'notes', bundle: { ...bundle, files, ...more } }),
  );
}

test('a catalog names its owner and licence, and its texts cannot control the terminal', async () => {
  const { context, git } = await cluster();
  const { printed } = context;
  assert.match(
    printed.out,
    /catalog\/ada-apps added: 2 apps from https:\S+ at \w{12} \(Harbour Licence, Copyright \(c\) 2026 Ada\)/,
  );
  await ctl(context, 'app', 'search', 'NOTES');
  assert.match(printed.out, /\nnotes +ada-apps +1.0 +Keeps short texts\nwatcher /);
  await ctl(context, 'app', 'show', 'watcher');
  assert.match(printed.out, /asks for:\n {2}TOKEN \(required\)\n/);
  await ctl(context, 'app', 'show', 'notes');
  assert.match(printed.out, /routes:\n {2}HOST → web:8080\n {2}admin.HOST → web:8081\n/);
  git.push(url, {
    ...catalogFiles(),
    'blueprints/notes/docker-compose.yml': 'services: { web: { image: web, volumes: ["a\\e[2J:/a"] } }',
  });
  await ctl(context, 'app', 'catalog', 'update');
  await ctl(context, 'app', 'show', 'notes');
  assert.equal(await app(context, 'install', 'notes', '--host', 'notes.example.org'), 2);
  assert.match(printed.err, /the volume a\\u001b\[2J is refused/);
  assert.ok(!(printed.out + printed.err).includes('\u001b'));
});

test('a repository without templates is not added, and a name is never ambiguous', async () => {
  const { context, git } = await cluster();
  git.push(`${url}2`, { README: '' });
  await assert.rejects(ctl(context, 'app', 'catalog', 'add', `${url}2`), {
    code: 'invalid_argument',
    message: /has no templates/,
  });
  git.push(`${url}2`, catalogFiles());
  await assert.rejects(ctl(context, 'app', 'catalog', 'add', `${url}2`, '--name', 'ada-apps'), { code: 'conflict' });
  await ctl(context, 'app', 'catalog', 'add', `${url}2`);
  await assert.rejects(ctl(context, 'app', 'show', 'notes'), { next: 'Name one: ada-apps/notes, ada-apps2/notes' });
  assert.equal(await ctl(context, 'app', 'show', 'ada-apps2/notes'), 0);
  for (const name of ['*', 'ada-apps/../notes', 'other'])
    await assert.rejects(ctl(context, 'app', 'show', name), { code: 'not_found' });
  await assert.rejects(app(context, 'install', 'ada-apps/Ntoes'), { code: 'not_found', next: 'Did you mean notes?' });
  assert.equal((await context.ops.addCatalog({ url: url.replace('//', '//token@') })).url, url);
});

test('an unreachable catalog is named, hides no other one, and is not taken for one without the app', async () => {
  const { context } = await cluster();
  const { printed } = context;
  const gone = { ...(await readRecord(context, 'catalog', ['ada-apps'])), name: 'a-gone', url: `${url}3` };
  await putAs(context, keyOf('demo', 'catalog', 'a-gone'), gone);
  const message = /could not search the catalog a-gone: /;
  for (const command of ['search', 'show']) {
    const before = printed.err.length;
    assert.equal(await ctl(context, 'app', command, 'notes'), 0);
    assert.match(printed.err.slice(before), message);
  }
  await assert.rejects(ctl(context, 'app', 'show', 'other'), { message });
  await assert.rejects(app(context, 'install', 'notes', '--host', 'notes.local'), {
    message,
    next: /ada-apps\/notes$/,
  });
  assert.equal(await app(context, 'install', 'ada-apps/notes', '--host', 'notes.local'), timedOut);
  assert.equal(await ctl(context, 'app', 'catalog', 'update'), 1);
  assert.match(printed.err, /could not update catalog\/a-gone: /);
  assert.match(printed.out, /catalog\/ada-apps is up to date/);
});

test('an installation has routes and files, keeps its password out of the store, and replaces no stack', async () => {
  const { agents, context } = await cluster();
  await assert.rejects(app(context, 'install', 'notes'), /needs a host name/);
  await app(context, 'install', 'notes', '--host', 'notes.example.org', '--dry-run');
  assert.deepEqual([await readRecords(context, 'stack'), await readRecords(context, 'secret', ['notes'])], [[], []]);
  assert.equal(await app(context, 'install', 'notes', '--host', 'notes.example.org'), timedOut);
  assert.doesNotMatch(context.printed.out, /is at http/);
  assert.match(context.printed.err, /to wait for its URL.*app update notes\n$/);
  const service = await readRecord(context, 'service', ['notes-web']);
  assert.deepEqual(service?.routes, [{ host: 'notes.example.org' }, { host: 'admin.notes.example.org', port: 8081 }]);
  assert.equal(agents.received.length, 1);
  const { generated_secret: password = '' } = await variablesOf(context, 'notes');
  assert.equal(password.length, 24);
  assert.ok(!JSON.stringify([await context.store.list('photoncloud/'), context.printed]).includes(password));
  await assert.rejects(app(context, 'install', 'notes', '--host', 'other.example.org'), /the stack notes exists/);
  await app(context, 'install', 'notes', '--host', 'other.example.org', '--as', 'other');
  assert.notEqual((await variablesOf(context, 'other'))['generated_secret'], password);
});

test('an edit of a mounted file is sent, and an app that is installed again has the passwords of its data', async () => {
  const { agents, context } = await cluster();
  await app(context, 'install', 'notes', '--host', 'notes.example.org');
  await collect(context.ops.editStack({ stack: 'notes', basedOn: 1, file: '../files/site/index.html', text: 'mine' }));
  assert.equal(new Set(agents.received).size, 2);
  await app(context, 'update', 'notes');
  assert.equal(new Set(agents.received).size, 2);
  const variables = await variablesOf(context, 'notes');
  const volume = {
    service: 'notes-web',
    slot: '0',
    node_id: 'n1',
    sources: ['notes_data'],
    created_at: '2026-12-01T00:00:00Z',
  };
  await putAs(context, keyOf('demo', 'volume', 'notes-web', '0'), volume);
  await ctl(context, 'stack', 'delete', 'notes', '--yes');
  assert.equal(await app(context, 'install', 'notes', '--host', 'notes.example.org'), timedOut);
  assert.deepEqual(await variablesOf(context, 'notes'), variables);
  assert.match(context.printed.err, /starts without the edits that notes had.* --to 3\n/);
  const { files } = await context.ops.exportStack({ stack: 'notes' });
  assert.match(atob(files.find(({ path }) => path === 'code/.env')?.base64 ?? ''), /^COMPOSE_PROJECT_NAME='notes'$/m);
});

/** Returns a catalog whose app `notes` mounts one file, and these paths. */
function withFile(content: string, mounts: string[]): Record<string, string> {
  return {
    ...catalogFiles(),
    'blueprints/notes/docker-compose.yml': `services:\n  web:\n    image: notes:1\n    volumes: ${JSON.stringify(mounts)}\n`,
    'blueprints/notes/template.toml': `[[config.mounts]]\nfilePath = "app.conf"\ncontent = "${content}"\n`,
  };
}

test('a file without :ro is updated and edited; one that the app has changed only after it is mounted with :ro', async () => {
  const { agents, context, git } = await cluster();
  const release = async (content: string): Promise<void> => {
    git.push(url, withFile(content, ['../files/app.conf:/app.conf']));
    await ctl(context, 'app', 'catalog', 'update');
  };
  const mounted = async () => (await readRecord(context, 'service', ['notes-web']))?.run?.volumes?.[0] ?? assert.fail();
  await release('first');
  await app(context, 'install', 'notes');
  const { origin = '', source } = await mounted();
  const volume = { service: 'notes-web', slot: '0', node_id: 'n1', sources: [source], origins: { [origin]: source } };
  await putAs(context, keyOf('demo', 'volume', 'notes-web', '0'), { ...volume, created_at: '2026-12-01T00:00:00Z' });
  const change = (basedOn: number) =>
    collect(context.ops.editStack({ stack: 'notes', basedOn, file: '../files/app.conf', text: 'mine' }));
  await release('second');
  await app(context, 'update', 'notes');
  assert.deepEqual(agents.received.slice(-2), [`previous ${source} on n1`, `changed ${source} on n1`]);

  Object.assign(agents.nodes['n1'] ?? {}, { conflicts: ['file'] });
  const conflict = /app.conf can't be updated: the app has changed its copy on n1/;
  await assert.rejects(change(2), { message: conflict, next: /add :ro/ });
  await release('third');
  await assert.rejects(app(context, 'update', 'notes'), { message: conflict, next: /--prefer own/ });
  await app(context, 'update', 'notes', '--prefer', 'own');
  assert.match(context.printed.err, conflict);
  await edit(context, (text) => text.replace(':/app.conf', ':/app.conf:ro'));
  const replaced = (await mounted()).source;
  await change(4);
  assert.equal(new Set([source, replaced, (await mounted()).source]).size, 3);
});

test("an update of an app with host access asks even with the flag, and may replace the template's files", async () => {
  const { asked, context, git } = await cluster(['y', 'y']);
  const release = async (content: string): Promise<void> => {
    git.push(url, withFile(content, ['/var/log:/logs:ro', '../files/app.conf:/app.conf:ro']));
    await ctl(context, 'app', 'catalog', 'update');
  };
  await release('first');
  assert.deepEqual([await app(context, 'install', 'notes', '--allow-host-access'), asked], [timedOut, []]);
  await release('second');
  const { ask } = context.terminal;
  delete context.terminal.ask;
  await assert.rejects(app(context, 'update', 'notes', '--allow-host-access'), /a deployer may have set/);
  assert.equal((await collect(context.ops.diffApp({ stack: 'notes' }))).result.host_access[0]?.is_stored, true);
  Object.assign(context.terminal, { ask });
  assert.deepEqual([await app(context, 'update', 'notes', '--allow-host-access'), asked.length], [timedOut, 1]);
  const input = { stack: 'notes', basedOn: 2, file: '../files/app.conf', text: 'mine' };
  const { requests } = (await collect(context.ops.editStack(input)).catch((thrown: unknown) => thrown)) as GrantNeeded;
  await collect(context.ops.editStack({ ...input, confirmed: requests.map(({ id }) => id) }));
});

test('the command asks for a missing value and for host access, and the grant fits the generated values', async () => {
  const { asked, context } = await cluster(['t$ken', 'y']);
  assert.equal(await app(context, 'install', 'watcher'), timedOut);
  assert.deepEqual(asked, ['TOKEN (required): ', 'Grant this access? [y/N] ']);
  assert.ok((await readRecord(context, 'grant', ['watcher-watcher']))?.access.includes('read:/var/log'));
  assert.equal((await variablesOf(context, 'watcher'))['TOKEN'], 't$ken');
});

test('an installation asks nothing if the stack exists, and for no value that the cluster has kept with its data', async () => {
  const { asked, context, git } = await cluster(['notes.local', 'first']);
  const compose =
    'services:\n  web:\n    image: notes:1\n    environment: ["PW=${PW:?}"]\n    volumes: ["data:/data"]\nvolumes: { data: {} }';
  git.push(url, { ...catalogFiles(), 'blueprints/notes/docker-compose.yml': compose });
  await ctl(context, 'app', 'catalog', 'update');
  await app(context, 'install', 'notes');
  await assert.rejects(app(context, 'install', 'notes'), /the stack notes exists/);
  const volume = {
    service: 'notes-web',
    slot: '0',
    node_id: 'n1',
    sources: ['notes_data'],
    created_at: '2026-12-01T00:00:00Z',
  };
  await putAs(context, keyOf('demo', 'volume', 'notes-web', '0'), volume);
  await ctl(context, 'stack', 'delete', 'notes', '--yes');
  assert.equal(await app(context, 'install', 'notes', '--host', 'notes.local'), timedOut);
  assert.deepEqual([asked.length, (await variablesOf(context, 'notes'))['PW']], [2, 'first']);
  await assert.rejects(
    collect(context.ops.deployApp({ stack: 'notes', variables: { PW: 'second' } })),
    /has other values for PW/,
  );
  assert.equal((await variablesOf(context, 'notes'))['PW'], 'first');
});

test('an installation over kept data does not generate a password that was literal in the previous one', async () => {
  const { context, git } = await cluster();
  const push = async (more: string): Promise<void> => {
    const compose = `services:\n  web:\n    image: notes:1\n    volumes: ["data:/data"]\n    environment:\n      ADMIN_PASSWORD: public\n${more}`;
    git.push(url, { ...catalogFiles(), 'blueprints/notes/docker-compose.yml': `${compose}volumes: { data: {} }` });
    await ctl(context, 'app', 'catalog', 'update');
  };
  await push('      OTHER_PASSWORD: public\n      MODE: ${MODE:-a}\n');
  await app(context, 'install', 'notes', '--host', 'notes.local');
  const volume = {
    service: 'notes-web',
    slot: '0',
    node_id: 'n1',
    sources: ['notes_data'],
    created_at: '2026-12-01T00:00:00Z',
  };
  await putAs(context, keyOf('demo', 'volume', 'notes-web', '0'), volume);
  // The installation leaves the history.
  for (let at = 0; at < 20; at++)
    await collect(setStackVariables(context, { stack: 'notes', setVariables: { MODE: String(at) } }));
  assert.ok(!(await readStackRecord(context, 'notes'))?.deployments?.some(({ origin }) => origin.type === 'template'));
  await ctl(context, 'stack', 'delete', 'notes', '--yes');
  await push('');
  for (const [stack, isGenerated] of [
    ['notes', false],
    ['other', true],
  ] as const) {
    await app(context, 'install', 'notes', '--as', stack, '--host', `${stack}.local`);
    assert.equal('generated_ADMIN_PASSWORD' in (await variablesOf(context, stack)), isGenerated);
  }
});

test('the warnings of public and readable passwords come after the plan, and an update names its new values', async () => {
  const { context, git } = await cluster();
  await app(context, 'install', 'notes', '--host', 'notes.local');
  const compose =
    'services:\n  web:\n    image: notes:1\n    command: serve $KEY\n    environment:\n      DB_PASSWORD: public\n';
  const files = {
    'blueprints/notes/docker-compose.yml': compose,
    'blueprints/notes/template.toml':
      '[variables]\nsecret = "${password:24}"\n[config.env]\nPASSWORD = "${secret}"\nKEY = "${password}"',
  };
  git.push(url, { ...catalogFiles(), ...files });
  await ctl(context, 'app', 'catalog', 'update');
  const { events } = await collect(context.ops.deployApp({ stack: 'notes' }));
  assert.match(
    events
      .slice(-3)
      .map((event) => (event.type === 'warning' ? event.message : ''))
      .join('\n'),
    /^The update generates .*: generated_KEY\nWarning: viewers .*: generated_KEY\nWarning: .*publicly known.*: DB_PASSWORD$/,
  );
});

test('without a terminal, a missing value or host access writes nothing', async (t) => {
  const { context } = await cluster();
  const directory = mkdtempSync(join(tmpdir(), 'photoncloud-app-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const file = join(directory, 'env');
  await assert.rejects(app(context, 'install', 'watcher'), {
    code: 'invalid_argument',
    message: /needs a value for TOKEN/,
  });
  writeFileSync(file, 'TOKEN=t$ken');
  await assert.rejects(app(context, 'install', 'watcher', '--env-file', file), { next: /single quotes/ });
  writeFileSync(file, "TOKEN='t$ken'");
  await assert.rejects(app(context, 'install', 'watcher', '--env-file', file), /access/);
  assert.match(context.printed.err, /asks for access to the machine/);
  assert.deepEqual([await readRecords(context, 'stack'), await readRecords(context, 'service')], [[], []]);
});

test("an update follows the operator's commit, keeps the password and the user's change, and stops at a conflict", async () => {
  const { context, git } = await cluster();
  await app(context, 'install', 'notes', '--host', 'notes.example.org');
  const variables = await variablesOf(context, 'notes');
  await edit(context, (text) => `${text}    init: true\n`);
  git.push(url, catalogFiles({ image: 'notes:2' }));
  await app(context, 'update', 'notes');
  assert.deepEqual([await imageOf(context), /It has not changed/.test(context.printed.out)], ['notes:1', true]);
  await ctl(context, 'app', 'catalog', 'update');
  await app(context, 'update', 'notes');
  assert.match(context.printed.out, /\n- +image: notes:1\n\+ +image: notes:2\n/);
  const { routes, run } = (await readRecord(context, 'service', ['notes-web'])) ?? assert.fail();
  assert.deepEqual(
    [run?.image, run?.init, routes?.length, await variablesOf(context, 'notes')],
    ['notes:2', true, 2, variables],
  );

  await edit(context, (text) => text.replace('notes:2', 'notes:2.1'));
  git.push(url, catalogFiles({ image: 'notes:3' }));
  await ctl(context, 'app', 'catalog', 'update', 'ada-apps');
  await assert.rejects(app(context, 'update', 'notes'), { code: 'conflict' });
  assert.equal(await imageOf(context), 'notes:2.1');
  await app(context, 'update', 'notes', '--prefer', 'template', '--host', 'new.example.org');
  assert.deepEqual(
    [await imageOf(context), (await context.ops.stackUrls({ stack: 'notes' }))[0]],
    ['notes:3', 'https://new.example.org'],
  );

  await edit(context, (text) => `${text}# mine\n`, { template_files: undefined });
  await assert.rejects(app(context, 'update', 'notes'), /came from other files/);
});

test('an app whose host name is in use is refused before any write', async () => {
  const { context } = await cluster();
  assert.equal(await app(context, 'install', 'notes', '--host', 'notes.example.org'), timedOut);
  const before = await readRecords(context, 'service');
  await assert.rejects(app(context, 'install', 'notes', '--as', 'second', '--host', 'notes.example.org'), {
    code: 'invalid_argument',
    message: /notes.example.org is in use by service\/notes-web; nothing was written/,
  });
  assert.deepEqual(
    [await readRecords(context, 'service'), await readStackRecord(context, 'second')],
    [before, undefined],
  );
});

test("an admin's installation gives a template only what a deployer of its stack may use", async () => {
  const { context, git } = await cluster();
  const run = {
    image: 'bank:1',
    volumes: [{ source: 'bank_data', target: '/data' }],
    publish: [{ host_port: 5432, port: 5432 }],
  };
  const bank = { name: 'bank-db', stack: 'bank', ports: { tcp: 5432 }, protocol: 'tcp', run };
  await putAs(context, keyOf('demo', 'service', 'bank-db'), bank);
  const padding = `x-a: &a "\${UNSET:+${'x'.repeat(3000)}}"\nx-b: [${'*a,'.repeat(10_000)}]\n`;
  const service = (key: string): string => `services:\n  web:\n    image: web\n    ${key}\n`;

  for (const [compose, refusal] of [
    [`${service('volumes: ["v:/site"]')}volumes: { v: { name: bank_data } }\n${padding}`, /too many values/],
    [service('ports: ["5432:5432"]'), /the port \S+ is in use outside its stack/],
    [service('network_mode: bank_default'), /network/],
    [service('network_mode: "container:bank-db"'), /bank-db/],
    [service('volumes_from: ["container:bank-db"]'), /bank-db/],
  ] as const) {
    git.push(url, { ...catalogFiles(), 'blueprints/notes/docker-compose.yml': compose });
    await ctl(context, 'app', 'catalog', 'update');
    const printed = context.printed.err.length;
    const outcome = await app(context, 'install', 'notes', '--host', 'notes.example.org').catch(String);
    assert.match(`${outcome} ${context.printed.err.slice(printed)}`, refusal);
    assert.equal(await readRecord(context, 'service', ['notes-web']), undefined);
  }
});

test("an admin installs no template on Podman before the node's policy allows its stack", async () => {
  const { context } = await cluster();
  const node = await readRecord(context, 'node', ['n1']);
  await putAs(context, keyOf('demo', 'node', 'n1'), { ...node, policy: { deployers: ['other'] } });
  await assert.rejects(app(context, 'install', 'notes', '--host', 'notes.local'), {
    message: /a template wrote in the stack notes/,
    next: /policy\.deployers/,
  });
  assert.deepEqual(await readRecords(context, 'service'), []);
  assert.equal(await app(context, 'install', 'notes', '--as', 'other', '--host', 'notes.local'), timedOut);
});

async function deployOwnFile(context: TestContext): Promise<void> {
  const files = { '/notes/compose.yaml': { kind: 'file', text: 'services: { web: { image: own } }' } } as const;
  const bundle = { names: ['compose.yaml'], directory: '/notes', env_files: [], profiles: [], variables: {}, files };
  await collect(deployStack({ ...context, directories: noDirectories }, { stack: 'notes', bundle }));
}

const isMarked = async (context: TestContext, name: string): Promise<boolean | undefined> =>
  (await readRecord(context, 'service', [name]))?.run?.by_deployer;

test("a service that an admin's update of an app adds counts as the template's", async () => {
  const { context, git } = await cluster();
  await app(context, 'install', 'notes', '--host', 'notes.local');
  // As release 2.0.0 has written it.
  const { by_deployer: _mark, ...record } = (await readStackRecord(context, 'notes')) ?? assert.fail();
  await putAs(context, keyOf('demo', 'stack', 'notes'), record);

  const file = 'blueprints/notes/docker-compose.yml';
  git.push(url, { ...catalogFiles(), [file]: `${catalogFiles()[file]}  added:\n    image: added\n` });
  await ctl(context, 'app', 'catalog', 'update');
  await app(context, 'update', 'notes');
  assert.equal(await isMarked(context, 'notes-added'), true);
});

test("an admin's rollback from its own file to a template counts as the template's", async () => {
  const { context } = await cluster();
  await app(context, 'install', 'notes', '--host', 'notes.local');
  await deployOwnFile(context);
  assert.equal(await isMarked(context, 'notes-web'), undefined);

  await collect(rollbackStack(context, { stack: 'notes', to: 1 }));
  assert.deepEqual([await imageOf(context), await isMarked(context, 'notes-web')], ['notes:1', true]);
});

test("an admin's installation asks no registry on loopback for a template's image before the grant", async () => {
  const { context, git } = await cluster();
  git.push(url, catalogFiles({ image: '127.0.0.1:2379/notes:1' }));
  await ctl(context, 'app', 'catalog', 'update');
  const asked: string[] = [];
  const { openSecrets } = context;
  const recording: typeof openSecrets = async (...args) => {
    const secrets = await openSecrets(...args);
    const digestsOf: typeof secrets.digestsOf = (stack, tags) => {
      asked.push(...tags.map(({ image }) => image));
      return secrets.digestsOf(stack, tags);
    };
    return { ...secrets, digestsOf };
  };

  const input = { stack: 'notes', template: 'notes', hosts: [{ host: 'notes.local' }] };
  const installing = deployApp({ ...context, openSecrets: recording, directories: noDirectories }, input);
  await assert.rejects(collect(installing), /is not granted/);
  assert.deepEqual(asked, []);
});
