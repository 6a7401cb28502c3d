// Runs a dump so that it is from the instant of a stack's pause (ADR 68).
// Guarantees: a dump begins only once the stack is frozen, or no pause follows. It runs once, whatever the pause does.
import { Readable } from 'node:stream';
import type { OneShotStreams } from '#agent/core/driver.ts';
import { succeeds } from '#platform/promises.ts';
import type { PausedPart } from './pause.ts';

type Output = NonNullable<OneShotStreams['output']>;

/** The agent's side of `src/plan/backups/scripts/pause.sh`, which signals each of its steps with a null byte. */
export class DumpSteps {
  readonly #ready = Promise.withResolvers<void>();
  readonly #allowed = Promise.withResolvers<void>();
  readonly #fixed = Promise.withResolvers<void>();
  #signals = 0;

  /** Resolves when the script waits for `begin`. */
  readonly ready = this.#ready.promise;
  /** Resolves when each database of the stack has its point in time. */
  readonly fixed = this.#fixed.promise;

  /** Whether the script has dumped these databases as of that point. */
  get isConfirmed(): boolean {
    return this.#signals === 3;
  }

  begin(): void {
    this.#allowed.resolve();
  }

  /** Returns the streams of the script. `output` gets what it prints besides its signals. */
  streamsFor(output: Output): Required<OneShotStreams> {
    const withoutSignals: Output = async (bytes) => {
      const text = Buffer.from(bytes.filter((byte) => byte !== 0));
      this.#signals += bytes.length - text.length;
      if (this.#signals >= 1) this.#ready.resolve();
      if (this.#signals >= 2) this.#fixed.resolve();
      if (text.length > 0) await output(text);
    };
    return { input: Readable.from([this.#allowed.promise.then(() => '\n')]), output: withoutSignals };
  }
}

/**
 * Runs a dump in the pause of its stack. With `steps`, its container starts before the pause, and the pause lasts only
 * until the dump has its point in time. `isWithin` says whether an unbroken pause has lasted as long as it had to.
 */
export async function dumpInPause<T>(
  part: Pick<PausedPart, 'capture'>,
  steps: DumpSteps | undefined,
  dump: () => Promise<T>,
): Promise<{ result: T; isWithin: boolean }> {
  if (!steps) return (await part.capture(dump)) ?? { result: await dump(), isWithin: false };

  const dumping = dump();
  try {
    await Promise.race([steps.ready, dumping]);
    const captured = await part.capture(() => {
      steps.begin();
      return Promise.race([steps.fixed, dumping]);
    });
    steps.begin();
    return { result: await dumping, isWithin: captured?.isWithin === true };
  } finally {
    // Its container must not outlast the order.
    steps.begin();
    await succeeds(dumping);
  }
}
