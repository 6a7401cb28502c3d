import { after, before, test } from 'node:test';
import { checkShell, type Sample, startSample } from '#cli/testing/completion.ts';

let sample: Sample;
before(async () => {
  sample = await startSample();
});
after(() => sample.stop());

for (const shell of ['zsh', 'fish'])
  test(`${shell} completes commands, names with colons and slashes, and files`, () => checkShell(shell, sample));
