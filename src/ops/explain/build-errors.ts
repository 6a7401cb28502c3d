// Reads why builds have failed from their logs, as an addition to their problems.
// Guarantees: takes a limited time, and reads only the logs that `buildLog` would give the caller.
import { succeeds } from '#platform/promises.ts';
import { type AgentsContext, withTimeLimit } from '#ops/core/agents.ts';
import { follow } from '#ops/core/stream.ts';
import { buildLog } from '#ops/stacks/build.ts';
import { hasRole } from '#plan/access/principal.ts';
import type { FailedBuild } from '#plan/explain/problems/unread-output.ts';
import { buildErrorIn } from '#plan/explain/problems/build-error.ts';

const maxBuilds = 3;
const maxLines = 300;
const patienceMs = 5000;

/** Returns the errors of the first three of these builds by stack, without those that can't be read within seconds. */
export async function readBuildErrors(
  context: AgentsContext,
  builds: readonly FailedBuild[],
): Promise<Map<string, string>> {
  // A user with direct access has no principal, and reaches the builder with a certificate of their own.
  const { principal } = context;
  const readable = builds.filter(({ stack }) => !principal || hasRole(principal, 'deployer', stack));

  const read = async (build: FailedBuild) => [build.stack, buildErrorIn(await readLastLines(context, build))] as const;
  return new Map(await Promise.all(readable.slice(0, maxBuilds).map(read)));
}

/** Returns the end of a build's log; nothing if that can't be read. */
async function readLastLines(context: AgentsContext, build: FailedBuild): Promise<string[]> {
  const lines: string[] = [];
  const reading = withTimeLimit(context, patienceMs, (signal) =>
    follow(buildLog({ ...context, signal }, build), ({ text }) => {
      if (lines.push(text) > maxLines) lines.shift();
    }),
  );
  return (await succeeds(reading)) ? lines : [];
}
