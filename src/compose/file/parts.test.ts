// Variables, env files, YAML and merging, each rule with an example.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from '#model/testing/fast-check.ts';
import { parseEnvFile } from './env-file.ts';
import { collectFindings } from './findings.ts';
import { interpolate, type Interpolation } from './interpolate.ts';
import { merge } from './merge.ts';
import { normalizeService, parseMount } from './normalize.ts';
import { fieldsOf, type Part, plainOf } from './part.ts';
import { parseCompose } from './parse.ts';

const source = { file: 'c.yaml', directory: '/app' };

function context(complaints: string[] = []): Interpolation {
  const variables = new Map([
    ['A', 'a'],
    ['EMPTY', ''],
  ]);
  return { variables, refuse: (why) => complaints.push(why), missing: (name) => complaints.push(`missing ${name}`) };
}

for (const [text, expected] of [
  ['plain', 'plain'],
  ['$A-${A}.$A', 'a-a.a'],
  ['$$A $${A}', '$A ${A}'],
  ['${NONE:-d} ${EMPTY:-d} ${A:-d}', 'd d a'],
  ['${NONE-d} ${EMPTY-d}|${A-d}', 'd |a'],
  ['${A:+r} ${EMPTY:+r}|${NONE:+r}|', 'r ||'],
  ['${A+r} ${EMPTY+r} ${NONE+r}|', 'r r |'],
  ['${A:?e} ${EMPTY?e}|', 'a |'],
  ['${NONE:-${EMPTY:-${A}}}!', 'a!'],
  ['${NONE:-a b:c}', 'a b:c'],
  ['${NONE:-}', ''],
  ['$(date) $5 $', '$(date) $5 $'],
  ['${NONE:-{a}b} ${A:-{}}', '{a}b a'],
] as const) {
  test(`variables: ${text} becomes ${expected}`, () => {
    const complaints: string[] = [];
    assert.equal(interpolate(text, context(complaints)), expected);
    assert.deepEqual(complaints, []);
  });
}

for (const [text, expected] of [
  ['$NONE ${NONE}', /^missing NONE;missing NONE$/],
  ['${NONE:?set a password}', /^the variable NONE is required: set a password$/],
  ['${EMPTY:?$A}', /^the variable EMPTY is required: a$/],
  ['${NONE?}', /is required: set it in \.env, or with photoncloud-ctl env set stack\/STACK NAME$/],
  ['${A/b/c}', /"\$\{A\/b\/c\}" is not a variable/],
  ['x${A', /has no closing brace$/],
  ['${A:-'.repeat(100) + '}'.repeat(100), /^$/],
  ['${B:-'.repeat(100) + '}'.repeat(100), /is not a variable/],
] as const) {
  test(`variables: ${text.slice(0, 30)} is reported`, () => {
    const complaints: string[] = [];
    interpolate(text, context(complaints));
    assert.match(complaints.join(';'), expected);
  });
}

test('any text is interpolated', async () => {
  const piece = fc.constantFrom('$', '{', '}', 'A', 'NONE', ':-', '?', '+', ' ', '$$', '${A}');
  await fc.assert(
    fc.property(
      fc.array(piece, { maxLength: 40 }),
      (pieces) => typeof interpolate(pieces.join(''), context()) === 'string',
    ),
  );
});

for (const [line, value] of [
  ['X=a b # comment', 'a b'],
  ['X=a#b', 'a#b'],
  ['X= # comment', '# comment'],
  ['X=a\t# b', 'a\t# b'],
  ['X=a$!b$A', 'a$!ba'],
  ['X=', ''],
  ['export X = a', 'a'],
  ['X: a', 'a'],
  ["X='$A # b' # c", '$A # b'],
  ["X='it\\'s'", "it's"],
  ['X="$A\\t\\"b\\" \\$A"', 'a\t"b" $A'],
  ['X="two\nlines"', 'two\nlines'],
  ['X=a\\tb', 'a\\tb'],
  ['Y=1\nX=$Y$A', '1a'],
  ['# X=1\n\nX=2\r\nY=3', '2'],
  ['X', undefined],
] as const) {
  test(`an env file with ${JSON.stringify(line)} sets ${JSON.stringify(value)}`, () => {
    assert.equal(parseEnvFile(line, context()).get('X'), value);
  });
}

test('a password with a dollar sign is kept as it is, and variables can not grow without end', () => {
  const complaints: string[] = [];
  assert.equal(parseEnvFile('X=a${!}b', context(complaints)).get('X'), 'a${!}b');
  assert.match(complaints.join(), /is not a variable/);
  const doubling = Array.from({ length: 60 }, (_, at) => `X${at + 1}=$X${at}$X${at}`).join('\n');
  const found = parseEnvFile(`X0=0123456789\n${doubling}`, context());
  assert.ok([...found.values()].every((value) => value.length < 5_000_000));
});

test('a name without a value has that of the environment, and raw files keep quotes', () => {
  assert.deepEqual([...parseEnvFile('A\nNONE\n', context())], [['A', 'a']]);
  assert.deepEqual(
    [...parseEnvFile('X="$A" # b\n#Y=1\nA', context(), true)],
    [
      ['X', '"$A" # b'],
      ['A', 'a'],
    ],
  );
});

function parse(text: string): { parts: Part[]; problems: string[] } {
  const { findings, report } = collectFindings();
  const parts = parseCompose(text, source, (value) => value, report);
  return { parts, problems: findings.map(({ line, why }) => `${line}: ${why}`) };
}

function only(text: string): Part {
  const { parts, problems } = parse(text);
  assert.deepEqual(problems, []);
  return parts[0] ?? assert.fail('no document');
}

test('anchors, merge keys, octal and large numbers are read as Compose does, with their lines', () => {
  const part = only(
    'x: &x { a: 1, b: 2 }\ny: &y { b: 3, c: 4 }\nz:\n  <<: [*x, *y]\n  a: 0\nmode: 0440\nid: 12345678901234567890\non: yes\n',
  );
  const { z, mode, id, on } = plainOf(part) as Record<string, unknown>;
  assert.deepEqual(
    { z, mode, id, on },
    { z: { a: 0, b: 2, c: 4 }, mode: 0o440, id: '12345678901234567890', on: 'yes' },
  );
  assert.equal(fieldsOf(part).get('mode')?.line, 6);
  assert.equal(fieldsOf(fieldsOf(part).get('z')).get('a')?.line, 5);
});

test('invalid and exploding YAML is refused', () => {
  assert.match(parse('a: [1\n').problems.join(), /^2: it is not YAML/);
  assert.match(parse('a: 1\na: 2\n').problems.join(), /^2: it is not YAML: Map keys must be unique/);
  const bomb = ['a0: &a0 [1, 1, 1, 1, 1, 1, 1, 1, 1, 1]'];
  for (let at = 1; at < 9; at++)
    bomb.push(
      `a${at}: &a${at} [${Array(10)
        .fill(`*a${at - 1}`)
        .join(', ')}]`,
    );
  for (const text of [bomb.join('\n'), '['.repeat(5000), `${'- '.repeat(500)}1`])
    assert.match(parse(text).problems.join(), /too many values|not YAML/);
  assert.deepEqual(plainOf(only('a: &a [*a]\n')), { a: [null] });
});

function merged(...texts: string[]): unknown {
  const [first, ...others] = texts.map((text) => {
    const services = fieldsOf(fieldsOf(only(`s: { a: ${text} }`)).get('s'));
    const service = normalizeService(services.get('a') ?? assert.fail());
    const wrap = (name: string, value: Part): Part => ({ ...value, value: new Map([[name, value]]) });
    return wrap('services', wrap('a', service));
  });
  const whole = others.reduce((base, over) => merge(base, over), first ?? assert.fail());
  return (plainOf(whole) as { services: { a: unknown } }).services.a;
}

for (const [what, base, over, expected] of [
  ['texts are replaced', '{ image: a, user: u }', '{ image: b }', { image: 'b', user: 'u' }],
  ['lists are appended', '{ cap_add: [A, B] }', '{ cap_add: [B, C] }', { cap_add: ['A', 'B', 'C'] }],
  ['commands are replaced', '{ command: [a, b] }', '{ command: [c] }', { command: ['c'] }],
  [
    'tests are replaced',
    '{ healthcheck: { test: [CMD, a], retries: 1 } }',
    '{ healthcheck: { test: [CMD, b] } }',
    { healthcheck: { test: ['CMD', 'b'], retries: 1 } },
  ],
  [
    'variables are merged, as list or object',
    '{ environment: [A=1, B=2] }',
    '{ environment: { B: 3, C: null } }',
    { environment: { A: '1', B: 3, C: null } },
  ],
  [
    'mounts with the same target are replaced',
    "{ volumes: ['a:/x', 'b:/y'] }",
    "{ volumes: ['c:/x:ro'] }",
    { volumes: ['c:/x:ro', 'b:/y'] },
  ],
  [
    'dependencies are merged',
    '{ depends_on: [a] }',
    '{ depends_on: { b: { condition: service_healthy } } }',
    { depends_on: { a: { condition: 'service_started' }, b: { condition: 'service_healthy' } } },
  ],
  ['one env file is like a list', '{ env_file: a }', '{ env_file: [b] }', { env_file: ['a', 'b'] }],
  ['!reset removes a key', "{ ports: ['80:80'], image: a }", '{ ports: !reset [] }', { image: 'a' }],
  ['!override replaces a list', "{ ports: ['80:80'] }", "{ ports: !override ['81:81'] }", { ports: ['81:81'] }],
  ['a key without a value changes nothing', '{ user: a }', '{ user: null }', { user: 'a' }],
] as const) {
  test(`merging: ${what}`, () => assert.deepEqual(merged(base, over), expected));
}

test('a mount has a source, a target and modes', () => {
  assert.deepEqual(parseMount('/data'), { target: '/data', modes: [] });
  assert.deepEqual(parseMount('db:/data:ro,z'), { source: 'db', target: '/data', modes: ['ro', 'z'] });
});
