// The table of commands, against the real command line and the inputs of the operations.
import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { test } from 'node:test';
import type { CommandUnknownOpts as Command } from '@commander-js/extra-typings';
import { findAlias } from '#cli/help/aliases.ts';
import { wordsOf } from '#cli/help/index.ts';
import { parserOfCommands } from '#cli/testing/parse.ts';
import { actionOf, commandLine } from '#model/core/advice.ts';
import {
  type CommandName,
  commandTable,
  type Field,
  operationCommands,
  programName,
  type Spelling,
} from '#model/core/command-table.ts';

const root = `${import.meta.dirname}/../..`;

const parseArguments = parserOfCommands();

/** Parses a line with the real definitions, and runs nothing. Returns its command, with the arguments and options. */
async function parse(line: string): Promise<Command> {
  const command = await parseArguments(line.slice(programName.length)).catch((thrown: unknown) =>
    assert.fail(`${line}: ${String(thrown)}`),
  );
  assert.ok(command, line);
  return command;
}

/** Values for the fields whose parser accepts no plain name, by `COMMAND.FIELD` or `FIELD`. */
const samples: Record<string, string> = {
  cpu: '1',
  delay: '30s',
  duration: '2h',
  environment: 'prod',
  format: 'slack',
  ip: '10.0.0.1',
  memory: '512',
  output: 'yaml',
  port: '80',
  prefer: 'own',
  role: 'viewer',
  roles: 'viewer',
  'setPreviews.state': 'on',
  'storeCredentials.role': 'admin',
  topics: 'store',
  ttl: '90d',
};

function sampleOf(name: string, key: string, { type }: Field): unknown {
  const text = samples[`${name}.${key}`] ?? samples[key] ?? 'web';
  return { text, number: 2, texts: [text], pairs: { web: 2 }, switch: true }[type];
}

for (const [name, [spelling, fields = {}]] of Object.entries<Spelling>(commandTable))
  test(`the command line accepts ${name} with each of its fields, and by no alias`, async () => {
    const words = spelling.split(' ').filter((word) => !word.startsWith('-'));
    const all = Object.entries(fields);
    const positional = all.filter(([, field]) => field.flag === undefined);
    const required = all.filter(([, field]) => field.isRequired);
    // Options may exclude each other, so each is tried alone.
    const variants = all.filter(([, field]) => field.flag !== undefined).map((option) => [...positional, option]);

    assert.equal(findAlias(words), undefined);
    for (const variant of [[], positional, ...variants]) {
      const given = new Map([...required, ...variant]);
      const input = Object.fromEntries([...given].map(([key, field]) => [key, sampleOf(name, key, field)]));
      const { command: line } = actionOf(name as CommandName, input);
      const command = await parse(line);

      assert.equal(wordsOf(command), words.join(' '), line);
      assert.equal(command.args.length, positional.filter(([key]) => given.has(key)).length, line);
      for (const { flag } of given.values())
        if (flag !== undefined) assert.ok(hasOption(command, flag), `${line} has not set ${flag}`);
    }
  });

/** Checks whether the line has set an option of this command or of the program, by exactly this flag. */
function hasOption(command: Command | null, flag: string): boolean {
  if (!command) return false;
  const option = command.options.find(({ long, short }) => [long, `${long}=`, short].includes(flag));
  return option ? command.getOptionValueSource(option.attributeName()) === 'cli' : hasOption(command.parent, flag);
}

test('a value that a shell or the parser would interpret stays one argument', async () => {
  for (const stack of ['a; rm -rf /', '$(id)', "it's", '--force']) {
    const command = await parse(commandLine('handBackStack', { stack }));
    assert.deepEqual(command.args, [stack]);
    assert.notEqual(command.getOptionValue('force'), true);
  }
});

test('the flags of a program that exec runs stay those of that program', async () => {
  const command = await parse(
    commandLine('exec', { noTerminal: true, service: 'db', command: ['mysql', '-u', 'root'] }),
  );
  assert.deepEqual(command.args, ['db', 'mysql', '-u', 'root']);
});

interface Schema {
  $ref?: string;
  properties?: Record<string, Schema>;
  $defs?: Record<string, Schema>;
}

test('the fields of the command for an operation are a part of its input', () => {
  const api = JSON.parse(readFileSync(`${root}/schemas/api/operations.json`, 'utf8')) as Schema;
  const unknown = Object.entries<Spelling>(operationCommands).flatMap(([name, [, fields = {}]]) => {
    const operation = api.properties?.[name];
    if (!operation) return [name];

    const input = operation.properties?.['input'];
    const { properties = {} } = api.$defs?.[input?.$ref?.split('/').at(-1) ?? ''] ?? input ?? {};
    return Object.entries(fields).flatMap(([key, { isCliOnly }]) =>
      isCliOnly || key in properties ? [] : `${name}.${key}`,
    );
  });
  assert.deepEqual(unknown, []);
});

test('only the help, and the scripts that run on machines of any release, spell a command by hand', () => {
  const exclude = [
    '**/*.test.ts',
    '**/testing/**',
    '**/generated.ts',
    '**/api-types.ts',
    '**/validators.ts',
    'src/cli/help/**',
  ];
  const files = globSync('{src,agent,controller,mesh-agent}/**/*.{ts,tsx}', { cwd: root, exclude });
  const spelling = files.filter((file) => {
    const code = readFileSync(`${root}/${file}`, 'utf8').replaceAll(/^ *(\/\/|\/?\*).*/gm, '');
    return /photoncloud-ctl [a-z$-]/.test(code);
  });
  assert.deepEqual(spelling.sort(), [
    'src/install/backup/backup.ts',
    'src/install/control-plane/machines.ts',
    'src/install/installer/add-nodes.ts',
    'src/install/recovery/reconnect-cluster.ts',
    'src/install/upgrade/upgrade.ts',
    'src/package/formats.ts',
  ]);
});
