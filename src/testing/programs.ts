// The built programs, which start several times faster than their sources. `make build` and e2e/run.ts build them.
import { join } from 'node:path';

type ProgramName = 'ctl' | 'controller' | 'agent' | 'mesh-agent' | 'chainfire';

/** Whether the programs have random texts for all reasons; see e2e/runner/global-setup.ts. */
export const isReworded = process.env['REWORD'] === '1';
export const programDir = join(import.meta.dirname, '../..', isReworded ? '.work/reworded' : 'dist');

export const programFile = (program: ProgramName): string => join(programDir, `photoncloud-${program}`);

/** Command and first arguments of a program. */
export const commandOf = (program: ProgramName): [string, ...string[]] => [process.execPath, programFile(program)];
