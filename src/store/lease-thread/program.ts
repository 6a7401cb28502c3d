// build.ts replaces this module: a release has the thread's code as text.
import { Worker, type WorkerOptions } from 'node:worker_threads';

export const startThread = (options: WorkerOptions): Worker => new Worker(new URL('main.ts', import.meta.url), options);
