import assert from 'node:assert/strict';
import { test } from 'node:test';
import { capabilityRemedy } from './capabilities.ts';

const run = { image: 'app:1', sandbox: { strict: true } };

test('an image that may not change its user lacks the same capabilities, whatever its output', () => {
  for (const printed of [
    'setpriv: setresuid failed: Operation not permitted',
    "chown: changing ownership of '.': Operation not permitted",
    'chown: .: Operation not permitted',
    'error: failed switching to "redis": operation not permitted',
    'su-exec: setgroups(0): Operation not permitted',
    'nginx: [emerg] chown("/var/cache/nginx/client_temp", 101) failed (1: Operation not permitted)',
    '2026/12/20 05:00:00 [emerg] 7#7: setgid(101) failed (1: Operation not permitted) | worker process 7 exited with fatal code 2',
    "su: can't set groups: Operation not permitted",
    'start-stop-daemon: unable to set gid to 65534 (Operation not permitted)',
    'install: cannot change owner and permissions of ‘/data’: Operation not permitted',
    '(1)Operation not permitted: AH02156: setgid: unable to set group id to Group 33',
    "Error: EPERM: operation not permitted, chown '/data'",
  ])
    assert.equal(
      capabilityRemedy(run, printed),
      'add run.sandbox.cap_add [SETUID, SETGID, CHOWN]: this image changes its user',
      printed,
    );
});

test('an image that prepares a directory of another user gets one advice after the other', () => {
  const postgres = [
    "chmod: changing permissions of '/var/run/postgresql': Operation not permitted",
    "chown: changing ownership of '/var/lib/postgresql/data': Operation not permitted",
  ].join(' | ');
  assert.match(capabilityRemedy(run, postgres) ?? '', /\[SETUID, SETGID, CHOWN, FOWNER\]:/);
  const denied = "find: '/var/lib/postgresql/data': Permission denied";
  assert.equal(capabilityRemedy(run, denied), undefined);
  const given = ['SETUID', 'SETGID', 'CHOWN', 'FOWNER'];
  const then = capabilityRemedy({ ...run, sandbox: { strict: true, cap_add: given } }, denied);
  assert.equal(then, 'add run.sandbox.cap_add [DAC_OVERRIDE]: this image changes files of other users');
  const all = { ...run, sandbox: { strict: true, cap_add: [...given, 'DAC_OVERRIDE'] } };
  assert.equal(capabilityRemedy(all, `${postgres} | ${denied}`), undefined);
});

test('no capability is advised if it would not help', () => {
  const printed = 'setresuid failed: Operation not permitted';
  assert.ok(capabilityRemedy({ ...run, user: '0:0' }, printed));
  for (const other of [undefined, { ...run, user: '1000' }, { driver: 'process' as const, command: ['/app'] }])
    assert.equal(capabilityRemedy(other, printed), undefined);
  for (const other of [
    'no such table',
    'mount: Operation not permitted',
    'chown worked | ping: Operation not permitted',
  ])
    assert.equal(capabilityRemedy(run, other), undefined, other);
});

test('an image with the default capabilities gets no advice, unless its service drops them', () => {
  const printed = "chown: changing ownership of '/data': Operation not permitted";
  assert.equal(capabilityRemedy({ image: 'app:1' }, printed), undefined);
  assert.match(
    capabilityRemedy({ image: 'app:1', sandbox: { cap_drop: ['CHOWN', 'SETGID'] } }, printed) ?? '',
    /\[SETGID, CHOWN\]/,
  );
});
