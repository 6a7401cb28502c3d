// env list|set|import|unset: reads and changes the environment variables of a service, or those of a stack's compose files.
// Guarantees: the value of an environment variable never comes from the arguments.
import type { Command } from '@commander-js/extra-typings';
import { commandLine } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import { recordOfDocument } from '#ops/store/read.ts';
import type { Consent } from '#ops/write/grant-requests.ts';
import { escapeInvisible } from '#plan/grants/describe-access.ts';
import { deploymentFlags, noBackupFlag, timeoutOf } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import {
  findServiceOrStack,
  needsStack,
  type ServiceOrStack,
  serviceOrStackArgument,
} from '#cli/core/service-or-stack.ts';
import { allowFlag } from '#cli/output/host-access.ts';
import { printResult } from '#cli/output/result.ts';
import { followStack } from '#cli/output/stack.ts';
import { changeServiceFrom } from './change-service.ts';
import { deploy } from './deployment.ts';
import { addDefaultCommands } from './env-defaults.ts';
import { showingRequestedBuild } from './rebuild.ts';
import { deployFlags, type Flags, type StackHost } from './redeploy.ts';
import { checkName, fromFileFlag, readEnvFile, readValue } from './variable-input.ts';

export function addEnvCommands(program: Command, stdin: StackHost['stdin']): void {
  const env = program.command('env');
  const command = (name: string) => env.command(name).addArgument(serviceOrStackArgument());
  command('list')
    .argument('[service...]')
    .run(async (context, subject, services) =>
      printVariables(context, await findServiceOrStack(context, subject, 'read'), services),
    );
  deploymentFlags(command('set').addOption(noBackupFlag()).addOption(fromFileFlag()).addOption(allowFlag()))
    .argument('<name>')
    // Commander would print them.
    .allowExcessArguments()
    .run(async (context, subject, name, flags, { args }) => {
      const usage = commandLine('setServiceVariable', { service: subject, name: 'NAME' });
      checkName(name, args.slice(2), usage);
      const owner = await findServiceOrStack(context, subject, 'change');
      const value = await readValue(context, { name, file: flags.fromFile, stdin, usage });
      return changeVariables(context, owner, { [name]: value }, flags);
    });
  deploymentFlags(command('import').addOption(noBackupFlag()).addOption(allowFlag()))
    .argument('<file>')
    .run(async (context, subject, file, flags) => {
      const variables = await readEnvFile(file, stdin);
      return changeVariables(context, await findServiceOrStack(context, subject, 'change'), variables, flags);
    });
  deploymentFlags(command('unset').addOption(noBackupFlag()).addOption(allowFlag()))
    .argument('<name...>')
    .run(async (context, subject, names, flags) => {
      const variables = Object.fromEntries(names.map((name) => [name, null]));
      return changeVariables(context, await findServiceOrStack(context, subject, 'change'), variables, flags);
    });
  addDefaultCommands(env, stdin);
}

/** Sets variables, or removes those with the value null, and waits for the deployment. Returns the exit code. */
function changeVariables(
  context: Context,
  { service, stack }: ServiceOrStack,
  variables: Record<string, string | null>,
  flags: Flags & { backup: boolean },
): Promise<number> {
  if (stack === undefined) return changeServiceFrom(context, { service, variables }, flags);
  const run = (consent: Consent) =>
    context.ops.setStackVariables({ stack, setVariables: variables, noBackup: !flags.backup, ...consent });
  return showingRequestedBuild(context, stack, timeoutOf(flags), () => deploy(context, stack, run, deployFlags(flags)));
}

/** Prints the environment variables of a service, or of a stack's services. */
async function printVariables(context: Context, { service, stack }: ServiceOrStack, services: string[]): Promise<void> {
  const { ops, terminal } = context;
  if (service !== undefined && services.length > 0) throw needsStack('a list of services', service);
  const part =
    stack === undefined ? { stack: await findStackOf(context, service), services: [service] } : { stack, services };

  printResult(context, await followStack(terminal, ops.stackVariables(part)), (found) => {
    const lines = found.flatMap(({ service: name, variables }) => [
      `# ${name}`,
      ...Object.entries(variables).map((entry) => entry.join('=')),
    ]);
    for (const line of lines) terminal.out(`${escapeInvisible(line)}\n`);
  });
}

/** Returns the stack of a service. Throws `invalid_argument` if it has none: its record then shows the variables. */
async function findStackOf({ ops }: Context, service: string): Promise<string> {
  const { records } = await ops.getRecords({ kind: 'service', ids: [service] });
  const [stack] = records.map(({ record }) => recordOfDocument('service', record).stack);
  if (stack !== undefined) return stack;
  throw new PhotonError('invalid_argument', `the service ${service} belongs to no stack`, {
    next: `Its record has its environment variables: ${commandLine('getRecords', { kind: 'service', ids: [service], output: 'yaml' })}`,
  });
}
