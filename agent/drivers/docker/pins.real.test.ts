// The private layer of a trial, with the real kernel.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';

test('in a user namespace, as in an unprivileged LXC container, a private layer takes all writes', () => {
  const pin = `const { Pins } = await import('${import.meta.resolve('./pins.ts')}');
    const pins = new Pins('trial');
    await pins.addPrivate('data', '/run/data');
    await pins.publish();`;
  const script = `mount --no-mtab --types tmpfs tmpfs /run; mkdir -p /run/data/base; echo old >/run/data/base/rows
    "$0" --input-type=module --eval "$1"
    cd /run/photoncloud-mounts/trial/ready/data
    cat base/rows; rm -r base; mkdir base; echo new >base/rows; cat base/rows /run/data/base/rows`;
  const command = ['--user', '--map-root-user', '--mount', 'sh', '-ec', script, process.execPath, pin];
  assert.equal(execFileSync('unshare', command, { encoding: 'utf8' }), 'old\nnew\nold\n');
});
