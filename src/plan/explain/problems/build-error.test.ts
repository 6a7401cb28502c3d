import assert from 'node:assert/strict';
import { test } from 'node:test';
import { buildErrorIn } from './build-error.ts';

const exit = 'process "/bin/sh -c pip install flaskk" did not complete successfully: exit code: 1';

test('the error of a build is the output of its failed step, and not that of another step or image', () => {
  const log = [
    '#8 0.100 from the first image',
    '#0 building with "default" instance using docker driver',
    '#8 [build 4/4] RUN pip install flaskk',
    '#8 1.234 ERROR: No matching distribution found for flaskk',
    '#9 1.300 from a parallel step',
    `#8 ERROR: ${exit}`,
    '#9 CANCELED',
    `ERROR: failed to solve: ${exit}`,
  ];
  assert.equal(buildErrorIn(log), 'ERROR: No matching distribution found for flaskk');
});

test('without such output it is the error of BuildKit, and a build that has succeeded has none', () => {
  const error = 'ERROR: failed to solve: dockerfile parse error on line 2: unknown instruction: RNU';
  assert.equal(buildErrorIn(['#1 DONE 0.1s', error]), error);
  assert.equal(buildErrorIn(['#4 0.100 ERROR: harmless', '#4 DONE 0.2s']), '');
});
