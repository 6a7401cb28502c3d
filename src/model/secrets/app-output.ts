// Marks the output of an app in a message. It may have secrets, so it can be left out again.
import { withoutCredentials } from './passwords.ts';

const beforeOutput = '; last output: ';

/** Adds the last output of an app to a sentence. */
export function withOutput(sentence: string, output: string | undefined): string {
  return output === undefined ? sentence : sentence + beforeOutput + withoutCredentials(output);
}

/** Cuts a message off before the first output that `withOutput` has added. */
export function withoutOutput(message: string): string {
  return message.split(beforeOutput, 1)[0] ?? '';
}
