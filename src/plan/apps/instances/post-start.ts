// `run.post_start`: commands that run beside a new container. Pure.
// Guarantees: the instance is not ready until all have succeeded. After that they never run again for this container;
// after a failure, only at its next start or that of the agent. A command that has changed a file which the app can't
// see has failed.
import { type Reason, reasonOf } from '#model/explain/reasons.ts';
import { lastOutputLine } from '#plan/apps/health/last-output.ts';
import { runKey } from '#plan/apps/health/readiness-and-crashes.ts';
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import type { NodeSnapshot, PostStartResult } from '#plan/core/node/snapshot.ts';
import type { BesideResult, Unit, UnitSpec } from '#plan/core/unit.ts';
import { besideSpecOf, joinableUnitOf } from './beside.ts';

type Results = Pick<NodeSnapshot, 'postStarts'>;

/** Returns the result of `post_start` for a unit. A success holds for the container, and a failure only for one run. */
function resultFor({ postStarts }: Results, name: string, unit: Unit): PostStartResult | undefined {
  const result = postStarts?.get(name);
  return (result?.failure ? result.failure.run === runKey(unit) : result?.unit === unit.id) ? result : undefined;
}

/** Returns the containers that must run beside an instance, in order; undefined if none is due. */
export function duePostStart(
  snapshot: NodeSnapshot,
  work: LocalInstance,
): { unit: Unit; specs: UnitSpec[] } | undefined {
  const { post_start: hooks = [] } = work.assignment.run ?? {};
  const unit = hooks.length > 0 ? joinableUnitOf(work) : undefined;
  if (!unit || resultFor(snapshot, work.name, unit)) return undefined;
  const specs = hooks.map(({ command, env, privileged, user, working_dir }, at): UnitSpec => {
    const spec = besideSpecOf(snapshot, work, unit, `post_start/${at}`, command);
    const container = {
      ...spec.container,
      ...(privileged && { privileged }),
      ...(working_dir !== undefined && { working_dir }),
    };
    return { ...spec, container, ...(env && { hookEnv: env }), ...(user !== undefined && { user }) };
  });
  return { unit, specs };
}

/**
 * Returns why a running instance is not ready because of `post_start`; undefined if it has none, or if it has
 * succeeded.
 */
export function postStartWait(
  snapshot: Results,
  { assignment, name, unit: observed }: LocalInstance,
): Reason | undefined {
  if (!assignment.run?.post_start?.length) return undefined;
  const unit = observed.known ? observed.value : undefined;
  // While the engine does not respond, the last result stays.
  const result = unit ? resultFor(snapshot, name, unit) : snapshot.postStarts?.get(name);
  if (!result) return reasonOf('post_start');
  return (
    result.failure && reasonOf('post_start_failed', { problem: result.failure.problem, output: result.failure.output })
  );
}

/** Temporary files, logs, and the settings and caches that tools keep in a home directory. */
const scratch = /^\/(tmp|run|var\/(tmp|cache|log))(\/|$)|^(\/root|\/home\/[^/]+)?\/\.|\/__pycache__(\/|$)/;

/**
 * Returns why the command at an index of `post_start` has failed; undefined if it has succeeded. A command that exits
 * with 0 has still failed if it has changed a file that the app can't see, except a temporary one.
 */
export function postStartProblem(
  at: number,
  { changed, exitCode, output }: BesideResult,
): { problem: string; output?: string } | undefined {
  const lastOutput = lastOutputLine(output);
  if (exitCode !== 0)
    return {
      problem: `post_start[${at}] exited with code ${exitCode}`,
      ...(lastOutput !== '' && { output: lastOutput }),
    };
  const parentDirectories = new Set(changed.flatMap(directoriesAbove));
  const unseenFile = changed.find((path) => !parentDirectories.has(path) && !scratch.test(path));
  if (unseenFile === undefined) return undefined;
  const remedy = 'mount a volume there, or make the change in the image';
  return {
    problem: `post_start[${at}] has changed ${lastOutputLine(unseenFile)} in a container of its own, which the app does not see; ${remedy}`,
  };
}

function directoriesAbove(path: string): string[] {
  return [...path.matchAll(/(?<=.)\//g)].map(({ index }) => path.slice(0, index));
}
