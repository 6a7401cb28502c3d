// Command line definition of `upgrade`, which loads on demand.
import { type Command, Option } from '@commander-js/extra-typings';
import { commandLine } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Environment } from '#cli/core/options.ts';
import { count } from '#model/core/count.ts';
import { firstFormatWithDeployments } from '#model/stacks/deployments.ts';
import type { Upgraded } from '#install/upgrade/upgrade.ts';
import type { DirectContext } from '#cli/core/context.ts';
import { printResult } from '#cli/output/result.ts';

export function addUpgradeCommand(cluster: Command, env: Environment): void {
  cluster
    .command('upgrade')
    .argument('[files...]', 'packages of the release, one for each architecture')
    .addOption(new Option('--rollback', 'roll back to the previous release').conflicts('finish'))
    .option(
      '--finish',
      'raise the format of the cluster to that of the new release; no rollback is possible afterwards',
    )
    .option('--ssh-user <name>', 'user on machines that node add did not add')
    .runDirect(async (context, files, { finish, rollback, sshUser }) => {
      const hasPackages = files.length > 0;
      const hasModeFlag = finish ?? rollback ?? false;
      if (hasPackages === hasModeFlag)
        throw new PhotonError('invalid_argument', 'upgrade needs either packages, or --rollback, or --finish');
      const commands = await import('#install/upgrade/upgrade.ts');
      const run = { ...context, env, sshUser };
      const { out } = context.terminal;
      if (finish)
        printResult(context, await commands.finish(run), ({ changed, format }) =>
          out(`The cluster ${changed ? 'now' : 'already'} has format ${format}.\n`),
        );
      else if (rollback)
        printResult(context, await commands.rollback(run), ({ switched }) =>
          out(`${count(switched.length, 'machine')} rolled back to the previous release.\n`),
        );
      else printUpgraded(context, await commands.upgrade(run, files));
    });
}

function printUpgraded(context: DirectContext, { format, result, version }: Upgraded): void {
  printResult(context, result, () => {
    context.terminal.out(`All machines run PhotonCloud ${version}.\n`);
    const limit = format < firstFormatWithDeployments ? ', in which no stack can be deployed' : '';
    if (result.may_finish)
      context.terminal.out(`The cluster keeps format ${format}${limit}. Next:
  ${commandLine('finishUpgrade')}     raise the format, for good
  ${commandLine('rollBackUpgrade')}   roll back to the previous release\n`);
  });
}
