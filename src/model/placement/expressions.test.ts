import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseConstraint } from './constraints.ts';
import { nodeTestOf, type Verdict } from './expressions.ts';
import type { Node } from '#model/core/generated.ts';
import { validateInput } from '#model/validation/input.ts';
import { describeProblem } from '#model/core/problem.ts';

const node: Node = {
  node_id: 'n1',
  ip: '10.0.0.1',
  labels: { zone: 'a', rank: '7', 'example.com/rack': 'r 1' },
  roles: ['worker'],
  arch: 'arm64',
  system: 'debian 12',
  devices: ['/dev/nvidia0'],
  capacity: { memory_bytes: 2 ** 34 },
};

function verdictOf(text: string, of = node): Verdict {
  const constraint = parseConstraint(text);
  assert.ok(constraint && constraint.form !== 'affinity', text);
  return nodeTestOf(constraint)(of);
}

function problemOf(...constraints: string[]): string {
  const result = validateInput('service', {
    name: 'web',
    ports: {},
    protocol: 'tcp',
    run: { image: 'app' },
    placement: { constraints },
  });
  return result.ok ? '' : result.problems.map(describeProblem).join('; ');
}

test('a short form compares a label, and a missing label equals no value', () => {
  const met = [
    'zone==a',
    'zone!=b',
    'zone in (b, a)',
    'rack!=a',
    'toString!=x',
    ' example.com/rack  == r 1 ',
    'node.id in (n1)',
  ];
  for (const text of met) assert.equal(verdictOf(text), true, text);
  for (const text of ['zone==b', 'zone!=a', 'zone in (b)', 'rack==a', 'node.id!=n1', 'zone==" || true || "'])
    assert.equal(verdictOf(text), false, text);
  for (const text of [
    '',
    'zone',
    'zone=a',
    'zone==',
    'zone in ()',
    'zone in (a,)',
    'zone in a',
    'zone===a',
    ' !== in (a)',
    'beside',
    'beside A',
  ])
    assert.equal(parseConstraint(text), undefined, text);
});

test('an expression reads labels, roles, architecture, system, capacity and devices', () => {
  for (const text of [
    'node.labels.zone == "a" && node.labels["example.com/rack"].endsWith("1") && int(node.labels.rank) > 5',
    '"worker" in node.roles && !has(node.labels.gpu) && !("constructor" in node.labels) && size(node.roles) == 1',
    'node.arch in ["arm64", "amd64"] && node.system.startsWith("debian ") && node.id != "n2"',
    'node.capacity.memory_bytes >= 16 * 1024 * 1024 * 1024',
    'node.devices.exists(d, d.startsWith("/dev/nvidia")) && node.labels.all(name, node.labels[name] != "")',
    'node.labels.gpu == "yes" || node.labels.zone == "a"',
  ]) {
    assert.equal(problemOf(`= ${text}`), '', text);
    assert.deepEqual([verdictOf(`= ${text}`), verdictOf(`= !(${text})`)], [true, false], text);
  }
});

test('what a node lacks or has not reported is unknown, even after a negation', () => {
  for (const text of [
    'node.labels.gpu != "x"',
    '!(node.arch == "x")',
    'size(node.devices) == 0',
    'node.capacity.cpu_millicores < 1',
    '1 / 0 == 1',
  ])
    assert.equal(typeof verdictOf(`= ${text}`, { node_id: 'n', ip: '10.0.0.1' }), 'object', text);
});

test('an error names its constraint and its position', () => {
  const cases: [string, RegExp][] = [
    [
      '= node.arch == "a" && node.label.zone == "a"',
      /^\$.placement.constraints\[1\] has an error at character 28, "label/,
    ],
    ['= node.arch == ', /at character 16: /],
    ['= node.capacity.memory_bytes > "1"', /at character 3.*int > string/],
    ['= node.arch', /must be true or false; found string/],
    ['= has(node.lables.zone)', /has needs a label/],
    ['node.arch == "arm64"', /would compare a label.*start an expression with "= "/],
    ['zone == "a"', /would compare a label/],
    ['= node.arch in (a)', /in brackets/],
    ['not beside web', /must name another service/],
  ];
  for (const [text, expected] of cases) assert.match(problemOf('zone==a', text), expected);
});

test('what could take long is refused, and does not run if it was written by hand', () => {
  const loops = (depth: number, over: string): string => `${`${over}.all(a,`.repeat(depth)}true${')'.repeat(depth)}`;
  const cases: [string, RegExp][] = [
    ['node.labels.zone.matches("(a+)+$")', /matches is not allowed/],
    ['cel.bind(a, "xx", cel.bind(b, a + a, b + b)) == ""', /is not allowed|is needed here/],
    ['node.roles.map(a, node.roles).size() > 0', /map is not allowed/],
    ['node.id.split("").all(a, true)', /split is not allowed/],
    ['["x"].all(a, [a + a].all(a, a == ""))', /cannot be joined/],
    ['(node.roles + node.roles).all(a, true)', /is needed here/],
    ['[node.roles].all(a, true)', /is needed here/],
    ['(true ? node.roles : node.roles).all(a, true)', /is needed here/],
    ['{"a": 1}.all(a, true)', /maps .* are not allowed/],
    ['timestamp(0).getHours("UTC") == 0', /is not allowed/],
    [loops(2, 'node.labels'), /costs too much/],
    ['node.labels.all(name, node.arch == "")', /costs too much/],
    ['node.roles.all(name, node.labels[name] == "")', /costs too much/],
    [loops(35, '[1,2]'), /costs too much/],
    [`${'('.repeat(252)}true${')'.repeat(252)}`, /maxDepth/],
  ];
  for (const [text, expected] of cases) {
    assert.match(problemOf(`= ${text}`), expected, text);
    assert.equal(typeof verdictOf(`= ${text}`), 'object', text);
  }
  const once = '= node.labels.all(name, name.contains("a"))';
  assert.match(problemOf(once, once), /^\$.placement.constraints\[1\] costs too much/);
});
