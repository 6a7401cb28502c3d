// The speed of the simulation, including the calm phase at the end: the more seeds run per night, the rarer the faults
// that they find. The limit allows 2,000 seeds of 40 steps in an hour and a half on two processors.
import { simulate } from '#e2e/sim/simulation.ts';
import { type Figure, median } from '#bench/harness/report.ts';

const rounds = 5;
const steps = 40;

export async function simulation(): Promise<Figure[]> {
  const rates: number[] = [];
  for (let seed = 1; seed <= rounds; seed++) {
    const begin = performance.now();
    await simulate({ seed, steps });
    rates.push(steps / ((performance.now() - begin) / 1000));
  }
  return [
    {
      name: 'simulation, on one processor',
      value: median(rates),
      unit: 'steps/s',
      peer: 'limit',
      peerValue: 7.5,
      compared: 'value',
      target: { at_least: 7.5 },
    },
  ];
}
