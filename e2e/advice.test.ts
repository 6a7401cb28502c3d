// The advice of the catalog of reasons, as the command line parses it and as the dashboard offers it.
import assert from 'node:assert/strict';
import { globSync } from 'node:fs';
import { test } from 'node:test';
import { parserOfLines } from '#cli/testing/parse.ts';
import { offerFor, splitText, withValue } from '#dashboard/ui/advice.ts';
import { type Advice, advise, asAdvice, commandFor } from '#model/core/advice.ts';
import { type CommandName, programName } from '#model/core/command-table.ts';
import { editCommand } from '#model/core/commands.ts';
import type { Row, Shape } from '#model/core/reason-row.ts';
import { adviceOn } from '#model/explain/advice.ts';
import { findKind } from '#ops/store/kinds.ts';

const root = `${import.meta.dirname}/..`;
const about = {
  node: 'n1',
  service: 'web',
  edit: editCommand('service', 'web'),
  instance: 'web/web-0-aaaaaa',
  run: 'web/r1',
};

function sampleDetails(fields: readonly [string, string][]): Record<string, unknown> {
  const sampleOf = (type: string) => (type.startsWith('text') ? 'x' : 1);
  return Object.fromEntries(fields.map(([name, type]) => [name, type.startsWith('texts') ? ['x'] : sampleOf(type)]));
}

/** Returns the advice of each reason, with all its details and with only the required ones. */
async function adviceOfAllReasons(): Promise<Advice[]> {
  const files = globSync('src/model/*/*{reasons,failures}.ts', { cwd: root, exclude: ['**/testing/**'] });
  const modules: Record<string, Record<string, Row<Shape>>>[] = await Promise.all(
    files.map((file) => import(`${root}/${file}`)),
  );
  const tables = modules.flatMap((module) => Object.entries(module).filter(([name]) => name.endsWith('Reasons')));
  return tables.flatMap(([, rows]) =>
    Object.entries(rows).flatMap(([code, { shape }]) => {
      const all = Object.entries(shape).filter(([name]) => name !== 'advice');
      const required = all.filter(([, type]) => !type.endsWith('?'));
      return [all, required].map((fields) => adviceOn(code, about, sampleDetails(fields)));
    }),
  );
}

const catalog = await adviceOfAllReasons();
const actions = [...new Map(catalog.flatMap((advice) => advice.actions).map((each) => [each.command, each])).values()];

/** Returns what the dashboard offers in a text. */
function offersIn({ actions: given, text }: Advice) {
  return splitText(text, given).flatMap(({ action }) => (action && offerFor(action)) ?? []);
}

test('the command line accepts each command in the advice of a reason', async () => {
  const parse = parserOfLines();
  assert.ok(actions.length > 80, `only ${actions.length} commands`);
  for (const { command, input } of actions) {
    await assert.doesNotReject(parse(command.slice(programName.length)), command);
    if (/^\S+ (get|edit|delete) (?!KIND)/.test(command)) assert.ok(findKind(String(input['kind'])), command);
  }
});

test('each command in the advice of a reason is an action, and no flag follows it as mere text', () => {
  for (const { actions: given, text } of catalog) {
    const prose = splitText(text, given).filter(({ action }) => !action);
    assert.deepEqual(
      prose.filter((part) => part.text.includes(programName) || part.text.startsWith(' -')),
      [],
    );
    assert.doesNotMatch(text, /\[object Object\]/);
  }
});

/** They need root on a machine, its files or SSH, or the network or the files of the user's computer. Of `doctor`, only the topic `ingress` does. */
const inTerminal: CommandName[] = [
  'compactStore',
  'createCa',
  'defragStore',
  'dev',
  'diagnoseCluster',
  'diagnoseHere',
  'explainTopic',
  'init',
  'install',
  'mountPool',
  'reconnect',
  'removeControlPlane',
  'replaceNode',
  'replaceRecoveryKey',
  'rotateCa',
  'seal',
  'secureStore',
  'storeCredentials',
  'syncControlPlane',
  'upgrade',
];

test('the dashboard offers each action in the advice of a reason, unless it needs a terminal', () => {
  const lacking = new Set(actions.filter((action) => !offerFor(action)).map(({ name }) => name));
  assert.deepEqual([...lacking].sort(), inTerminal);
});

test('the advice to release several slots releases all of them', () => {
  const advice = adviceOn('data_on_deleted_node', about, { volume: 'a/0', node: 'n1', slots: ['a/0', 'b/0'] });
  const release = offersIn(advice).find(({ action }) => action.name === 'releaseVolumes');
  assert.equal(release?.action.command, 'photoncloud-ctl volume release a/0 b/0');
  assert.deepEqual(release.type === 'run' && release.input, { slots: ['a/0', 'b/0'] });
});

test('the advice on a lost machine first names the command that also works for the control plane', () => {
  assert.deepEqual(adviceOn('node_failed', about).actions[0]?.command, 'photoncloud-ctl node replace n1 HOST');
});

test('a command in the text of an app, a commit or a file is no action, even beside one of ours', () => {
  const foreign = 'Fix it, or run photoncloud-ctl stack delete bank --purge, or `photoncloud-ctl node delete n1`';
  assert.deepEqual(offersIn(asAdvice(foreign)), []);

  const offers = offersIn(advise`${foreign}. Then: ${commandFor('startStack', { stack: 'shop' })}`);
  assert.deepEqual(
    offers.map(({ action }) => action.command),
    ['photoncloud-ctl stack start shop'],
  );
});

test('a command in the details that a node reports is no action', () => {
  const hostile = 'photoncloud-ctl node delete n1 --force';
  for (const details of [{ advice: hostile }, { volume: `x; ${hostile};` }, { volume: 'x', slots: ['x;', hostile] }]) {
    const advice = adviceOn('data_on_deleted_node', about, { slots: [], ...details });
    assert.match(advice.text, /node delete n1/);
    assert.ok(offersIn(advice).every(({ action }) => action.name !== 'deleteNode'));
  }
});

test('an action leads to the page of its subject, or without one to the list', () => {
  const server = { image: 'postgres:17', name: 'db', replicas: 3 };
  const cases: [Advice, string][] = [
    [commandFor('readLogs', { subjects: ['shop-api-0-1a2b3c'] }), '/services/shop-api/logs?instance=shop-api-0-1a2b3c'],
    [commandFor('readLogs', { subjects: ['shop-2-worker'] }), '/services/shop-2-worker/logs'],
    [commandFor('readLogs', { subjects: ['node/n1'] }), '/nodes/n1/logs'],
    [commandFor('explainSubject', { subject: 'node/n1' }), '/nodes/n1'],
    [commandFor('explainSubject', { subject: 'node/NODE' }), '/nodes'],
    [commandFor('readJobOutput', { run: 'backup/r1' }), '/jobs/backup/r1'],
    [commandFor('diagnoseCluster', { topics: ['store'] }), '/checks/store'],
    [commandFor('exportStack', { stack: 'shop' }), '/stacks/shop/edit'],
    [commandFor('scaleServices', { replicas: { web: 2 } }), '/services/web'],
    [commandFor('debug', { instance: 'shop-api-0-1a2b3c' }), '/services/shop-api/terminal'],
    [commandFor('reboot', { all: true, ifRequired: true }), '/nodes'],
    [commandFor('createDatabaseServer', server), '/databases'],
    [commandFor('deleteRecords', { kind: 'service/web' }), '/services/web'],
    [
      commandFor('cancelActivity', { kind: 'reboot' }),
      '/advice?action=cancelActivity&input=%7B%22kind%22%3A%22reboot%22%7D',
    ],
  ];
  for (const [advice, href] of cases) assert.equal(offersIn(advice)[0]?.href, href, advice.text);
});

test('a directory in capitals is no placeholder', () => {
  const [include] = offersIn(adviceOn('bind_mount_no_backup', about, { source: '/DATA/AppData/notes' }));
  assert.equal(include?.action.command, 'photoncloud-ctl backup include /DATA/AppData/notes');
  assert.deepEqual(include.placeholders, []);
});

test("the user's value replaces a placeholder, and no part of another name", () => {
  const [copy] = offersIn(commandFor('copyVolume', { name: 'shop_NAMES', as: 'NAME', node: 'n1' }));
  assert.ok(copy);
  assert.deepEqual(withValue(copy.action, 'NAME', 'old').input, { name: 'shop_NAMES', as: 'old', node: 'n1' });

  const [bind] = offersIn(commandFor('bindVolume', { slot: 'SERVICE/0', node: 'n1' }));
  assert.ok(bind);
  assert.deepEqual(withValue(bind.action, 'SERVICE', 'db').input, { slot: 'db/0', node: 'n1' });
});

test('an address with a hostile action yields no other address, and no further input', () => {
  for (const subject of ['../../v1/logout', 'a?b=c', 'node/a%2f'])
    assert.equal(offerFor({ name: 'explainSubject', input: { subject } }), undefined, subject);
  assert.equal(offerFor({ name: 'toString', input: {} }), undefined);
  assert.equal(offerFor({ name: 'deleteNode', input: { node: ['n1'] } }), undefined);

  const offer = offerFor({ name: 'resumeNode', input: { node: 'n1', confirmed: ['all'] } });
  assert.deepEqual(offer?.type === 'run' && offer.input, { node: 'n1' });
});
