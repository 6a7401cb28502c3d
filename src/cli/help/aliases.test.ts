// Checks that the spellings of earlier releases keep working. previous-commands.txt lists their commands: never change it.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { readCommandLine } from '#cli/core/command-line.ts';
import { describeProgram } from '#cli/program.ts';
import { parserOfLines } from '#cli/testing/parse.ts';
import { runHere } from '#cli/testing/run.ts';
import { aliases } from './aliases.ts';
import { translateHabits } from './habits.ts';
import { commandTexts } from './index.ts';

const program = describeProgram();
const translate = (line: string): readonly string[] => translateHabits(program, line.split(' '));
const previousCommands = readFileSync(new URL('previous-commands.txt', import.meta.url), 'utf8')
  .trim()
  .split('\n');

test('each previous command resolves to a command, and each previous group to a group', () => {
  assert.ok(previousCommands.length > 200);
  for (const previous of previousCommands) {
    const { command, depth, words } = readCommandLine(program, translate(previous));
    const wasGroup = previousCommands.some((other) => other.startsWith(`${previous} `));
    assert.equal(depth, words.length, previous);
    assert.equal(command.commands.length > 0, wasGroup, previous);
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
