// The shell script behind `cp`. It runs in a container or as an app's user, never in the agent: a link of an app leads
// to nothing of the machine (ADR 14). Pure.
import { embed } from '#model/core/embed.ts';
import type { CopyRequest } from '#api/debug-protocol.ts';

const script = embed(import.meta, './copy.sh');

/**
 * Returns the command that copies files out of or into an app for `cp`. `root`: the path at which the command sees the
 * app's root directory; empty if that is the command's own root.
 */
export function copyCommand({ action, path }: CopyRequest, root: string): string[] {
  return ['/bin/sh', '-c', script, 'cp', root, action, path];
}

/** Ends with 0 if `copyCommand` can run: its script has the same PATH. */
export const copyProbe = ['/bin/sh', '-c', 'PATH=/usr/sbin:/usr/bin:/sbin:/bin; command -v tar && command -v readlink'];
