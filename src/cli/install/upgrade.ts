// Command line definition of `upgrade`, which loads on demand.
import { type Command, Option } from '@commander-js/extra-typings';
import { PhotonError } from '#model/core/errors.ts';
import type { DirectAction } from '#cli/core/command.ts';
import type { Environment } from '#cli/core/options.ts';

export function addUpgradeCommand(program: Command, action: DirectAction, env: Environment): void {
  program
    .command('upgrade')
    .description('install a release on all machines over SSH, one machine at a time')
    .argument('[files...]', 'packages of the release, one for each architecture')
    .addOption(new Option('--rollback', 'return to the previous release').conflicts('finish'))
    .option('--finish', 'raise the format of the cluster to that of the new release; no rollback is possible afterwards')
    .option('--ssh-user <name>', 'user on machines that node add did not add')
    .action(
      action(async (context, files, { finish, rollback, sshUser }) => {
        if (files.length > 0 === (finish ?? rollback ?? false))
          throw new PhotonError('invalid_argument', 'upgrade needs either packages, or --rollback, or --finish');
        const commands = await import('#install/upgrade/upgrade.ts');
        const run = { ...context, env, sshUser };
        return finish ? commands.finish(run) : rollback ? commands.rollback(run) : commands.upgrade(run, files);
      }),
    );
}
