import assert from 'node:assert/strict';
import { test } from 'node:test';
import { mayStillPull } from '#plan/network/nftables/pulls.ts';
import { hostAccessOf } from '#plan/grants/host-access.ts';
import { localPortsOf, mayConnect } from './registry-addresses.ts';

test('an image on a loopback port is host access in any spelling; without a port it is none', () => {
  const hosts =
    'localhost LocalHost localhost. a.localhost 127.0.0.1 127.9.9.9 127.1 0x7f000001 0177.0.0.1 2130706433 0.0.0.0 0';
  for (const host of [...hosts.split(' '), '[::1]', '[::]', '[0:0:0:0:0:0:0:1]', '[::ffff:127.0.0.1]']) {
    for (const port of ['80', '443', '05000'])
      assert.deepEqual(hostAccessOf({ image: `${host}:${port}/app:1` }), [`loopback:${Number(port)}`], host);
    assert.deepEqual([hostAccessOf({ image: `${host}/app:1` }), localPortsOf(host)], [[], []], host);
  }
  for (const image of [
    'localhost:5000',
    'app:1',
    '10.0.0.1:5000/app',
    '127.evil.example:5000/app',
    'localhost:0/app',
    ':/app',
  ])
    assert.deepEqual(hostAccessOf({ image }), [], image);
});

test('a registry leads to a local address only at the port that it names on loopback', () => {
  for (const [registry, ip, port, expected] of [
    ['hub.example', '10.0.0.1', 443, true],
    ['hub.example', '64:ff9b::a00:1', 443, true],
    ['hub.example:5000', '127.0.0.1', 5000, false],
    ['hub.example', '127.0.1.1', 443, false],
    ['hub.example', '::ffff:7f00:1', 443, false],
    ['hub.example', '::', 443, false],
    ['hub.example', 'fe80::1%eth0', 443, false],
    ['169.254.169.254:80', '169.254.169.254', 80, false],
    ['localhost:5000', '::1', 5000, true],
    ['localhost:5000', '127.0.0.1', 5001, false],
    ['localhost:5000', '169.254.169.254', 5000, false],
    ['100.100.100.200:80', '100.100.100.200', 80, false],
    ['registry.example', 'fd00:ec2:0::254', 80, false],
    ['localhost', '127.0.0.1', 443, false],
    ['node-1:5000', '127.0.1.1', 5000, false],
  ] as const)
    assert.equal(mayConnect(localPortsOf(registry), ip, port), expected, `${registry} to ${ip} ${port}`);
});

test('Docker may still pull while it has any connection, also a local one', () => {
  const pulls = (peer: string, program = 'dockerd'): boolean =>
    mayStillPull(`tcp ESTAB 0      0      10.0.0.1:41234   ${peer} users:(("${program}",pid=7,fd=21))\n`);
  for (const peer of ['10.0.0.2:443', '[2001:db8::1]:443', '127.0.0.53:53', '127.0.1.1:7400'])
    assert.ok(pulls(peer), peer);
  assert.deepEqual([pulls('172.17.0.2:80', 'docker-proxy'), mayStillPull('')], [false, false]);
});
