// Checks the whole tree of commands: their texts, their examples, and their options for confirmation.
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import type { CommandUnknownOpts as Command } from '@commander-js/extra-typings';
import { describeProgram } from '#cli/program.ts';
import { parserOfLines } from '#cli/testing/parse.ts';
import { runHere } from '#cli/testing/run.ts';
import { commandTexts, wordsOf } from './index.ts';
import { layouts } from './layout.ts';
import { topics } from './topics.ts';

const program = describeProgram();
/** Without hidden commands, which only our own programs call. */
const below = (parent: Command): Command[] =>
  parent
    .createHelp()
    .visibleCommands(parent)
    .flatMap((command) => [command, ...below(command)]);
const commands = below(program);
const leaves = commands.filter((command) => command.commands.length === 0);

async function run(...args: string[]): Promise<{ code: number; out: string; err: string }> {
  const { ended, printed } = runHere(args, { env: {} });
  return { code: await ended, ...printed };
}

test('each command has a text, and each text a command', () => {
  assert.deepEqual(commands.map(wordsOf).sort(), Object.keys(commandTexts).sort());
});

test('a parent with groups has each of its commands in exactly one', () => {
  for (const [words, groups] of Object.entries(layouts)) {
    const own = commands.filter(({ parent }) => parent && wordsOf(parent) === words).map((command) => command.name());
    assert.deepEqual(own, Object.values(groups).join(' ').split(' '), words);
  }
});

test('each summary is a phrase that fits one line of 80 columns', () => {
  for (const parent of [program, ...commands]) {
    const help = parent.commands.length > 0 ? parent.helpInformation() : '';
    for (const command of commands.filter((command) => command.parent === parent)) {
      assert.match(command.summary(), /^[a-z].*[^.]$/, wordsOf(command));
      assert.ok(help.includes(` ${command.summary()}\n`), `the summary of ${wordsOf(command)} is too long`);
    }
  }
});

test('each argument and each listed option is described, and no text describes an argument that does not exist', () => {
  for (const command of commands) {
    const { options, registeredArguments: given } = command;
    const silent = [...given, ...options.filter((option) => !option.hidden)].filter(
      (parameter) => parameter.description === '',
    );
    const unknown = Object.keys(commandTexts[wordsOf(command)]?.args ?? {}).filter(
      (name) => !given.some((argument) => argument.name() === name),
    );
    assert.deepEqual([...silent.map((parameter) => parameter.name()), ...unknown], [], wordsOf(command));
  }
});

test('each command has an example, which the parser accepts as that command', async () => {
  const parse = parserOfLines();
  for (const command of commands) {
    const words = wordsOf(command);
    const lines = Object.values(commandTexts[words]?.examples ?? {});
    assert.ok(lines.length > 0 || !leaves.includes(command), `${words} has no example`);
    for (const line of lines)
      assert.ok(`${await parse(line)} `.startsWith(`${words} `), `${line} is no example of ${words}`);
  }
  for (const line of Object.values(topics).flatMap(({ examples = {} }) => Object.values(examples))) await parse(line);
  for (const wrong of ['stack delete shop --force', 'scale web 3', 'logs', 'node drain node-1 --wait=soon'])
    await assert.rejects(parse(wrong));
});

test('each guide that help names exists', () => {
  const guides = [...Object.values(commandTexts), ...Object.values(topics)].flatMap((text) => text.guides ?? []);
  const missing = guides.filter((guide) => !existsSync(join(import.meta.dirname, `../../../docs/guides/${guide}.md`)));
  assert.deepEqual([...new Set(missing)], []);
});

test('only -y, --yes confirms, and --force overrides a safety check in these commands alone', () => {
  const withForce: string[] = [];
  for (const command of leaves)
    for (const { description, flags, long = '', short } of command.options) {
      const where = `${wordsOf(command)} ${flags}`;
      if (long === '--yes' || short === '-y') assert.equal(flags, '-y, --yes', where);
      else assert.doesNotMatch(`${long} ${description}`, /confirm|assume|no-prompt|non-interactive|^--force-/, where);
      if (long !== '--force') continue;
      withForce.push(wordsOf(command));
      assert.match(description, /\beven\b/, `${where} must name the check that it overrides: "even if …"`);
    }
  assert.deepEqual(withForce.sort(), [
    'apply',
    'backup target add',
    'backup target delete',
    'cluster store copy',
    'cluster store import',
    'delete',
    'edit',
    'node delete',
    'node drain',
    'stack hand-back',
    'volume bind',
  ]);
});

test('the main help starts with first steps and the daily commands, and leaves out kinds and connection options', async () => {
  const { code, out } = await run('--help');
  assert.equal(code, 0);
  assert.match(
    out,
    /Start here:.*Daily work:\n {2}stack .*Manifests and records:.*explain\sconnection.*docs\/index\.md/s,
  );
  assert.doesNotMatch(out, /--cert-file|instance-report/);
  assert.match(out.split('\n').slice(0, 23).join('\n'), /Daily work:.*\n\n/s, 'they fit a screen of 24 lines');
  assert.ok(commands.filter(({ parent }) => parent === program).length <= 33);
  for (const line of out.split('\n')) assert.ok(line.length <= 80, line);
  assert.match((await run('explain', 'connection')).out, /PHOTONCLOUD_TOKEN.*--cert-file <file>/s);
});

test('the help of a command has its examples and its guide, even after the word help', async () => {
  const { out } = await run('env', 'set', '--help');
  assert.match(
    out,
    /\nExamples:\n.*\n {2}echo debug \| photoncloud-ctl env set shop-web LOG_LEVEL\n\nGuide on each node: \/.*\.md\n/s,
  );
  assert.doesNotMatch(out, /default: false|preset/);
  for (const line of ['help env set', 'env help set']) assert.equal((await run(...line.split(' '))).out, out);
});

test('a usage error names the help of its command', async () => {
  const { code, err } = await run('stack', 'status');
  assert.equal(code, 2);
  assert.match(err, /missing required argument 'stack'\n.*photoncloud-ctl stack status --help/);
});
