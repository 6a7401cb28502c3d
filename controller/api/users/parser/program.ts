// build.ts replaces this module: in a release, the controller's own file is the worker too.
import { join } from 'node:path';

/** The file that Node.js runs as the worker. */
export const workerProgram = join(import.meta.dirname, 'main.ts');
