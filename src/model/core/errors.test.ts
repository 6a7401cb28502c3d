import assert from 'node:assert/strict';
import { test } from 'node:test';
import { asPhotonError, exitCodes, PhotonError } from './errors.ts';

test('an error explains in one line what failed, where, what was expected and what to do next', () => {
  const error = new PhotonError('invalid_record', 'is not a port', {
    where: 'a.yaml:3',
    expected: '1 to 65535',
    next: 'Correct it',
  });
  assert.equal(error.explain(), 'a.yaml:3: is not a port; expected 1 to 65535. Correct it');
  assert.equal(new PhotonError('conflict', 'changed').explain(), 'changed');
  assert.equal(
    new PhotonError('invalid_argument', 'Not this.', { next: 'See --help' }).explain(),
    'Not this. See --help',
  );
  assert.equal(
    new PhotonError('not_found', 'did you mean web?', { next: 'List them' }).explain(),
    'did you mean web? List them',
  );
});

test('the exit code follows the error class, except for a timeout', () => {
  const codes = (['invalid_record', 'conflict', 'already_exists', 'timeout', 'store_timeout', 'internal'] as const).map(
    (code) => new PhotonError(code, 'x').exitCode,
  );
  assert.deepEqual(codes, [
    exitCodes.invalid,
    exitCodes.conflict,
    exitCodes.conflict,
    exitCodes.timedOut,
    exitCodes.failed,
    exitCodes.failed,
  ]);
});

test('any thrown value becomes a PhotonError that keeps its cause', () => {
  const own = new PhotonError('conflict', 'x');
  assert.equal(asPhotonError(own), own);
  const cause = new Error('boom');
  const wrapped = asPhotonError(cause);
  assert.deepEqual([wrapped.code, wrapped.message, wrapped.cause], ['internal', 'boom', cause]);
  assert.equal(asPhotonError('text').message, 'text');
});
