// The terminal of a user who runs a command, and the texts that are safe to show there.
import { styleText } from 'node:util';

export interface Terminal {
  out: (text: string) => void;
  err: (text: string) => void;
  /** Prints a question and returns the typed line; absent if no user can answer. A secret is not shown. */
  ask?: (question: string, isSecret?: boolean) => Promise<string>;
  /** Stdout is a terminal on which progress can be drawn in place. */
  interactive: boolean;
  colour: boolean;
  columns: number;
  rows: number;
}

export type Tone = 'good' | 'warn' | 'bad' | 'dim';

const colours = { good: 'green', warn: 'yellow', bad: 'red', dim: 'gray' } as const;

/** Escapes control characters. */
export function visible(text: string): string {
  return text.replaceAll(
    // oxlint-disable-next-line no-control-regex -- control characters are what this is about
    /[\u0000-\u001f\u007f-\u009f\u2028\u2029]/g,
    (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

/** Colours a text, if the terminal has colours. */
export function paint(text: string, tone: Tone | undefined, colour: boolean): string {
  return colour && tone ? styleText(colours[tone], text, { validateStream: false }) : text;
}
