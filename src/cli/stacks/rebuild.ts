// Builds the images of a stack again when their build arguments change.
import { PhotonError } from '#model/core/errors.ts';
import type { Stack } from '#model/core/generated.ts';
import type { Context } from '#cli/core/context.ts';
import type { Environment } from '#cli/core/options.ts';
import { type LocalDocker, withLocalDocker } from '#cli/images/local-docker.ts';
import { showCommit } from './following.ts';

/** Runs a deployment of local files. If it is refused because it needs a build, runs it again with one. */
export function withNeededBuild(
  { signal, terminal }: Context,
  env: Environment,
  build: boolean,
  deploy: (docker: LocalDocker, build: boolean) => Promise<number>,
): Promise<number> {
  return withLocalDocker(env, signal, (docker) =>
    deploy(docker, build).catch((thrown: unknown) => {
      if (build || !(thrown instanceof PhotonError && thrown.code === 'build_needed')) throw thrown;
      terminal.err('build.args have changed since the last build, so this deployment builds the images\n');
      return deploy(docker, true);
    }),
  );
}

/** Returns the id of the latest request to deploy a stack from its git repository, if there is one. */
async function readRequest({ ops }: Context, stack: string): Promise<string | undefined> {
  const found = (await ops.listRecords({ kind: 'stack' })).find(({ id }) => id === stack);
  return (found?.record as Partial<Stack> | undefined)?.source?.git?.request;
}

/** Runs a change of variables. If that asks the controller for a build, shows it for at most `timeoutMs`. */
export async function showingRequestedBuild(
  context: Context,
  stack: string,
  timeoutMs: number | undefined,
  change: () => Promise<number>,
): Promise<number> {
  if (timeoutMs === undefined) return change();
  const before = await readRequest(context, stack);
  const code = await change();
  const request = code === 0 ? await readRequest(context, stack) : undefined;
  return request === undefined || request === before ? code : showCommit(context, stack, { request }, timeoutMs);
}
