// app search|show|install|update: installs the apps of catalogs as stacks.
import { readFile } from 'node:fs/promises';
import { type Command, Option } from '@commander-js/extra-typings';
import { commandLine } from '#model/core/advice.ts';
import { collect, deploymentFlags, noBackupFlag, timeoutOf } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { allowFlag, laterFlag } from '#cli/output/host-access.ts';
import { printTable, printText, printWarnings, progressContext } from '#cli/output/result.ts';
import { printStackEvent } from '#cli/output/stack.ts';
import { deploy, preview } from '#cli/stacks/deployment.ts';
import { parseHostFlag } from '#compose/added-routes.ts';
import { importEnvFile } from '#compose/file/env-file.ts';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import { describeTerms, exampleHost, labelOf, withoutDns } from '#model/stacks/catalogs.ts';
import { follow } from '#ops/core/stream.ts';
import type { AppInput, ShownApp } from '#ops/catalogs/apps.ts';
import { describeHostAccess, escapeInvisible } from '#plan/grants/describe-access.ts';
import { addCatalogCommands } from './catalog.ts';

export function addAppCommands(program: Command): void {
  const group = program.command('app');
  addCatalogCommands(group);
  group.command('search [word...]').run(async (context, words) => {
    const apps = await follow(context.ops.searchApps({ words }), (event) => printStackEvent(context.terminal, event));
    const short = (text: string): string =>
      text.length > 80 && context.output !== 'wide' ? `${text.slice(0, 79)}…` : text;
    const header = ['NAME', 'CATALOG', 'VERSION', 'DESCRIPTION'];
    printTable(context, apps, header, ({ catalog, description, name, version }) => [
      name,
      catalog,
      version,
      short(description),
    ]);
  });
  group
    .command('show <name>')
    .option('--files', 'print its compose file and template.toml instead', false)
    .run(async (context, template, { files }) => {
      const shown = await context.ops.showApp({ template });
      const { compose, toml } = shown.files;
      const lines = files
        ? `# docker-compose.yml\n${compose}\n# template.toml\n${toml}`.split(/\r?\n/)
        : describe(shown);
      printText(context, shown, () => lines.map((line) => `${escapeInvisible(line)}\n`).join(''));
      printWarnings(context, shown);
    });
  withOptions(group.command('install <name>'))
    .option('--as <stack>', 'name of the stack (default: that of the app)')
    .run(async (context, name, { as: stack = labelOf(name.replace(/^.*\//, '')), ...flags }) => {
      const flagInput = await inputOf(flags);
      const shown = await context.ops.showApp({ template: name, stack });
      const template = `${shown.app.catalog}/${shown.app.name}`;
      return run(context, { ...flagInput, stack, template, ...(await ask(context, shown, flagInput)) }, flags);
    });
  withOptions(group.command('update <stack>'))
    .addOption(
      new Option('--prefer <side>', 'whose lines count if both have changed them').choices([
        'own',
        'template',
      ] as const),
    )
    .option('--prune', 'delete services that the template no longer has', false)
    .run(async (context, stack, { prefer, prune, ...flags }) =>
      run(context, { ...(await inputOf(flags)), stack, prefer, prune }, flags),
    );
}

/** Adds the options that the commands for deploying an app from a catalog share. */
function withOptions(command: Command<[string]>) {
  return deploymentFlags(command)
    .option(
      '--host <host>',
      'host name of the app (default: STACK.BASE); HOST=SERVICE:PORT gives one of its ports another; may be given more than once',
      collect,
    )
    .option('--env-file <file>', "environment variables that replace the template's, as lines NAME=VALUE")
    .option('--dry-run', 'show the changes without writing them', false)
    .option('--keep-images', 'keep the image that each service has, even if its tag has moved', false)
    .addOption(noBackupFlag())
    .option('--data-on <node>', 'use the existing data that this node reports; may be given more than once', collect)
    .option(
      '--ignore-data-on <node>',
      'deploy without the existing data on this node; may be given more than once',
      collect,
    )
    .addOption(allowFlag())
    .addOption(laterFlag());
}

type Answers = Pick<AppInput, 'hosts' | 'variables'>;
type Flags = ReturnType<ReturnType<typeof withOptions>['opts']>;

/** Converts the flags into the input of an app's deployment, and reads `--env-file`. */
async function inputOf({
  backup,
  dataOn,
  envFile,
  host,
  ignoreDataOn,
  keepImages,
  laterRevisions,
}: Flags): Promise<Omit<AppInput, 'stack'>> {
  const unreadable = ({ message }: Error): never => {
    throw new PhotonError('invalid_argument', `could not read --env-file: ${message}`);
  };
  const variables = envFile === undefined ? {} : importEnvFile(await readFile(envFile, 'utf8').catch(unreadable));
  return {
    dataOn,
    ignoreDataOn,
    keepImages,
    noBackup: !backup,
    laterRevisions,
    hosts: host?.map(parseHostFlag),
    variables,
  };
}

/** Asks for the host name and the variables that the flags lack. Without a terminal, the operation names them. */
async function ask(
  { ops, terminal }: Context,
  { missing, routes }: ShownApp,
  { hosts, variables: presets }: Answers,
): Promise<Answers> {
  const variables = { ...presets };
  if (!terminal.ask) return {};
  const needsHost = hosts === undefined && routes.length > 0 && (await ops.showBaseDomain()).domain === undefined;
  const chosenHosts = needsHost
    ? [parseHostFlag((await terminal.ask(`host name of the app (${withoutDns}): `)).trim())]
    : hosts;
  for (const { is_required: isRequired, name } of missing.filter(
    (variable) => !Object.hasOwn(variables, variable.name),
  )) {
    const value = await terminal.ask(`${name} (${isRequired ? 'required' : 'may stay empty'}): `, true);
    if (value !== '') variables[name] = value;
  }
  return { hosts: chosenHosts, variables };
}

/** Deploys an app from its template, or previews that with `--dry-run`. Returns the exit code. */
async function run(context: Context, appInput: AppInput, { dryRun, ...flags }: Flags): Promise<number> {
  const { ops, terminal } = progressContext(context);
  const input = { ...appInput, seed: context.random.hex(32) };
  if (dryRun) return preview(context, ops.diffApp(input));
  const { stack } = input;
  const options = { ...flags, isOwn: true, timeoutMs: timeoutOf(flags) };
  const code = await deploy(context, stack, (consent) => ops.deployApp({ ...input, ...consent }), options);
  if (code !== exitCodes.done && code !== exitCodes.invalid)
    terminal.err(`to wait for its URL, or to change its --host: ${commandLine('deployApp', { stack })}\n`);
  return code;
}

/** Returns the lines that describe an app of a catalog. Empty sections are left out. */
function describe({
  access,
  app,
  catalog,
  fixed,
  generated,
  images,
  missing,
  published,
  readable,
  refused,
  routes,
}: ShownApp): string[] {
  const sections = {
    links: app.links,
    template: [describeTerms(catalog, true)],
    images,
    routes: routes.map(
      ({ host, path = '', port, service }) => `${host.replace(exampleHost, 'HOST')}${path} → ${service}:${port}`,
    ),
    'published ports': published,
    'generated values': generated,
    'asks for': missing.map(({ is_required: isRequired, name }) => (isRequired ? `${name} (required)` : name)),
    'public passwords': fixed,
    'passwords that viewers can read': readable,
    'host access': access.flatMap((request) =>
      request.access.map((what) => `${request.service}: ${describeHostAccess(what)}`),
    ),
    refused,
  };
  const lines = Object.entries(sections).flatMap(([title, all]) =>
    all.length > 0 ? [`${title}:`, ...all.map((line) => `  ${line}`)] : [],
  );
  return [`${app.name} ${app.version}`, app.description, ...lines];
}
