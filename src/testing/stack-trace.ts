// Lets a built program fail at a known line of its sources.
import { readFile } from 'node:fs/promises';

const source = 'src/platform/program/main.ts';

/** Code for `node --require`. Every program then throws at its start, in `runMain`. */
export const breakTimer = `const { setInterval: real } = globalThis;
globalThis.setInterval = (work, ms) => { if (ms === 3600000) throw new Error('broken timer'); return real(work, ms); };`;

/** Returns `FILE:LINE` of the call that then throws. */
export async function positionOfTimer(): Promise<string> {
  const lines = (await readFile(new URL(`../../${source}`, import.meta.url), 'utf8')).split('\n');
  return `${source}:${lines.findIndex((line) => line.includes('setInterval(')) + 1}`;
}
