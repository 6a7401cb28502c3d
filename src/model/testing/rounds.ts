// How long the slow fuzzers run. With the fixed seed, further rounds would repeat the same input after each change.

/** `SOAK=1` asks for all rounds. `make soak` sets it, together with a new seed. */
export const isSoak = process.env['SOAK'] === '1';

/** Returns the number of rounds for this run: `soakRounds` in `make soak`, otherwise a fifth of them. */
export const roundsOf = (soakRounds: number): number => (isSoak ? soakRounds : Math.ceil(soakRounds / 5));
