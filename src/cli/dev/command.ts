// Command line definition of `dev`.
import type { Command } from '@commander-js/extra-typings';
import type { GlobalFlags } from '#cli/core/options.ts';
import type { DevOptions } from './index.ts';

/** Adds `dev`, and loads it on demand.  */
export function addDevCommand(
  program: Command<[], GlobalFlags>,
  { terminal, signal }: Pick<DevOptions, 'terminal' | 'signal'>,
): void {
  program
    .command('dev')
    .option('--dir <dir>', 'directory for its data, configuration and logs', './photoncloud-dev')
    .runAlone(async ({ dir }) => (await import('./index.ts')).dev({ dir, flags: program.opts(), terminal, signal }));
}
