// build.ts replaces this module: a release has the code of main.ts as text.
import { Worker, type WorkerOptions } from 'node:worker_threads';

export function startThread(options: WorkerOptions): Worker {
  return new Worker(new URL('main.ts', import.meta.url), options);
}
