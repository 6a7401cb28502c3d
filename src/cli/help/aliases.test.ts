// Checks that the spellings of earlier releases keep working. previous-commands.txt has their groups, as in
// `stack COMMAND`, and lines that they accepted, which together use all arguments and options:
// never change it.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import type { CommandUnknownOpts as Command } from '@commander-js/extra-typings';
import { readCommandLine } from '#cli/core/command-line.ts';
import { describeProgram } from '#cli/program.ts';
import { parserOfLines } from '#cli/testing/parse.ts';
import { runHere } from '#cli/testing/run.ts';
import { aliases } from './aliases.ts';
import { translateHabits } from './habits.ts';
import { commandTexts, wordsOf } from './index.ts';

const program = describeProgram();
const translate = (line: string): readonly string[] => translateHabits(program, line.split(' '));
const previousLines = readFileSync(new URL('previous-commands.txt', import.meta.url), 'utf8')
  .trim()
  .split('\n');
const commandOf = (line: string): Command => readCommandLine(program, translate(line)).command;
const previousGroups = previousLines.flatMap((line) => /^(.*) COMMAND$/.exec(line)?.[1] ?? []);

test('each previous group resolves to a group', () => {
  assert.ok(previousGroups.length > 30);
  for (const group of previousGroups) {
    const { command, depth, words } = readCommandLine(program, translate(group));
    assert.equal(depth, words.length, group);
    assert.ok(command.commands.length > 0, group);
  }
});

test('each previous line parses, even with global options at any place before its arguments', async () => {
  const parse = parserOfLines();
  const lines = previousLines.filter((line) => !line.endsWith(' COMMAND'));
  assert.ok(lines.length > 400);
  for (const line of lines) {
    const expected = wordsOf(commandOf(line));
    for (const form of [line, `--context store -o json ${line}`, line.replace(/ |$/, ' --timeout=5s$&')])
      assert.equal(await parse(form).catch(String), expected, form);
  }
});

test('each previous command and group has the help of its command of today', () => {
  for (const line of previousLines) {
    const words = line.replace(/ (-|x\b|COMMAND).*/, '');
    for (const form of [`${words} --help`, `help ${words}`]) assert.equal(commandOf(form), commandOf(words), form);
  }
});

test('the commands that packages and other releases run on a machine still parse', async () => {
  for (const [line, expected] of Object.entries({
    '--config /etc/photoncloud/config.toml control-plane step': 'cluster control-plane step',
    '--config /dev/null machine export /var/backup': 'machine export',
    '--cluster prod machine reconnect 10.0.0.1': 'machine reconnect',
    '-o json init --environment prod': 'cluster init',
    uninstall: 'node uninstall',
  }))
    assert.equal(await parserOfLines()(line), expected);
});

test('an alias keeps its arguments and options, wherever they stand', async () => {
  for (const [previous, current] of Object.entries({
    'stack logs -f --tail 5 shop web': 'logs -f --tail 5 --stack=shop web',
    'stack logs shop --build': 'logs --stack=shop --build',
    'job logs --task 1 report': 'logs --task 1 --run=report',
    'stack --context prod rollback --to 3 shop --prune': 'rollout undo --context prod --to 3 stack/shop --prune',
    'stack restart shop web': 'rollout restart stack/shop web',
    'stack history shop': 'rollout history stack/shop',
    'stack env shop web': 'env list stack/shop web',
    'stack set-env --wait 1m shop TAG': 'env set --wait 1m stack/shop TAG',
    'stack unset-env shop A B': 'env unset stack/shop A B',
    'rollout undo web --to-revision=3': 'rollout undo web --to=3',
    'debug web-0 --image busybox': 'exec --debug web-0 --image busybox',
    'put service web --expect 7': 'apply service web --expect 7',
    'diff -f web.yaml': 'apply --diff -f web.yaml',
    'watch instances': 'get --watch instances',
    'run web store --to-revision': 'job exec web store --to-revision',
    '--context store store status': '--context store cluster store status',
    'control-plane remove node-1': 'cluster control-plane delete node-1',
    'stack restart -- shop': 'rollout restart stack/shop',
    'stack logs -f -- shop web': 'logs -f --stack=shop web',
    'volume moves -o json': 'activity list move -o json',
    'volume move --cancel data': 'activity cancel move data',
    'volume move data --cancel': 'activity cancel move data',
    'volume move data --to node-2': 'volume move data --to node-2',
    '--context prod rebalance --cancel': '--context prod activity cancel rebalance',
    'rebalance --dry-run': 'cluster rebalance --dry-run',
    'db cancel main': 'activity cancel database-change main',
    'node reboot --cancel': 'activity cancel reboot',
    'node reboot --follow': 'activity follow reboot',
    'node update-os --cancel': 'activity cancel os-update',
    'node update-os --follow': 'activity follow os-update',
    'token ls': 'user token list',
    'help token create': 'user token create --help',
  })) {
    assert.equal(translate(previous).join(' '), current);
    if (!previous.startsWith('help')) await parserOfLines()(previous);
  }
});

test('no alias hides a command of today, and the main help lists none', async () => {
  for (const previous of Object.keys(aliases)) assert.equal(commandTexts[previous], undefined, previous);
  const { ended, printed } = runHere(['--help'], { env: {} });
  await ended;
  const listed = Array.from(printed.out.matchAll(/^ {2}([a-z-]+) {2}/gm), ([, name]) => name ?? '');
  assert.ok(listed.includes('stack'));
  assert.deepEqual(
    listed.filter((name) => name in aliases),
    [],
  );
});
