// Reduces a failing seed to the fewest steps that still break the same law (delta debugging).
// Guarantees: the result was run and failed. The number of runs is limited; the best result so far is returned.
import { simulate, SimulationFailure, type SimulationOptions } from './simulation.ts';

const maxRuns = 80;

/**
 * Reduces `all` to the fewest steps for which `fails` is still true, within a number of runs. `all` itself must fail.
 */
export async function fewest(
  all: readonly number[],
  fails: (some: readonly number[]) => Promise<boolean>,
  limit = maxRuns,
): Promise<number[]> {
  let left = [...all];
  let runs = 0;
  const without = async (chunk: ReadonlySet<number>): Promise<boolean> => {
    const some = left.filter((step) => !chunk.has(step));
    if (runs >= limit) return false;
    runs++;
    if (!(await fails(some))) return false;
    left = some;
    return true;
  };
  for (let size = Math.ceil(left.length / 2); size >= 1; size = size === 1 ? 0 : Math.ceil(size / 2)) {
    for (let at = 0; at < left.length;) {
      if (!(await without(new Set(left.slice(at, at + size))))) at += size;
    }
  }
  return left;
}

/** The broken law: the message without names and numbers. */
function lawOf({ failure }: SimulationFailure): string {
  return (failure.what[0] ?? '').replaceAll(/\S*[\d/-]\S*/g, '#');
}

async function failureOf(options: SimulationOptions): Promise<SimulationFailure | undefined> {
  try {
    await simulate(options);
    return undefined;
  } catch (thrown) {
    if (thrown instanceof SimulationFailure) return thrown;
    throw thrown;
  }
}

/** Finds a failure of the same law with fewer steps. */
export async function shrink(found: SimulationFailure, limit = maxRuns): Promise<SimulationFailure> {
  const law = lawOf(found);
  const { options, begun } = found.failure;
  let smallest = found;
  const fails = async (only: readonly number[]): Promise<boolean> => {
    const failure = await failureOf({ ...options, steps: begun, only });
    if (!failure || lawOf(failure) !== law) return false;
    smallest = failure;
    return true;
  };
  const steps = Array.from({ length: begun }, (_, at) => at + 1).filter((step) => options.only?.includes(step) ?? true);
  await fewest(steps, fails, limit);
  return smallest;
}
