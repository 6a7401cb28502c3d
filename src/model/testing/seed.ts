// The seed of all random input of tests. It is fixed, so that a change is not blamed for an older fault; `make soak`
// draws new ones.

/** `SEED=N` replaces it. */
export const seed = Number(process.env['SEED'] ?? 1);

if (!Number.isSafeInteger(seed)) throw new Error(`SEED: found ${process.env['SEED']}; expected a whole number`);
