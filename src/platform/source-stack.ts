// Translates the stack trace of a built program to our source files and lines, with the source map beside the program.
// Guarantees: reads a map only while it translates a new position, and keeps only the results. Node's own
// --enable-source-maps would keep the whole map in memory from the start. Without a map, the trace stays as it is.
import { readFileSync } from 'node:fs';
import { unlessThrown } from '#model/core/unless-thrown.ts';

interface SourceMap {
  sources: string[];
  mappings: string;
}

const builtPosition = /(?<=[ (])(?:file:\/\/)?(\/[^\s()]*\/photoncloud-[a-z-]+(?:\.js)?):(\d+):(\d+)/g;
const base64 = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/';

/** By the position in the built program. An error that recurs reads no file again. */
const translated = new Map<string, string>();

/** Returns the stack trace of an error, with the positions in our sources. */
export function sourceStack({ message, stack = '' }: Error): string {
  const maps = new Map<string, SourceMap | undefined>();
  const translate = (position: string, file: string, line: string, column: string): string => {
    const known = translated.get(position);
    if (known !== undefined) return known;

    if (!maps.has(file)) maps.set(file, readMap(file));
    const map = maps.get(file);
    const source = (map && findSource(map, Number(line) - 1, Number(column) - 1)) ?? position;
    translated.set(position, source);
    return source;
  };

  // The message may quote a caller, who must not choose the files to read.
  const framesAt = Math.max(0, stack.indexOf(message)) + message.length;
  return stack.slice(0, framesAt) + stack.slice(framesAt).replaceAll(builtPosition, translate);
}

function readMap(program: string): SourceMap | undefined {
  return unlessThrown(() => JSON.parse(readFileSync(`${program}.map`, 'utf8')) as SourceMap);
}

/**
 * Returns `FILE:LINE` for a line and a column of the program, which count from 0.
 *
 * The mappings (ECMA-426) are lines, separated by `;`, of segments, separated by `,`. A segment has differences from
 * the previous one: of the column in the program, of the index of the source file, and of the line in that file.
 */
function findSource({ mappings, sources }: SourceMap, line: number, column: number): string | undefined {
  let file = 0;
  let sourceLine = 0;
  let found: string | undefined;

  for (const [at, segments] of mappings.split(';', line + 1).entries()) {
    let builtColumn = 0;
    for (const segment of segments.split(',')) {
      const [columnStep = 0, fileStep, lineStep = 0] = decodeSegment(segment);
      builtColumn += columnStep;
      if (fileStep === undefined) continue;

      file += fileStep;
      sourceLine += lineStep;
      if (at === line && builtColumn <= column) found = `${sources[file]}:${sourceLine + 1}`;
    }
  }
  return found;
}

/** Each digit has five bits of a number, and a sixth that says whether more follow. The lowest bit is the sign. */
function decodeSegment(segment: string): number[] {
  const numbers: number[] = [];
  let value = 0;
  let shift = 0;
  for (const character of segment) {
    const digit = base64.indexOf(character);
    value += (digit & 31) << shift;
    shift += 5;
    if (digit & 32) continue;

    numbers.push(value & 1 ? -(value >> 1) : value >> 1);
    value = 0;
    shift = 0;
  }
  return numbers;
}
