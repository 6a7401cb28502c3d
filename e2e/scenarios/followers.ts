// Follows the output of instances that print numbers, to find lost, doubled and reordered lines.
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { type Cluster, ctlEnvironment } from '#testing/cluster.ts';
import { commandOf } from '#testing/programs.ts';
import { type Program, startProgram } from '#testing/scratch.ts';

/** Runs photoncloud-ctl until it is stopped. */
export function startCtl(cluster: Cluster, ...args: string[]): Program {
  const [command, ...first] = commandOf('ctl');
  return startProgram(cluster.scratch, {
    name: 'ctl',
    command,
    args: [...first, ...args],
    env: ctlEnvironment(cluster.dir),
    logFile: join(cluster.dir, `${args.join('').replaceAll(':', '-')}.txt`),
  });
}

export interface Printed {
  numbers: number[];
  /** The last line came too. */
  hasEnded: boolean;
}

/**
 * What each process printed, in the order of the output. Each line has the process id and a number, and the last one
 * `end`.
 */
export function numbersIn(output: string): Map<string, Printed> {
  const found = new Map<string, Printed>();
  for (const line of output.trimEnd().split('\n')) {
    const [, id = '', pid = '', number, end] =
      /^(\S+) +\| (\d+) (\d+)( end)?$/.exec(line) ?? assert.fail(`unexpected: ${line}`);
    const name = `${id} ${pid}`;
    const output = found.get(name) ?? { numbers: [], hasEnded: false };
    output.numbers.push(Number(number));
    output.hasEnded ||= end !== undefined;
    found.set(name, output);
  }
  return found;
}

/** Fails if a number is missing, doubled or in the wrong place. */
export function checkNumbers({ numbers }: Printed): void {
  const wrong = numbers.findIndex((number, at) => number !== at);
  assert.equal(wrong, -1, `after ${numbers[wrong - 1]} came ${numbers.slice(wrong, wrong + 3).join(', ')}`);
}
