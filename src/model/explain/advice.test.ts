import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PhotonError } from '#model/core/errors.ts';
import { adviceOn, nextStep } from './advice.ts';
import { failureOf } from './of-error.ts';

test('a code of a newer program has general advice', () => {
  assert.match(adviceOn('invented_later').text, /^fix what the message names/);
  assert.equal(adviceOn('toString').text, adviceOn('invented_later').text);
});

test('advice names its surroundings, or placeholders', () => {
  assert.equal(adviceOn('rollout_paused', { service: 'web' }).text, 'photoncloud-ctl rollout resume web');
  assert.equal(adviceOn('rollout_paused').text, 'photoncloud-ctl rollout resume SERVICE');
  assert.match(
    adviceOn('port_taken', {}, { port: 8080 }).text,
    /^free the port on the node \(ss -ltunp 'sport = :8080' shows the process\)/,
  );
});

test('a record keeps the next step of an error only if it differs from the advice of its code', () => {
  const facts = { port: 8080 };
  const usual = new PhotonError('port_taken', 'port 8080 is in use', {
    facts,
    next: nextStep('port_taken', {}, facts),
  });
  assert.deepEqual(failureOf(usual), { code: 'port_taken', message: 'port 8080 is in use', facts });
  const own = new PhotonError('image_missing', 'the registry answered 401', {
    where: 'web:2',
    next: 'Run docker login',
  });
  const { facts: kept, message } = failureOf(own);
  assert.deepEqual([message, kept], ['web:2: the registry answered 401', { advice: 'Run docker login' }]);
  assert.equal(adviceOn('image_missing', {}, { ...kept }).text, 'run docker login');
});
