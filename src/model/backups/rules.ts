// Rules for `backup` of a service, a stack or the cluster.
import { backupCommandsOf } from './backups.ts';
import { abilitiesOf } from '#model/core/drivers.ts';
import type { ClusterMeta, Service, Stack } from '#model/core/generated.ts';
import type { Refuse } from '#model/core/problem.ts';

/** Refuses backup commands without a container, `stop` together with `dump` or `pause`, and `pause` outside a stack. */
export function checkBackup(record: ClusterMeta | Service | Stack, refuse: Refuse): void {
  const { dump = [], pause, stop } = record.backup ?? {};
  const run = 'run' in record ? record.run : undefined;
  if (!run || !abilitiesOf(run).isContainer)
    for (const [name, command] of Object.entries(backupCommandsOf(record).backup ?? {}))
      refuse(
        `$.backup.${name}`,
        command,
        'container',
        'runs in the image of a service; set it on a service with an image',
      );
  if (stop && dump.length > 0)
    refuse('$.backup.stop', stop, 'dump', 'saves the files, and dump needs a running app; leave one of them out');
  if (stop && pause) refuse('$.backup.stop', stop, 'pause', 'stops the app, and pause keeps it; leave one of them out');
  if (pause && 'name' in record && record.stack === undefined)
    refuse('$.backup.pause', pause, 'stack', 'pauses a stack, and this service is in none; use stop instead');
}
