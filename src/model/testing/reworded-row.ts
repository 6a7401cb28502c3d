// A row of the catalog whose sentence consists of random words. Guarantees: the same details give the same sentence in
// every process, as a sentence that changes is written again.
import { sha256Hex } from '#model/core/digest.ts';
import * as original from '#model/core/reason-row.ts';

export * from '#model/core/reason-row.ts';

/** Some look like what programs could be tempted to read from a sentence. */
const words = [
  'moss',
  'kettle',
  'draining',
  'no_node:',
  'task 7:',
  '10.9.8.7:20001',
  'port 8080',
  'sha256:41ab',
  'done',
  '; waits for',
  'not',
];
const count = 6;

/** Matches each sentence of these rows. */
export const rewordedSentence = new RegExp(`(?:(?:${words.join('|')})\\s*){${count}}`);

function reworded<D>(sentence: (details: D) => string): (details: D) => string {
  const seed = String(sentence);
  return (details) => {
    const digest = sha256Hex(seed + JSON.stringify(details));
    return Array.from(
      { length: count },
      (_, at) => words[Number.parseInt(digest.slice(4 * at, 4 * at + 4), 16) % words.length],
    ).join(' ');
  };
}

export const row: typeof original.row = (shape, sentence, ...rest) => original.row(shape, reworded(sentence), ...rest);
export const fact: typeof original.fact = (shape, sentence) => original.fact(shape, reworded(sentence));
