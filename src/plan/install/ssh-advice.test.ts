import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sshAdvice } from './ssh-advice.ts';

const hostKey = 'Host key verification failed.';
const denied = 'root@b: Permission denied (publickey).';

test('without an SSH agent, a refused login leads to ssh -A, and under sudo to the option that keeps the agent', () => {
  assert.match(sshAdvice('root@b', denied, {}), /with ssh -A\. .*: ssh root@b$/);
  assert.match(
    sshAdvice('root@b', denied, { SUDO_USER: 'anna' }),
    /ssh -A, .*: sudo --preserve-env=SSH_AUTH_SOCK ssh root@b$/,
  );
});

test('with an unknown host key, the advice begins with that key, and then names ssh -A', () => {
  assert.match(sshAdvice('root@b', hostKey, {}), /^To check and confirm the host key.*: ssh root@b\. .*with ssh -A$/);
});

test('with an SSH agent, or if the machine is unreachable, the advice does not speak of the key', () => {
  assert.match(
    sshAdvice('root@b', hostKey, { SSH_AUTH_SOCK: '/s' }),
    /^To check and confirm the host key.*: ssh root@b$/,
  );
  assert.match(sshAdvice('root@b', denied, { SSH_AUTH_SOCK: '/s' }), /^Check that this works/);
  assert.match(sshAdvice('root@b', 'Connection timed out', {}), /^Check that this works/);
});
