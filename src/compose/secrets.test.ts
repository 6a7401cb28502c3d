import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type ComposeBundle, composeInputOf } from './bundle.ts';
import { convertCompose } from './convert.ts';
import { describeFinding } from './file/findings.ts';

const binary = Buffer.from([0, 255, 10, 200]);
const files: ComposeBundle['files'] = {
  '/app/token': { kind: 'file', text: 'sesame\n', mode: '0644', owner: '1000:100' },
  '/app/key': { kind: 'file', base64: binary.toString('base64'), mode: '0640', owner: '1000:100' },
  '/app/huge': { kind: 'file', mode: '0600', owner: '0:0' },
};

/** The run spec of the last service, the values of secrets by name, and the findings. */
function convert(services: string, rest = '') {
  const text = `services: { ${services} }\n${rest}`;
  const request = {
    names: ['compose.yaml'],
    directory: '/app',
    env_files: [],
    profiles: [],
    variables: { PASSWORD: 'swordfish' },
  };
  const input = composeInputOf({ ...request, files: { ...files, '/app/compose.yaml': { kind: 'file', text } } });
  const {
    findings,
    secrets,
    services: records,
  } = convertCompose({ ...input, stack: 'shop', isDeployment: true, places: new Map() });
  const values = Object.fromEntries(secrets.map(({ name, value }) => [name, value]));
  return { run: records.at(-1)?.run, values, lines: findings.map(describeFinding).join('\n') };
}

test('a secret keeps the mode of its file, and the owner if others cannot read it; the long syntax counts for other sources', () => {
  const { lines, run, values } = convert(
    `web: { image: a, secrets: [token, { source: key, target: /etc/key, uid: "5" },
      { source: password, target: pw, uid: "5", gid: "6", mode: 0400 }, { source: outside, mode: "0440" }] }`,
    'secrets: { token: { file: ./token }, key: { file: key }, password: { environment: PASSWORD }, outside: { external: true, name: real } }',
  );
  assert.deepEqual(run?.secrets, [
    { name: 'compose.secret.token', target: '/run/secrets/token', mode: '0644' },
    { name: 'compose.secret.key', target: '/etc/key', mode: '0640', uid: 1000, gid: 100 },
    { name: 'compose.secret.password', target: '/run/secrets/pw', mode: '0400', uid: 5, gid: 6 },
    { name: 'real', target: '/run/secrets/outside', mode: '0440' },
  ]);
  assert.deepEqual(Object.values(values), [Buffer.from('sesame\n'), binary, Buffer.from('swordfish')]);
  assert.match(lines, /^[^\n]*secrets.uid is ignored: as with Docker Compose[^\n]*$/);
});

test('a secret without a value is refused', () => {
  for (const [source, why] of [
    ['file: none', /: none does not exist/],
    ['file: huge', /is not a file of up to 500 KiB/],
    ['environment: NONE', /the variable NONE is not set/],
    ['external: false', /it needs file, environment or external/],
  ] as const)
    assert.match(convert('web: { image: a, secrets: [a] }', `secrets: { a: { ${source} } }`).lines, why);
});

test('a private file becomes a secret if it is mounted read-only, also for a service that borrows the mount or joins the network', () => {
  const { run, values } = convert(
    'db: { image: a, volumes: ["./key:/key:ro"], secrets: [password] }, backup: { image: b, volumes_from: [db] }',
    'secrets: { password: { environment: PASSWORD } }',
  );
  const [name = ''] = Object.keys(values);
  assert.match(name, /^compose\.file\.key-[0-9a-f]{8}$/);
  assert.deepEqual(
    [run?.secrets, values[name]],
    [[{ name, target: '/key', mode: '0640', uid: 1000, gid: 100 }], binary],
  );
  assert.deepEqual(
    convert('db: { image: a, volumes: ["./key:/key", "./token:/token:ro", "./huge:/huge:ro"] }').values,
    {},
  );
  const joiner = convert(
    'vpn: { image: a, volumes: ["./key:/etc/hosts:ro"] }, app: { image: b, network_mode: "service:vpn" }',
  );
  assert.deepEqual(joiner.run?.secrets?.[0]?.target, '/etc/hosts');
});

test('a config becomes a secret if it has a password, a variable or a private file', () => {
  const { run, values } = convert(
    'web: { image: a, configs: [plain, text, variable, file] }',
    'configs: { plain: { content: "$$PASSWORD" }, text: { content: "a=${PASSWORD}" }, variable: { environment: PASSWORD }, file: { file: key } }',
  );
  assert.deepEqual(run?.files, [{ path: '/plain', content: '$PASSWORD' }]);
  assert.deepEqual(Object.values(values), [Buffer.from('a=swordfish'), Buffer.from('swordfish'), binary]);
});

test('a note names each password that stays readable, and not its value', () => {
  const { lines } =
    convert(`web: { image: "a:\${KEYCLOAK:-1}", command: "run $PASSWORD \${KEY_FILE:-a}", labels: ["a=\${A:-$PASSWORD}"],
    environment: { A: $PASSWORD }, entrypoint: [sh, $$PASSWORD], healthcheck: { test: [CMD, a, "\${PASSWORD}"] } }`);
  assert.deepEqual(lines.match(/\w+(?=: every reader of the store sees the value of PASSWORD)/g), [
    'command',
    'labels',
    'healthcheck',
  ]);
  assert.doesNotMatch(lines, /swordfish|KEY/);
});
