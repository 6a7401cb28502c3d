import assert from 'node:assert/strict';
import { test } from 'node:test';
import { canReadPrivateFiles, hasUsualSeccomp } from './engine-limits.ts';

test('with SELinux or unknown ids of remapped users, containers cannot read private files of the machine', () => {
  const can = (...SecurityOptions: string[]): boolean => canReadPrivateFiles({ SecurityOptions });
  assert.deepEqual([canReadPrivateFiles({}), can('name=apparmor', 'name=seccomp,profile=default')], [true, true]);
  assert.deepEqual([can('name=seccomp', 'name=selinux'), can('name=userns')], [false, false]);
});

test("only Docker's own seccomp profile is the usual one, by its old and its new name", () => {
  const has = (profile: string): boolean =>
    hasUsualSeccomp({ SecurityOptions: ['name=apparmor', `name=seccomp,profile=${profile}`] });
  assert.deepEqual(['default', 'builtin', '/etc/docker/default', 'unconfined'].map(has), [true, true, false, false]);
  assert.equal(hasUsualSeccomp({}), false);
});
