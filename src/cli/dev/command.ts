// Command line definition of `dev`.
import type { Command } from '@commander-js/extra-typings';
import type { DevOptions } from './index.ts';

/** Adds `dev`, and loads it on demand.  */
export function addDevCommand(cluster: Command, { terminal, signal }: Pick<DevOptions, 'terminal' | 'signal'>): void {
  cluster
    .command('dev')
    .option('--dir <dir>', 'directory for its data, configuration and logs', './photoncloud-dev')
    .runAlone(async ({ dir }) =>
      (await import('./index.ts')).dev({ dir, flags: cluster.optsWithGlobals(), terminal, signal }),
    );
}
