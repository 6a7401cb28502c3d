// stack deploy|pull|list|status|delete|hand-back: manages services that are deployed together, from compose files.
import { hostname } from 'node:os';
import { dirname, resolve } from 'node:path';
import { type Command, Option } from '@commander-js/extra-typings';
import { advise, commandFor } from '#model/core/advice.ts';
import { parseDuration } from '#model/core/duration.ts';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import { timestamp } from '#model/core/time.ts';
import { follow } from '#ops/core/stream.ts';
import type { Consent } from '#ops/write/grant-requests.ts';
import {
  collect,
  defaultWait,
  deploymentFlags,
  noBackupFlag,
  timeoutOf,
  trustFlag,
  waitFlag,
  yesFlag,
} from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { allowFlag, laterFlag, withConfirmation } from '#cli/output/host-access.ts';
import { printResult, printTable, progressContext } from '#cli/output/result.ts';
import { printPublished, printStackEvent } from '#cli/output/stack.ts';
import { type Terminal, type Tone, visible } from '#platform/terminal.ts';
import { type Cell, renderTable } from '#cli/output/table.ts';
import { addConvertCommand, composeOptions } from './compose.ts';
import { finishDeletion } from '#cli/records/delete.ts';
import { deploy, preview } from './deployment.ts';
import { offerTraefikRoutes } from './traefik.ts';
import { addFollowingCommands, deployFrom, gitOptions, printCommitNotes, refuseGitFlags } from './following.ts';
import { addStackHistory } from './history.ts';
import { addPreviews } from './previews.ts';
import { withNeededBuild } from './rebuild.ts';
import { addStackEdit, deployFlags, type StackHost } from './redeploy.ts';
import { addStackControl } from './stack-control.ts';
import { showActivity } from '#cli/activities/show.ts';

/** Adds the commands below `stack`. Those that read compose files load their code on demand: its schema is large. */
export function addStackCommands(program: Command, host: StackHost & { terminal: Terminal }): void {
  const { env } = host;
  const stacks = program.command('stack');
  addDeploy(stacks, host);
  addPull(stacks);
  addRedeploy(stacks);
  addClone(stacks);
  stacks.command('list').run((context) => list(context));
  stacks.command('status <stack>').run((context, stack) => status(context, stack));
  addStackHistory(stacks, env);
  addStackEdit(stacks, env);
  addConvertCommand(stacks, host);
  stacks.command('generate').runAlone(async () => {
    host.terminal.out((await import('./generated.ts')).generateCompose());
    return exitCodes.done;
  });
  addFollowingCommands(stacks);
  addPreviews(stacks);
  addStackControl(stacks);
  stacks
    .command('hand-back <stack>')
    .option('--force', 'even if the stack or the place of its data has changed since the takeover', false)
    .run(async (context, stack, { force }) => {
      printResult(context, await context.ops.handBackStack({ stack, force }), () => undefined);
      return showActivity(context, { kind: 'hand-back', name: stack });
    });
  stacks
    .command('delete <stack>')
    .addOption(yesFlag())
    .option('--purge', 'also delete its history and environment variables; first delete its data', false)
    .option('--network-data-is-deleted', 'with --purge: state that its network volumes no longer have its data', false)
    .addOption(waitFlag())
    .run(async (context, stack, { networkDataIsDeleted, purge, wait, yes }) => {
      const { terminal } = progressContext(context);
      const records = await withConfirmation(terminal, yes, (confirm) =>
        follow(context.ops.deleteStack({ stack, confirm, purge, networkDataIsDeleted }), (event) =>
          printStackEvent(terminal, event),
        ),
      );
      printResult(context, records, () => undefined);
      const deleted = records.filter((record) => record.action !== 'kept');
      return finishDeletion(context, deleted, wait);
    });
}

/** Adds `stack deploy` with its flags. */
function addDeploy(stacks: Command, { env, stdin }: StackHost): void {
  deploymentFlags(gitOptions(composeOptions(stacks.command('deploy <stack>'))))
    .addOption(
      new Option('--image <image>', 'deploy this image, without a compose file').conflicts([
        'from',
        'file',
        'build',
        'takeOver',
      ]),
    )
    .option('--build', "build images with this machine's Docker, and send them to the nodes", false)
    .option('--dry-run', 'show the changes without writing them', false)
    .option('--keep-images', 'keep the image that each service has, even if its tag has moved', false)
    .addOption(
      new Option(
        '--rehearse',
        'deploy to a clone with the real data first, and continue only if that is verified',
      ).conflicts('takeOver'),
    )
    .option('--no-rehearse', 'with --from: stop rehearsing each commit')
    .addOption(noBackupFlag())
    .option('--prune', 'delete services of the stack that are not in the compose files any more', false)
    .addOption(
      new Option(
        '--take-over',
        'replace the containers of Docker Compose, and start them again if the stack does not get ready',
      ).conflicts(['build', 'detach']),
    )
    .option('--data-on <node>', 'use the existing data that this node reports; may be given more than once', collect)
    .option(
      '--ignore-data-on <node>',
      'deploy without the existing data on this node; may be given more than once',
      collect,
    )
    .addOption(allowFlag())
    .addOption(laterFlag())
    .run(
      async (
        context,
        stack,
        { allowHostAccess, build, dataOn, dryRun, ignoreDataOn, laterRevisions, prune, wait, ...flags },
      ) => {
        const { from, keepImages, rehearse } = flags;
        if (from !== undefined) return deployFrom(context, stack, from, { ...flags, dryRun, prune, wait }, stdin);
        refuseGitFlags(flags);
        const { collectBundle, confirmedVariables, findComposeFiles, namedComposeFiles } = await import(
          './compose-bundle.ts'
        );
        const { deployPastDevelopmentFile, deployWithoutCompose } = await import('./generated.ts');
        const appFlags = { ...flags, dataOn, dryRun, ignoreDataOn, prune, wait };
        if (flags.image !== undefined || (!flags.takeOver && !findComposeFiles(flags, env)))
          return deployWithoutCompose(context, stack, appFlags);

        const asksForCompose = flags.takeOver || flags.profile || namedComposeFiles(flags, env);
        const appCode = asksForCompose ? undefined : await deployPastDevelopmentFile(context, stack, appFlags);
        if (appCode !== undefined) return appCode;

        if (flags.host !== undefined)
          throw new PhotonError('invalid_argument', '--host needs --from URL, or an app without a compose file', {
            next: advise`Deploy without it, and then run: ${commandFor('addDomain', { service: 'SERVICE', host: 'HOST' })}`,
          });

        const takeOver = flags.takeOver ? { timeoutMs: wait ?? parseDuration(defaultWait, '--wait') } : undefined;
        const { localDirectories } = await import('./local-directories.ts');
        const directories = localDirectories(env);
        return withNeededBuild(context, env, build, async (docker, withBuild) => {
          const variables = await confirmedVariables(context, flags, env, stack);
          const buildStart = withBuild && { started_at: timestamp(context.clock.now()) };
          const bundle = await collectBundle(
            flags,
            env,
            stack,
            withBuild ? (build) => docker.build(build, context.terminal.err) : undefined,
            variables,
          );
          const directory = dirname(resolve(bundle.directory, bundle.names[0] ?? ''));
          const origin = { type: 'files', machine: hostname(), directory, ...buildStart } as const;
          const input = {
            stack,
            origin,
            prune,
            keepImages,
            noBackup: !flags.backup,
            laterRevisions,
            bundle,
            dataOn,
            ignoreDataOn,
            takeOver,
            rehearse,
          };
          if (dryRun) return preview(context, context.ops.diffStack(input, { directories }));
          const ports = { directories, findImage: docker.find };
          const run = (consent: Consent) => context.ops.deployStack({ ...input, ...consent }, ports);
          const timeoutMs = takeOver?.timeoutMs ?? timeoutOf({ ...flags, wait });
          const code = await deploy(context, stack, run, {
            allowHostAccess,
            laterRevisions,
            isOwn: true,
            isTakeover: takeOver !== undefined,
            timeoutMs,
          });
          return code === 0 && timeoutMs !== undefined ? offerTraefikRoutes(context, stack, timeoutMs) : code;
        });
      },
    );
}

function addPull(stacks: Command): void {
  deploymentFlags(stacks.command('pull <stack> [service...]'))
    .addOption(noBackupFlag())
    .addOption(allowFlag())
    .run((context, stack, services, flags) => {
      const run = (consent: Consent) => context.ops.pullStack({ stack, services, noBackup: !flags.backup, ...consent });
      return deploy(context, stack, run, deployFlags(flags));
    });
}

function addRedeploy(stacks: Command): void {
  deploymentFlags(stacks.command('redeploy <stack>'))
    .addOption(allowFlag())
    .run((context, stack, flags) => {
      const run = (consent: Consent) => context.ops.redeployStack({ stack, ...consent });
      return deploy(context, stack, run, deployFlags(flags));
    });
}

function addClone(stacks: Command): void {
  deploymentFlags(stacks.command('clone <stack> <name>'))
    .option('--backup <id>', 'use the data and the deployment of this backup, instead of a new one')
    .option('--allow-internet', 'let the clone reach hosts outside of the cluster, such as a mail server', false)
    .addOption(trustFlag())
    .run((context, stack, name, { allowInternet, backup, trust, ...flags }) => {
      const run = () => context.ops.cloneStack({ stack, name, backup, allowInternet, trust });
      return deploy(context, name, run, deployFlags({ ...flags, allowHostAccess: false }));
    });
}

const toneOf = {
  ready: 'good',
  completed: 'good',
  succeeded: 'good',
  scheduled: 'dim',
  stopped: 'warn',
  waiting: 'warn',
  failed: 'bad',
} as const satisfies Record<string, Tone>;

const stateOf = ({ state }: { state: keyof typeof toneOf }): Cell => ({ text: state, tone: toneOf[state] });

async function list(context: Context): Promise<void> {
  const stacks = await context.ops.listStacks();
  printTable(context, stacks, ['STACK', 'READY', 'STATE'], (stack) => [
    stack.stack,
    `${stack.ready}/${stack.services}`,
    stateOf(stack),
  ]);
}

/** Shortens digests as Docker does. */
const shortIds = (image: string): string => image.replace(/\b([0-9a-f]{12})[0-9a-f]{52}\b/g, '$1');

/** Prints the state of each service of a stack, with its published ports and any advice. */
async function status(context: Context, stack: string): Promise<void> {
  const { terminal } = context;
  const states = await follow(context.ops.stackStatus({ stack }), (event) =>
    printStackEvent(progressContext(context).terminal, event),
  );
  await printCommitNotes(context, stack);
  printResult(context, states, () => {
    const rows = states.map((state) => [
      state.service,
      stateOf(state),
      `${state.ready}/${state.desired}`,
      shortIds(state.image),
      state.reason ?? '',
    ]);
    terminal.out(renderTable(['SERVICE', 'STATE', 'READY', 'IMAGE', 'REASON'], rows, terminal.colour));
    printPublished(terminal, states);
    for (const { advice, service } of states) if (advice) terminal.out(`${service}: do: ${visible(advice)}\n`);
  });
}
