// Randomness as a port. `systemRandom` is for jitter and ids.
// Guarantees: systemRandom.hex uses the cryptographic source, so its ids cannot be guessed.
import { randomBytes } from 'node:crypto';
import type { Random } from './ports.ts';

export const systemRandom: Random = {
  next: () => Math.random(),
  hex: (bytes) => randomBytes(bytes).toString('hex'),
};

/** Returns a value within ± `share` of the middle: `jittered(random, 30_000, 0.1)` is 27 to 33 seconds. */
export function jittered(random: Random, middle: number, share: number): number {
  return middle * (1 + share * (2 * random.next() - 1));
}
