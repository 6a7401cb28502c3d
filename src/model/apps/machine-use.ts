// What makes an app depend on one particular machine, although it has no data there.
import type { Run } from '#model/core/generated.ts';

/**
 * Returns what a container does that would change on another machine, as a phrase after `it`; undefined if nothing
 * would.
 */
export function machineUseOf(run: Pick<Run, 'publish' | 'volumes'> | undefined): string | undefined {
  if (run?.publish?.length) return 'publishes ports';
  return run?.volumes?.some(({ source }) => /^\/.*\b(docker|podman)\.sock$/.test(source))
    ? 'uses the Docker socket'
    : undefined;
}
