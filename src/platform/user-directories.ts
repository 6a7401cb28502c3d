// The directories of the user who runs a command, as environment variables name them.
import { homedir } from 'node:os';
import { join } from 'node:path';

/** Returns the directory of files that this program keeps for its next runs. */
export function stateDirectory(env: NodeJS.ProcessEnv): string {
  return join(env['XDG_STATE_HOME'] || join(env['HOME'] || homedir(), '.local/state'), 'photoncloud');
}

/** Returns the directory of files that may be deleted at any time. */
export function cacheDirectory(env: NodeJS.ProcessEnv): string {
  return join(env['XDG_CACHE_HOME'] || join(env['HOME'] || homedir(), '.cache'), 'photoncloud');
}
