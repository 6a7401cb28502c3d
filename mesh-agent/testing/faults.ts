// Makes functions of the mesh agent throw at random; loaded into the program with `--import`.
// Guarantees: nothing throws before the first SIGUSR2, nor after the second. Rarely called functions throw about as
// often as others. After an exception nothing throws until the event loop's next turn, so that its handling is
// undisturbed. Each exception is written to the file, with its time, place and callers; each signal writes the memory
// in use after a collection.
import { appendFileSync } from 'node:fs';
import { registerHooks, stripTypeScriptTypes } from 'node:module';
import { collectAll } from '#platform/program/idle-gc.ts';
import { seededRandom } from '#platform/testing/seeded-random.ts';

/** Environment variables of the program. */
export const faultSettings = { file: 'FAULTS_FILE', seed: 'FAULTS_SEED' } as const;

/** The first calls of a place throw with a probability of one in this many, later ones more rarely. */
const first = 500;

const instrumented = /(?:mesh-agent|src\/http2)\/(?!testing\/)[^?]*(?<!-validator|\.test)\.ts$/;
/** The first line of a block, in which a statement can be inserted: not so in a `switch`. */
const block = /^(?!.*\bswitch \().*(?:\)|=>|\belse|\btry)\s*\{$/;
/**
 * Beginnings of a block that cannot throw: a plain assignment, and the way to a retry, whose work has faults of its
 * own.
 */
const cannotThrow = /^\s*(?:this\.#?\w+ = \w+;|\w+\.\w+ = undefined;|(?:try \{\s*)?(?:\/\/.*\s*)?retryOnce\()/;

function prepared(source: string, place: string): string {
  const lines = stripTypeScriptTypes(source).split('\n');
  const call = (line: string, at: number): string =>
    block.test(line) && !cannotThrow.test(lines.slice(at + 1, at + 4).join('\n'))
      ? `${line} globalThis.fault('${place}:${at + 1}');`
      : line;
  return lines.map(call).join('\n');
}

/** Lists the callers on one line, the innermost first. */
function callers({ stack = '' }: Error): string {
  return [...stack.matchAll(/at (?:async )?(.*?)(?: \(.*)?$/gm)]
    .slice(2)
    .map(([, name = '']) => name.slice(name.lastIndexOf('/') + 1))
    .join(' < ');
}

function begin(file: string, seed: number): void {
  const random = seededRandom(seed);
  const calls = new Map<string, number>();
  let on = false;
  let isHandled = true;
  process.on('SIGUSR2', () => {
    on = !on;
    collectAll();
    appendFileSync(file, `${on ? 'on' : 'off'} ${process.memoryUsage().heapUsed}\n`);
  });
  const fault = (place: string): void => {
    if (!on || !isHandled) return;
    const before = calls.get(place) ?? 0;
    calls.set(place, before + 1);
    if (random.next() * (first + before) >= 1) return;
    isHandled = false;
    setImmediate(() => (isHandled = true));
    const error = new Error(`thrown at random from ${place}`);
    appendFileSync(file, `${new Date().toISOString()} ${place} ${callers(error)}\n`);
    throw error;
  };
  Object.assign(globalThis, { fault });
  registerHooks({
    load: (url, context, next) => {
      const loaded = next(url, context);
      const [place] = instrumented.exec(url) ?? [];
      if (place === undefined || loaded.source === undefined || loaded.source === null) return loaded;
      return {
        ...loaded,
        format: 'module',
        source: prepared(Buffer.from(loaded.source as Uint8Array).toString(), place),
      };
    },
  });
}

const file = process.env[faultSettings.file];
if (file !== undefined) begin(file, Number(process.env[faultSettings.seed]));
