import assert from 'node:assert/strict';
import { createHmac } from 'node:crypto';
import { test } from 'node:test';
import { convertPacked } from '#compose/bundle.ts';
import { inheritedName } from '#model/stacks/defaults.ts';
import { type AppSummary, type Rendered, type RenderInput, renderTemplate } from './render.ts';

const host = 'notes.example.org';
const web = 'services:\n  web:\n    image: web:1\n    env_file: .env\n';
const domain = (at: string, port = 80, service = 'web'): string =>
  `[[config.domains]]\nserviceName = "${service}"\nport = ${port}\nhost = "${at}"\n`;

function render(toml: string, compose = web, more: Partial<RenderInput> = {}): Rendered & AppSummary {
  const input = {
    stack: 'notes',
    hosts: [{ host }],
    cluster: undefined,
    seed: 'a'.repeat(32),
    nowMs: 1_800_000_000_000,
    known: {},
  };
  const rendered = renderTemplate({ ...input, template: { compose, toml }, ...more });
  return { ...rendered, ...rendered.summary };
}

function servicesOf({ bundle, refused, variables }: Rendered) {
  assert.deepEqual(refused, []);
  return convertPacked({ ...bundle, variables }, { stack: 'notes' }).services;
}

const envOf = (rendered: Rendered): Record<string, string> => servicesOf(rendered)[0]?.run?.env ?? {};

test('helpers give values of their kind, which only the variables have', () => {
  const kinds = {
    'password:40': /^[a-z0-9]{40}$/,
    password: /^[a-z0-9]{16}$/,
    'base64:30': /^[\w+/]{40}$/,
    'hash:7': /^[0-9a-f]{7}$/,
    uuid: /^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-8[0-9a-f]{3}-[0-9a-f]{12}$/,
    'jwt:16': /^[0-9a-f]{32}$/,
    randomPort: /^1\d{4}$/,
    username: /^user\w{6}$/,
    email: /^admin@notes\.example\.org$/,
    timestamps: /^1800000000$/,
  };
  const lines = Object.keys(kinds).map((helper, at) => `V${at} = "\${${helper}}"`);
  const rendered = render(`[config.env]\n${lines.join('\n')}`);
  for (const [at, pattern] of Object.values(kinds).entries()) {
    const value = envOf(rendered)[`V${at}`] ?? '';
    assert.match(value, pattern);
    assert.ok(!JSON.stringify(rendered.bundle).includes(value), value);
  }
  assert.notEqual(
    render('[config.env]\nV0 = "${password:40}"', web, { seed: 'b'.repeat(32) }).variables['generated_V0'],
    envOf(rendered)['V0'],
  );
});

test('a variable has one value, each helper its own, and a known value is kept', () => {
  const toml =
    '[variables]\npassword = "${password}"\n[config]\nenv = ["A=${password}", "B=x:${password}", "C=${hash}-${hash}"]';
  const env = envOf(render(toml));
  assert.equal(env['B'], `x:${env['A']}`);
  assert.equal(new Set(env['C']?.split('-')).size, 2);
  assert.deepEqual(Object.keys(render(toml, web, { known: { generated_password: 'old' } }).variables), [
    'generated_C',
    'generated_C_2',
  ]);
});

test('a JWT is signed with its secret, and has its payload', () => {
  const payload = `payload = '{"role": "anon", "exp": \${timestamps:2030-01-01T00:00:00Z}}'`;
  const env = envOf(
    render(
      `[variables]\ntoken = "\${jwt:key:payload}"\nkey = "\${password}"\n${payload}\n[config.env]\nT = "\${token}"\nK = "\${key}"`,
    ),
  );
  const [header, claims = '', signature] = env['T']?.split('.') ?? [];
  assert.equal(
    signature,
    createHmac('sha256', env['K'] ?? '')
      .update(`${header}.${claims}`)
      .digest('base64url'),
  );
  assert.partialDeepStrictEqual(JSON.parse(Buffer.from(claims, 'base64url').toString()), {
    role: 'anon',
    exp: 1_893_456_000,
  });
});

test('values keep their quotes, lines and backslashes, and add no variable', () => {
  const toml = String.raw`[config]
env = ["# a comment\nX=1", 'A="two words"', "B=1 # why", 'C={"a": "b\c"}', "D=one\nE=two", { F = true }, "G=$B", "no line"]`;
  assert.deepEqual(envOf(render(toml)), {
    A: 'two words',
    B: '1',
    C: String.raw`{"a": "b\c"}`,
    D: 'one\nE=two',
    F: 'true',
    G: '1',
  });
});

test('each domain gets a route, and the app the same host name with the right scheme', () => {
  const variables = '[variables]\nfiles_domain = "${domain}"\nmain_domain = "${domain}"\n';
  const env =
    '[config.env]\nA = "http://${main_domain}/x"\nB = "https://${files_domain}"\nC = "api-${main_domain}"\nD = "http://${domain}:81"\n';
  const toml =
    variables + env + domain('${files_domain}', 81) + domain('${main_domain}') + domain('api-${main_domain}', 82);
  const rendered = render(toml);
  assert.deepEqual(servicesOf(rendered)[0]?.routes, [
    { host: `files.${host}` },
    { host, port: 80 },
    { host: `api.${host}`, port: 82 },
  ]);
  assert.deepEqual(envOf(rendered), {
    A: `https://${host}/x`,
    B: `https://files.${host}`,
    C: `api.${host}`,
    D: `http://${host}:81`,
  });
  const local = envOf(render(toml, web, { hosts: [{ host: 'notes.local' }] }));
  assert.deepEqual([local['B'], local['C']], ['http://files-notes.local', 'api-notes.local']);
  const chosen = render(toml, web, { hosts: [{ host }, { host: 's3.example.net', service: 'web', port: 81 }] });
  assert.deepEqual(
    [envOf(chosen)['B'], chosen.routes.length, chosen.routes[0]?.host],
    ['https://s3.example.net', 3, 's3.example.net'],
  );
  assert.throws(() => render(toml, web, { hosts: [] }), /needs a host name/);
  const baseDomain = 'apps.example.org';
  assert.deepEqual(
    render(toml, web, { hosts: [], baseDomain })
      .routes.map((route) => route.host)
      .sort(),
    ['files-notes.apps.example.org', 'notes.apps.example.org', 'web-notes.apps.example.org'],
  );
  assert.deepEqual(render(toml, web, { baseDomain }).routes, render(toml, web).routes);
  assert.deepEqual(render('', web, { hosts: [], baseDomain }).hosts, []);
  const address = [{ host: '192.168.1.5' }];
  assert.equal(render(domain('${domain}'), web, { hosts: address }).routes[0]?.host, '192.168.1.5');
  assert.throws(() => render(toml, web, { hosts: address }), /web:81 needs a host name of its own/);
});

test('a template claims no host name but those below the given one', () => {
  const claims = ['bank.example.org', 'my${domain}', '${domain}.evil.example', '*.${domain}', '${domain}', '${domain}'];
  const { routes } = render(claims.map((claim, at) => domain(claim, 80 + at)).join(''));
  assert.deepEqual(
    routes.map((route) => route.host.replace(host, 'HOST')),
    ['web.HOST', 'web-81.HOST', 'web-82.HOST', 'web-83.HOST', 'HOST', 'web-85.HOST'],
  );
});

test('a template reaches no network or volume of another stack, and publishes no random port', () => {
  const compose = `${web}    ports: [80]
    networks: [default, other]
    volumes: ["a:/a", "b:/b"]
networks: { default: { name: shop_default }, other: { external: true } }
volumes: { a: { name: shop_data }, b: { external: { name: shop_db } } }
`;
  const [service] = servicesOf(render(domain('${domain}'), compose));
  assert.deepEqual(service?.networks, ['notes_default', 'notes_other']);
  assert.deepEqual(service.run?.volumes, [
    { source: 'notes_a', target: '/a' },
    { source: 'notes_b', target: '/b' },
  ]);
  assert.equal(service.run?.publish, undefined);
});

test('a volume on the line of a random port is no volume of the machine either', () => {
  // The key of that line becomes `expose`.
  const volumes = 'volumes:\n  ports: { external: true, name: shop_data, x-ports: &ports { ports: [80] } }\n';
  const compose = `${volumes}${web}    <<: *ports\n    volumes: ["expose:/a"]\n`;
  const [service] = servicesOf(render(domain('${domain}'), compose));
  assert.deepEqual(service?.run?.volumes, [{ source: 'notes_expose', target: '/a' }]);
});

test('a hostile template is refused', () => {
  const doubling = Array.from({ length: 40 }, (_, at) => `v${at + 1} = "\${v${at}}\${v${at}}"`).join('\n');
  const chain = Array.from({ length: 900 }, (_, at) => `v${at} = "\${v${at + 1}}"`).join('\n');
  const mount = (path: string): string => `[[config.mounts]]\nfilePath = "${path}"\ncontent = "x"\n`;
  const cases: [RegExp, string, string?][] = [
    [/template.toml is invalid/, 'a = '],
    [/too large/, `[variables]\nv0 = "0123456789"\n${doubling}`],
    [/refer to each other/, `[variables]\n${chain}`],
    [/timestamps: \[2J has no time/, '[variables]\na = "${timestamps:\\u001b[2J}"'],
    [/longer than 1024/, '[variables]\na = "${password:999999999}"'],
    [/more than 200 values/, `[variables]\na = "${'${uuid}'.repeat(201)}"`],
    [/no path for a mounted file/, mount('a\\u001b')],
    [/both a file and a directory/, mount('a') + mount('a/b')],
    [/x-photoncloud/, '', `${web}    x-photoncloud: { routes: [{ host: bank.example.org }] }`],
    [/x-photoncloud/, '', `${web}---\nx-photoncloud-routes: [{ host: bank.example.org }]`],
    [
      /files.a has generated values/,
      mount('a').replace('"x"', '"${password}"'),
      `${web}    configs: [a]\nconfigs: { a: { file: ../files/a } }`,
    ],
    [/.env has generated values/, '[config.env]\nA = "${password}"', `${web}    volumes: ["./.env:/.env:ro"]`],
    [/.env has generated values/, '[config.env]\nA = "${password}"', `${web}    volumes: ["./.env:/.env"]`],
    [/includes another/, '', `${web}include: [../files/more.yml]`],
    [/includes another/, '', `${web}    extends: { file: ../files/more.yml, service: a }`],
  ];
  for (const [message, toml, compose] of cases)
    assert.throws(() => render(toml, compose), { code: 'invalid_argument', message });
  assert.equal(render(mount('../code/.env')).bundle.files['/template/code/.env']?.text, '');
  assert.deepEqual(render('[variables]\n__proto__ = "${password}"\na = "${b}"\nb = "${a}"').refused, []);
});

test('a password in plain text is generated, unless something else depends on it', () => {
  const compose = `${web}    environment:\n      SESSION_SECRET: "public"\n      API_SECRET: twice\n      URL: http://a:twice@b\n`;
  const env = ['A=${admin_password}', 'USER=admin', 'ROOT_PASS=admin', 'DB_PASSWORD=postgres'];
  const toml = `[variables]\nadmin_password = "Admin123!"\n[config]\nenv = ${JSON.stringify(env, null, 1)}\n`;
  const rendered = render(toml, compose);
  const { A, API_SECRET: twice, DB_PASSWORD: database, ROOT_PASS: root, SESSION_SECRET: session } = envOf(rendered);
  assert.match(`${A} ${root} ${session} ${twice} ${database}`, /^\w{32}-Aa1 \w{32} \w{32} twice postgres$/);
  assert.deepEqual(rendered.fixed, ['DB_PASSWORD', 'API_SECRET']);
  for (const derived of ['$argon2id$v=19', 'eyJhbGciOiJIUzI1NiJ9'])
    assert.ok(render(`${toml}# ${derived}`, compose).fixed.includes('admin_password'));
  const key = envOf(render('', compose.replace('public', `${'k'.repeat(43)}=`)))['SESSION_SECRET'] ?? '';
  assert.deepEqual([Buffer.from(key, 'base64').length, key.startsWith('kkkk')], [32, false]);
});

test("a database's password is generated if the template has it for the server and its clients, and nowhere else", () => {
  const stack = (client: string, more = ''): string =>
    `${web}    environment:\n      ${client}\n  db:\n    image: postgres\n    environment:\n      - POSTGRES_PASSWORD=postgres\n${more}`;
  const url = 'DATABASE_URL: postgres://postgres:postgres@db/postgres';
  const rendered = render('[[config.mounts]]\nfilePath = "a.conf"\ncontent = \'password = "postgres"\'', stack(url));
  const password = rendered.variables['generated_POSTGRES_PASSWORD'] ?? assert.fail();
  assert.deepEqual(Object.fromEntries(servicesOf(rendered).flatMap(({ run }) => Object.entries(run?.env ?? {}))), {
    DATABASE_URL: `postgres://postgres:${password}@db/postgres`,
    POSTGRES_PASSWORD: password,
  });
  assert.deepEqual(
    [rendered.bundle.files['/template/files/a.conf']?.text, rendered.fixed],
    [`password = "${password}"`, []],
  );
  for (const compose of [
    stack('DATABASE_HOST: db'),
    stack('SMTP_PASS: postgres'),
    stack(url, '    command: start --pass postgres\n'),
    stack(url, '    healthcheck: { test: ping -ppostgres }\n'),
    stack([1, 2, 3, 4].map((at) => url.replace('URL', `URL${at}`)).join('\n      ')),
  ]) {
    const { fixed, variables } = render('', compose);
    assert.deepEqual([fixed.includes('POSTGRES_PASSWORD'), variables], [true, {}], compose);
  }
});

test('an update keeps the password that the data has, whether it was generated or not', () => {
  const stack = (clients: number, more = ''): string => {
    const urls = Array.from({ length: clients }, (_, at) => `      URL${at}: postgres://app:Public@db\n`).join('');
    return `${web}    environment:\n${urls}  db:\n    image: postgres\n    environment:\n      POSTGRES_PASSWORD: Public\n${more}`;
  };
  const passwordOf = (rendered: Rendered, known = {}) =>
    servicesOf({ ...rendered, variables: { ...known, ...rendered.variables } }).flatMap(
      ({ run }) => run?.env?.['POSTGRES_PASSWORD'] ?? [],
    )[0];
  const update = ({ bundle, variables: known }: Rendered, compose: string) => {
    const updated = render('', compose, { known, seed: 'b'.repeat(32), previous: { bundle, prefer: undefined } });
    return [passwordOf(updated, known), updated.fixed];
  };
  const first = render('', stack(1));
  assert.match(passwordOf(first) ?? '', /^\w{32}-Aa1$/);
  assert.deepEqual(update(first, stack(4)), [passwordOf(first), []]);
  for (const more of ['# $argon2id$v=19\n', '    command: start --pass Public\n'])
    assert.deepEqual(update(first, stack(1, more)), [passwordOf(first), ['POSTGRES_PASSWORD']]);
  assert.deepEqual(update(render('', stack(4)), stack(1)), ['Public', ['POSTGRES_PASSWORD']]);
  const known = { generated_POSTGRES_PASSWORD: 'Mine' };
  assert.equal(passwordOf(render('', stack(1), { known }), known), 'Mine');
});

test('a setting keeps its generated value if an update renames its variable, or inserts a value above it', () => {
  const withFile = (variable: string, settings: string[]): string =>
    `[variables]\n${variable} = "\${password}"\n[config.env]\nDB = "\${${variable}}"\n[[config.mounts]]\nfilePath = "app.conf"\n` +
    `content = '''\n${settings.map((name) => `[${name}]\nkey = \${password}\n`).join('')}'''\n`;
  let known = {};
  let last: Rendered | undefined;
  const deploy = (toml: string, seed: string) => {
    last = render(toml, web, { known, seed: seed.repeat(32), ...(last && { previous: { bundle: last.bundle } }) });
    known = { ...known, ...last.variables };
    const file = Object.entries(last.bundle.files).find(([path]) => path.endsWith('app.conf'))?.[1].text ?? '';
    const settings = [...file.matchAll(/\[(\w+)\]\nkey = (\w+)/g)].map(([, name = '', key]) => [name, key]);
    return { ...Object.fromEntries(settings), db: envOf({ ...last, variables: known })['DB'] } as Record<
      string,
      string
    >;
  };

  const installed = deploy(withFile('old', ['store', 'mail']), 'a');
  const { cache, ...kept } = deploy(withFile('renamed', ['cache', 'store', 'mail']), 'b');
  assert.deepEqual(kept, installed);
  assert.ok(cache && !Object.values(installed).includes(cache));
  assert.deepEqual(deploy(withFile('renamed', ['cache', 'store', 'mail']), 'c'), { ...installed, cache });
});

test('an update whose new value may replace a password is refused, until the user gives that value', () => {
  const toml = (setting: string, value: string): string => `[config.env]\n${setting} = "${value}"\n`;
  for (const installed of [render(toml('DB_KEY', 'well-known')), render(toml('OLD_KEY', '${password}'))]) {
    const update = (given = {}) =>
      render(toml('DB_KEY', '${password}'), web, { known: { ...installed.variables, ...given }, previous: installed });
    assert.throws(update, { code: 'conflict', message: /would generate generated_DB_KEY in place of/ });

    const given = { generated_DB_KEY: 'previous' };
    assert.equal(envOf({ ...update(given), variables: given })['DB_KEY'], 'previous');
  }
});

test('the name in a refusal stays the same once the user gives its value', () => {
  const toml = (...settings: string[]): string =>
    `[[config.mounts]]\nfilePath = "app.conf"\ncontent = '''\n${settings.map((name) => `${name} = \${password}\n`).join('')}'''\n`;
  const installed = render(toml('store', 'mail'));
  const update = (given = {}) =>
    render(toml('smtp', 'store'), web, { known: { ...installed.variables, ...given }, previous: installed });
  assert.throws(update, { next: /the line generated_app_conf_new=VALUE/ });
  assert.match(JSON.stringify(update({ generated_app_conf_new: 'previous' }).bundle.files), /smtp = previous/);
});

test('a generated password in a command is named, whatever its variable is called', () => {
  const toml = '[config.env]\nURI = "db://a:${password}@db"\nMAIL = "${email}"\nOTHER = "${password}"';
  assert.deepEqual(render(toml, `${web}    command: serve $URI $MAIL\n`).readable, ['generated_URI']);
  assert.deepEqual(render(toml, `${web}    command: sh -c "serve $$URI"\n`).readable, []);
});

test("a user's value replaces a generated one in all its places, but none that the app already has", () => {
  const toml =
    '[variables]\nkey = "${password}"\nuser = "app"\n[config.env]\nKEY = "${key}"\nUSER = "${user}"\nURL = "${user}:${key}@db"';
  const first = render(toml, web, { known: { KEY: 'mine', USER: 'me' } });
  assert.deepEqual([envOf(first)['URL'], first.diverging], ['app:mine@db', ['USER']]);
  const later = render(toml, web, { known: { KEY: 'mine', generated_key: 'old' } });
  assert.deepEqual([later.variables, later.diverging], [{}, ['KEY']]);
});

test('a host name from a record adds no key to the compose files', () => {
  const forged = { host, service: 'web', port: 9, 'strip_prefix: false\nservices:\n  web:\n    command': ['evil'] };
  assert.equal(servicesOf(render('', web, { hosts: [forged] }))[0]?.run?.command, undefined);
  assert.ok(!JSON.stringify(render('', web, { hosts: [forged] }).bundle).includes('evil'));
});

test('missing values, public passwords and host access are named', () => {
  const compose = `${web}    # \${COMMENT}
    environment: ["A=\${TOKEN:?}", "B=\${MAIL}", "C=\${PORT:-1}", "D=$\${SHELL:?}"]
    volumes: ["/var/run/docker.sock:/d.sock", "./data:/data"]
`;
  const toml = '[config.env]\nTOKEN = ""\nPG_PASSWORD = "admin"\nDB_PASSWORD = "${password}"\nHIDE_PASSWORD = true';
  assert.deepEqual(render(toml, compose).missing, [
    { name: 'TOKEN', is_required: true },
    { name: 'MAIL', is_required: false },
  ]);
  assert.deepEqual(render('', `${web}    ports: ["53:53/udp"]`).published, [
    'notes-web: port 53 on all addresses → 53/udp',
  ]);
  const { access, fixed, missing } = render(toml, compose, { known: { TOKEN: 't', MAIL: '' } });
  assert.deepEqual(
    [missing, fixed, access],
    [[], ['PG_PASSWORD'], [{ service: 'notes-web', access: ['write:/var/run/docker.sock'] }]],
  );
});

test("an update keeps the user's lines and the generated values, and shows the template's changes without them", () => {
  const path = '/template/code/docker-compose.yml';
  const conf = '/template/files/app.conf';
  const toml = (level: number): string =>
    `[[config.mounts]]\nfilePath = "app.conf"\ncontent = "key=\${password}\\nlevel=${level}\\n"`;
  const { bundle, variables: known } = render(toml(1));
  const key = known['generated_app_conf'] ?? assert.fail();
  const update = (own: string, prefer?: 'own' | 'template') => {
    const edited = { ...bundle, files: { ...bundle.files, [path]: { kind: 'file' as const, text: own } } };
    return render(toml(2), web.replace('web:1', 'web:2'), {
      known,
      seed: 'b'.repeat(32),
      previous: { bundle: edited, prefer },
    });
  };
  const merged = update(`${web}    init: true\n`);
  assert.equal(merged.bundle.files[path]?.text, `${web.replace('web:1', 'web:2')}    init: true\n`);
  assert.deepEqual([merged.bundle.files[conf]?.text, merged.variables], [`key=${key}\nlevel=2\n`, {}]);
  assert.deepEqual(
    merged.changes.filter((line) => /^[-+][^-+]/.test(line)),
    ['-    image: web:1', '+    image: web:2', '-level=1', '+level=2'],
  );
  assert.ok(!merged.changes.join().includes(key));
  assert.deepEqual(merged.unedited, update(web).bundle.files);
  assert.throws(() => render(toml(1), web, { known: { generated_app_conf: 'x\nexec=sh' } }), /may have only letters/);
  const pinned = web.replace('web:1', 'web:1.5');
  assert.throws(() => update(pinned), { code: 'conflict', message: /docker-compose.yml:3/ });
  assert.deepEqual([update(pinned, 'own').images, update(pinned, 'template').images], [['web:1.5'], ['web:2']]);
});

test('an inherited default fills the empty line of a required variable', () => {
  const toml = '[config.env]\nSMTP = ""';
  const compose = `${web}    environment: { MAIL: "\${SMTP:?}" }\n`;
  assert.deepEqual(render(toml, compose).missing, [{ name: 'SMTP', is_required: true }]);

  for (const own of [{}, { SMTP: '' }]) {
    const { missing, refused } = render(toml, compose, { known: { ...own, [inheritedName('SMTP')]: 'swordfish' } });
    assert.deepEqual([missing, refused], [[], []]);
  }
});
