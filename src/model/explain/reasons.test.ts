import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PhotonError } from '#model/core/errors.ts';
import { explain, readReason, reasonFields, reasonFieldsOf, reasonOf, reasonOfFailure, sentenceOf } from './reasons.ts';

test('a record carries the code and the details of a reason, and its sentence for users', () => {
  assert.deepEqual(reasonFields(reasonOf('port_taken', { port: 20_003 })), {
    reason: 'port_taken: port 20003 is in use by another process',
    reason_code: 'port_taken',
    reason_details: { port: 20_003 },
  });
  const { reason, details, message } = explain('port_taken', { address: '10.0.0.1:80', port: 80, problem: undefined });
  assert.deepEqual({ reason, details }, { reason: 'port_taken', details: { address: '10.0.0.1:80', port: 80 } });
  const read = readReason(reason, details);
  assert.equal(read && sentenceOf(read), message);
});

test('the facts of a failure are details of its reason', () => {
  const error = new PhotonError('image_missing', 'could not pull r/web@sha256:41ab', {
    facts: { image: 'r/web' },
    next: 'Push it',
  });
  const expected = { problem: 'could not pull r/web@sha256:41ab. Push it', image: 'r/web' };
  assert.deepEqual(reasonOfFailure({ code: error.code, message: error.explain(), facts: error.facts }), {
    code: 'image_missing',
    details: expected,
  });
  assert.equal(reasonOfFailure({ code: 'invented_later', message: 'odd' }).code, 'internal');
});

test('a reason of an operator or a newer program is unknown, and its record is kept as it was written', () => {
  assert.equal(readReason(undefined), undefined);
  assert.equal(readReason('invented_later', { port: 1 }), undefined);
  assert.equal(readReason('port_taken', { port: 'eighty' }), undefined);
  assert.equal(readReason('toString'), undefined);
  const manual = { reason: 'port_taken: 10.0.0.1:80 is held', state: 'unhealthy' };
  assert.deepEqual(reasonFieldsOf(manual), { reason: manual.reason });
});

test('details that are too long for a record are cut', () => {
  const { details } = reasonOf('internal', { problem: 'x'.repeat(5000) });
  assert.equal(details.problem.length, 1000);
  const failure = reasonOfFailure({ code: 'image_missing', message: 'x'.repeat(5000) });
  assert.ok(JSON.stringify(failure.details).length < 1100);
});

test('a sentence that is too long for a record is cut', () => {
  const holders = Array.from({ length: 4 }, (_, at) => `${at}${'x'.repeat(900)}`);
  assert.equal(explain('certificates_expired', { holders }).message.length, 1000);
});
