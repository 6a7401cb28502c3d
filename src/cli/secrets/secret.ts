// secret create|set|list|show|history|delete|encrypt|public-key: manages secrets.
// Guarantees: a value never comes from the arguments, and only `show` prints one.
import { readFile } from 'node:fs/promises';
import { type Command, Option } from '@commander-js/extra-typings';
import { PhotonError } from '#model/core/errors.ts';
import {
  maxSecretBytes,
  parseSecretId,
  type SecretContent,
  type SecretName,
  secretTitle,
  stackOfScope,
} from '#model/secrets/secrets.ts';
import type { Effect, ListedVersion } from '#ops/secrets/secrets.ts';
import { accountLine } from '#model/ingress/password-check.ts';
import { encryptContent } from '#store/secrets/age.ts';
import { waitFlag } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { allowFlag, withConsent } from '#cli/output/host-access.ts';
import { ageOf } from '#cli/output/columns.ts';
import { printResult, printTable, printText, renderData } from '#cli/output/result.ts';
import { visible } from '#platform/terminal.ts';
import { describeWritten, printDeleted, printWriteErrors } from '#cli/output/written.ts';
import { finishWrite } from '#cli/records/apply.ts';
import type { Streams } from '#cli/apps/debug.ts';
import { addRotateKeyCommand } from './master-key.ts';

interface SecretHost {
  stdin: () => Promise<Uint8Array>;
  streams: Streams;
}

const stackFlag = () =>
  new Option('--stack <stack>', 'the stack of the secret; without it, only services without a stack can use it');

const effects: Readonly<Record<Effect, string>> = {
  restart: 'a rollout restarts its instances',
  paused: 'its instances restart when its paused rollout is resumed',
  signal: 'its instances get the new file and a signal',
  file: 'its instances get the new file',
  later: 'only new instances get the new value',
};

const commandOn = (secrets: Command, name: string) => secrets.command(name).argument('<secret>').addOption(stackFlag());

/** Adds the commands below `secret`. */
export function addSecretCommands(program: Command, host: SecretHost): void {
  const secrets = program.command('secret');
  const command = (name: string) => commandOn(secrets, name);
  addValueCommands(secrets, host);
  secrets
    .command('list')
    .option('--stack <stack>', 'only those of this stack')
    .run(async (context, { stack }) =>
      printVersions(context, await context.ops.listSecrets({ stack }), ['NAME', 'STACK'], (secret) => [
        secret.name,
        secret.stack ?? '',
      ]),
    );
  command('show')
    .argument('[version]', 'a version from secret history')
    .run(async (context, name, version, { stack }) => {
      const found = await context.ops.showSecret({ name, stack, version });
      printResult(context, found, ({ value }) => host.streams.stdout.write(Buffer.from(value, 'base64')));
    });
  command('history').run(async (context, name, { stack }) =>
    printVersions(context, await context.ops.secretHistory({ name, stack }), [], () => []),
  );
  command('delete').run(async (context, name, { stack }) =>
    printDeleted(context, await context.ops.deleteSecret({ name, stack })),
  );
  secrets
    .command('public-key')
    .run(async (context) => printText(context, await context.ops.readPublicKey(), ({ public_key: key }) => `${key}\n`));
  addRotateKeyCommand(secrets);
}

/** Adds the subcommands of `secret` that take a value, such as `create` and `set`. */
function addValueCommands(secrets: Command, host: SecretHost): void {
  const command = (name: string) =>
    commandOn(secrets, name)
      .option('--from-file <file>', 'read the exact bytes of a file, or of stdin with -')
      .addOption(new Option('--generate', 'use 48 random hex digits').conflicts('fromFile'))
      .addOption(
        new Option(
          '--basic-auth <user>',
          "the value is this user's password, for basic_auth of a route; replaces all users of the secret",
        ).conflicts('generate'),
      )
      // Commander would print them.
      .allowExcessArguments();
  for (const verb of ['create', 'set'] as const)
    command(verb)
      .addOption(allowFlag())
      .addOption(waitFlag())
      .run(async (context, name, { allowHostAccess, stack, wait, ...source }, { args }) => {
        const { value } = await readContent(context, host, { ...source, args, name, stack });
        const written = await withConsent(context, { allowHostAccess }, (consent) =>
          context.ops.setSecret({ name, stack, value: value.toString('base64'), isNew: verb === 'create', ...consent }),
        );
        const lines = written.flatMap((result) =>
          result.error ? [] : `${describeWritten(result)}${result.effect ? `: ${effects[result.effect]}` : ''}`,
        );
        printText(context, written, () => lines.map((line) => `${visible(line)}\n`).join(''));
        if (
          source.basicAuth !== undefined &&
          written.some(({ action, error, kind }) => kind === 'secret' && action === 'updated' && !error)
        )
          context.terminal.err(
            `${source.basicAuth} is now the only user of this secret. For several users, store a line USER:HASH for each, with --from-file\n`,
          );
        printWriteErrors(context.terminal, written);
        return finishWrite(context, written, wait);
      });
  command('encrypt').run(async (context, name, source, { args }) => {
    const content = await readContent(context, host, { ...source, args, name });
    // The ciphertext must fit the size limit of a value, and is a little longer than the plaintext.
    const largest = maxSecretBytes - 1024;
    if (content.value.length > largest)
      throw new PhotonError('too_large', `the value has ${content.value.length} bytes`, {
        expected: `at most ${largest}`,
      });
    const encrypted = await encryptContent(content, (await context.ops.readPublicKey()).public_key);
    const document = { kind: 'Secret', name: content.name, stack: stackOfScope(content.scope), encrypted };
    printText(context, document, () => `---\n${renderData('yaml', document)}`);
  });
}

/**
 * Reads the value of a secret from a file, stdin or the terminal, or generates it. Refuses an empty one, and one in an
 * argument.
 */
async function readContent(
  { random, terminal }: Context,
  { stdin }: SecretHost,
  {
    args,
    basicAuth,
    fromFile,
    generate,
    ...named
  }: SecretName & { args: readonly string[]; basicAuth?: string; fromFile?: string; generate?: true },
): Promise<SecretContent> {
  const id = parseSecretId(named);
  const title = secretTitle(id);
  const refusal = (problem: string): PhotonError =>
    new PhotonError('invalid_argument', problem, {
      where: title,
      next: 'Type or pipe the value, or use --from-file FILE or --generate',
    });
  if (args.length > 1) throw refusal('the value must not be an argument, which other users can see');
  let value: Uint8Array;
  if (generate) value = Buffer.from(random.hex(24));
  else if (fromFile === '-') value = await stdin();
  else if (fromFile !== undefined)
    value = await readFile(fromFile).catch(({ code }: NodeJS.ErrnoException) => {
      throw refusal(`the file can't be read (${code})`);
    });
  else if (terminal.ask)
    value = Buffer.from(
      await terminal.ask(basicAuth === undefined ? `Value of ${title}: ` : `Password of ${basicAuth}: `, true),
    );
  // In latin1, all other bytes stay as they are.
  else
    value = Buffer.from(
      Buffer.from(await stdin())
        .toString('latin1')
        .replace(/\r?\n$/, ''),
      'latin1',
    );
  // The usual cause is a failed command before a pipe, and all apps would get it.
  if (value.length === 0) throw refusal('the value is empty');
  return {
    ...id,
    value: Buffer.from(basicAuth === undefined ? value : await accountOf(basicAuth, Buffer.from(value).toString())),
  };
}

/** Returns the line of a user for `basic_auth`. Throws `invalid_argument` if an ingress node could not use it. */
async function accountOf(user: string, text: string): Promise<string> {
  const { hash, truncates } = await import('bcryptjs');
  const password = text.replace(/\r?\n$/, '');
  if (!/^.+$/.test(password) || truncates(password))
    throw new PhotonError('invalid_argument', 'the password must be one line of 1 to 72 bytes');
  const line = `${user}:${await hash(password, 12)}`;
  if (accountLine.test(line)) return `${line}\n`;
  throw new PhotonError('invalid_argument', 'the user of --basic-auth is invalid', {
    expected: 'up to 64 letters, digits and ._@+-',
  });
}

/** Prints a table of versions of secrets. `first` and `cellsOf` give its first columns. */
function printVersions<V extends ListedVersion>(
  context: Context,
  all: V[],
  first: string[],
  cellsOf: (version: V) => string[],
): void {
  const versionCells = (version: V) => [
    version.version,
    ageOf(version.created_at, context.clock.now()),
    version.created_by,
    version.services.join(', '),
  ];
  printTable(context, all, [...first, 'VERSION', 'AGE', 'SET BY', 'USED BY'], (version) => [
    ...cellsOf(version),
    ...versionCells(version),
  ]);
}
