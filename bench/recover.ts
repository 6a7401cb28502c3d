// What a power cut costs WordPress with `recover` and a backup each minute, at the worst moment: during a backup.
import { cutPower, deployOnWorker, startTwoMachines } from '#e2e/apps/power-cut.ts';
import type { Figure } from '#bench/harness/report.ts';

const limitS = 120;

function figureOf(name: string, value: number): Figure {
  return { name, value, unit: 's', peer: 'limit', peerValue: limitS, compared: 'value', target: { at_most: limitS } };
}

export async function recover(): Promise<Figure[]> {
  const stage = await startTwoMachines();
  try {
    const { lossS, outageS } = await cutPower(stage, await deployOnWorker(stage));
    return [figureOf('outage of WordPress after a power cut', outageS), figureOf('its lost writes', lossS)];
  } finally {
    await stage.stop();
  }
}
