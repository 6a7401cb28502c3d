// cp SOURCE DESTINATION: copies files to and from the container of an app, as `docker compose cp` does.
import type { Command } from '@commander-js/extra-typings';
import { PhotonError } from '#model/core/errors.ts';
import { positiveNumber } from '#cli/core/command.ts';
import type { Streams } from '#cli/apps/debug.ts';

export function addCopyCommand(program: Command, streams: Streams): void {
  program
    .command('cp <path> <destination>')
    .option('-L, --follow-link', 'if the source is a symlink, copy its target', false)
    .option('--index <number>', 'use this replica, from 1; default: from the first, and to all', positiveNumber)
    .run(async (context, source, destination, { followLink, index }) => {
      const [from, to] = [source, destination].map(remoteOf);
      const remote = from ?? to;
      if (!remote || (from && to) || [source, destination, remote.path].includes(''))
        throw new PhotonError('invalid_argument', 'one path must be in a container, and the other on this machine', {
          expected: 'SERVICE:PATH and a local path; write ./ before a local one with a colon',
        });
      const subject = await context.ops.completeName({ name: remote.name });
      const instances = await context.ops.findRunningInstances({ subject, index });
      const { copyIn, copyOut } = await import('./transfer.ts');
      const common = { context, streams, followLink, remote: remote.path };
      if (from) await copyOut({ ...common, local: destination }, instances[0]);
      else await copyIn({ ...common, local: source }, instances);
    });
}

/** Parses `SERVICE:PATH`; undefined for a local path. */
function remoteOf(text: string): { name: string; path: string } | undefined {
  const [, name, path = ''] = /^([^./:][^/:]*):(.*)$/s.exec(text) ?? [];
  return name === undefined ? undefined : { name, path };
}
