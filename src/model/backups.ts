// Names in backups: the secrets of targets and repositories, and the commands that a grant covers.
import type { BackupCommands, BackupSettings } from './generated.ts';

/** As a field of an assignment. Empty without commands, so that other settings change no digest. */
export function backupCommandsOf({ backup = {} }: { backup?: BackupSettings }): { backup?: BackupCommands } {
  const { after, before, dump, load } = backup;
  if (!(after ?? before ?? dump ?? load)) return {};
  return { backup: { ...(dump && { dump }), ...(load && { load }), ...(before && { before }), ...(after && { after }) } };
}
