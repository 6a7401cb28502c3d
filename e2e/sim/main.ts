// Runs seeds of the simulation on all processors. `--seeds COUNT [--from N]` runs many;
// `--seed N [--steps M] [--only 3,17]` repeats one. `--tail LINES` shows more of a failure's trace, `--no-shrink` does
// not reduce a failure, `--keep-going` continues after a failure.
import { type ChildProcess, fork } from 'node:child_process';
import { availableParallelism, setPriority } from 'node:os';
import { parseArgs } from 'node:util';
import { shrink } from './shrink.ts';
import { defaultSteps, replayOf, simulate, SimulationFailure, tailLines } from './simulation.ts';

const { values } = parseArgs({
  options: {
    seed: { type: 'string' },
    steps: { type: 'string' },
    only: { type: 'string' },
    seeds: { type: 'string' },
    tail: { type: 'string' },
    from: { type: 'string' },
    'no-shrink': { type: 'boolean' },
    'keep-going': { type: 'boolean' },
  },
});

function whole(name: string, text: string | undefined, fallback: number): number {
  if (text === undefined) return fallback;
  const value = Number(text);
  if (Number.isSafeInteger(value) && value >= 0) return value;
  console.error(`--${name}: expected a whole number, found ${text}`);
  process.exit(2);
}

const steps = whole('steps', values.steps, defaultSteps);
const only = values.only?.split(',').map((text) => whole('only', text, 0));
const tail = whole('tail', values.tail, tailLines);

interface Outcome {
  seed: number;
  failed: boolean;
  text: string;
}

/** Runs one seed. Reduces a failure to the steps that it needs. */
async function runSeed(seed: number): Promise<Outcome> {
  const startedMs = performance.now();
  try {
    const result = await simulate({ seed, steps, tail, ...(only && { only }) });
    const simulated = Math.round(result.simulatedMs / 1000);
    const calm = Math.round(result.convergedMs / 1000);
    const real = Math.round(performance.now() - startedMs);
    const text = `seed ${seed}: ${result.revisions} revisions in ${simulated} s, converged ${calm} s after the last fault; ${real} ms; ${result.digest.slice(0, 16)}`;
    return { seed, failed: false, text };
  } catch (thrown) {
    if (!(thrown instanceof SimulationFailure))
      return { seed, failed: true, text: `${String(thrown)}\nreplay: ${replayOf(seed, steps, only)}` };
    if (values['no-shrink'] || only) return { seed, failed: true, text: thrown.message };
    const small = await shrink(thrown);
    return {
      seed,
      failed: true,
      text: `${small.message}\nsteps needed:\n${small.failure.done.map((line) => `  ${line}`).join('\n')}`,
    };
  }
}

function unhandled(seed: number, thrown: unknown): Outcome {
  return { seed, failed: true, text: `unhandled rejection: ${String(thrown)}\nreplay: ${replayOf(seed, steps, only)}` };
}

/** Runs as a worker process: receives seeds and answers with their outcomes. */
function work(): void {
  let current = 0;
  process.on('unhandledRejection', (thrown) => {
    process.exitCode = 1;
    process.send?.(unhandled(current, thrown), () => process.disconnect?.());
  });
  process.on('message', (seed: number) => {
    current = seed;
    void runSeed(seed).then((outcome) => process.send?.(outcome));
  });
}

async function runMany(first: number, count: number): Promise<void> {
  const startedMs = performance.now();
  let next = 0;
  let done = 0;
  let failed = 0;
  const runWorker = (): Promise<void> =>
    new Promise((resolve) => {
      const worker: ChildProcess = fork(import.meta.filename, process.argv.slice(2), {
        env: { ...process.env, SIM_WORKER: '1' },
      });
      const give = (): void => {
        if (next < count && (failed === 0 || values['keep-going'])) worker.send(first + next++);
        else worker.disconnect();
      };
      worker.on('message', (outcome: Outcome) => {
        done++;
        if (outcome.failed) failed++;
        console.log(outcome.text);
        if (worker.connected) give();
      });
      worker.once('exit', () => resolve());
      give();
    });
  await Promise.all(Array.from({ length: Math.min(availableParallelism(), count) }, runWorker));
  const perSecond = Math.round((done * steps * 1000) / (performance.now() - startedMs));
  console.log(`${done} seeds from ${first}: ${failed} failed; ${perSecond} steps per second`);
  process.exitCode = failed > 0 || done < count ? 1 : 0;
}

if (process.env['SIM_WORKER'] !== undefined) {
  setPriority(10);
  work();
} else {
  const fresh = Math.floor(Math.random() * 2 ** 31);
  const count = values.seed === undefined ? whole('seeds', values.seeds, 1) : 1;
  const first = whole('seed', values.seed, whole('from', values.from, fresh));
  if (count > 1) await runMany(first, count);
  else {
    process.on('unhandledRejection', (thrown) => {
      console.log(unhandled(first, thrown).text);
      process.exit(1);
    });
    const { failed, text } = await runSeed(first);
    console.log(text);
    process.exitCode = failed ? 1 : 0;
  }
}
