// Describes what would not survive the loss of one machine, for the commands that promise to survive one.
import { noSinglePoint, type SinglePoint } from '#plan/explain/doctor/single-points.ts';
import { visible } from '#platform/terminal.ts';

export function describeSinglePoints(points: readonly SinglePoint[]): string {
  if (points.length === 0) return `No single point of failure: ${noSinglePoint}.\n`;
  const lines = points.map(({ advice, message }) => `  - ${visible(message)}\n    do: ${visible(advice)}\n`);
  return `This would not survive the loss of one machine:\n${lines.join('')}`;
}
