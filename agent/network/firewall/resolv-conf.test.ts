import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keyOf } from '#model/core/keys.ts';
import { cluster, withBed } from '#agent/testing/testbed.ts';

const path = '/data/node-1/resolv.conf';

test('running containers follow a change of service_range and of the search domains, also over a restart of the agent', () =>
  withBed(async (bed) => {
    const { docker, firewall, starts } = bed.host;
    const becomes = (text: string): Promise<void> =>
      bed.clock.until(() => firewall.resolvConf.get(path) === text, 60_000, `${path} to be ${JSON.stringify(text)}`);
    await bed.cluster('node-1');
    const { life } = bed.run();
    await bed.assign('web-0');
    await bed.untilState('web-0', 'ready');
    assert.equal(docker.units()[0]?.resolvConf, path);
    await becomes('nameserver 10.211.0.1\nsearch corp.example\noptions ndots:0\n');
    const meta = keyOf(cluster, 'cluster');
    await bed.put(meta, { ...(await bed.read<object>(meta)), service_range: '10.99.0.0/16' });
    await becomes('nameserver 10.99.0.1\nsearch corp.example\noptions ndots:0\n');
    life.end();
    firewall.resolvConf.set('/etc/resolv.conf', 'nameserver 10.0.0.2\n');
    bed.run();
    await becomes('nameserver 10.99.0.1\noptions ndots:0\n');
    assert.equal(starts.filter(({ instance }) => instance === 'web-0').length, 1);
  }));

test('without names, a container has the DNS servers of the machine, and no file is written', () =>
  withBed(async (bed) => {
    await bed.cluster('node-1');
    bed.host.firewall.conflict = '10.211.8.0/24';
    bed.run();
    await bed.assign('web-0');
    await bed.untilState('web-0', 'ready');
    assert.equal(bed.host.docker.units()[0]?.resolvConf, undefined);
    assert.equal(bed.host.firewall.resolvConf.get(path), undefined);
  }));
