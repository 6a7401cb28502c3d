// Command line definition of `dev`.
import type { Command } from '@commander-js/extra-typings';
import type { GlobalFlags } from '#cli/core/options.ts';
import type { DevOptions } from './index.ts';

/** Adds `dev`, and loads it on demand. `ran` gets its exit code. */
export function addDevCommand(
  program: Command<[], GlobalFlags>,
  { terminal, signal }: Pick<DevOptions, 'terminal' | 'signal'>,
  ran: (code: number) => void,
): void {
  program
    .command('dev')
    .description('run a cluster on this machine until interrupted: store, controller and agent')
    .option('--dir <dir>', 'directory for its data, configuration and logs', './photoncloud-dev')
    .action(async ({ dir }) => {
      const { dev } = await import('./index.ts');
      ran(await dev({ dir, flags: program.opts(), terminal, signal }));
    });
}
