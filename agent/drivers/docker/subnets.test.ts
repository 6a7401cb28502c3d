import assert from 'node:assert/strict';
import { isIPv6 } from 'node:net';
import { describe, it } from 'node:test';
import fc from '#model/testing/fast-check.ts';
import { reachableAddress } from './networks.ts';
import { gatewayOf, overlaps, parseSubnet, type Subnet, subnetText } from '#plan/core/subnet.ts';
import { freeSubnets, ipv6SubnetOf, parsePool, subnetsForBridge } from './subnets.ts';

const all = (pool: Subnet, prefix: number, used: Subnet[], seed = 's') => [...freeSubnets(pool, prefix, used, seed)];

describe('subnets', () => {
  it('assigns each free subnet of the pool once, and none that is in use', async () => {
    const pool = parsePool('10.210.0.0/24', 28);
    const inUse = fc.array(fc.record({ host: fc.nat(255), prefix: fc.integer({ min: 22, max: 32 }) }), {
      maxLength: 6,
    });
    await fc.assert(
      fc.property(inUse, fc.string(), (taken, seed) => {
        const used = taken
          .map(({ host, prefix }) => parseSubnet(`10.210.0.${host}/${prefix}`))
          .filter((subnet) => subnet !== undefined);
        const found = all(pool, 28, used, seed);
        assert.ok(found.every((subnet) => overlaps(subnet, pool) && !used.some((other) => overlaps(other, subnet))));
        assert.equal(new Set(found.map(subnetText)).size, found.length);
        const blocked = all(pool, 28, []).filter((subnet) => used.some((other) => overlaps(other, subnet)));
        assert.equal(found.length + blocked.length, 16);
      }),
    );
  });

  it('starts at the same subnet for the same seed, and at others for other seeds', () => {
    const pool = parsePool('10.210.0.0/16', 26);
    const first = (seed: string) => subnetText(all(pool, 26, [], seed)[0] ?? pool);
    assert.equal(first('a'), first('a'));
    assert.ok(new Set(['a', 'b', 'c', 'd', 'e'].map(first)).size > 2);
  });

  it("uses the node's range, and the pool if that is full or part of a network of the machine", () => {
    const where = { range: '10.208.0.0/18', pool: parsePool('10.210.0.0/16', 26), prefix: 26 };
    const first = (...cidrs: string[]): string => {
      const used = cidrs.flatMap((cidr) => parseSubnet(cidr) ?? []);
      const [subnet = assert.fail()] = subnetsForBridge(where, used, 's');
      return subnetText(subnet).slice(0, 6);
    };
    assert.deepEqual([first(), first('0.0.0.0/1', '10.208.0.0/19')], ['10.208', '10.208']);
    assert.deepEqual([first('10.208.0.0/19', '10.208.32.0/19'), first('10.0.0.0/8')], ['10.210', '10.210']);
  });

  it('offers the subnets that other services have had last, the oldest first', () => {
    const where = { range: '10.208.0.0/24', pool: parsePool('10.210.0.0/26', 26), prefix: 26 };
    const order = (last: string[]): string[] => [...subnetsForBridge({ ...where, last }, [], 's')].map(subnetText);
    const [first = '', second = '', third, fourth, ofPool] = order([]);
    assert.deepEqual(order([second, first]), [third, fourth, second, first, ofPool]);
  });

  it('gives each network with IPv6 unique local addresses of its own', () => {
    const found = Array.from({ length: 1000 }, (_, at) => ipv6SubnetOf(`network ${at}`));
    assert.equal(new Set(found.map(({ subnet }) => subnet)).size, 1000);
    for (const { gateway, subnet } of found) {
      assert.match(subnet, /^fd[0-9a-f]{2}(:[0-9a-f]{1,4}){3}::\/64$/);
      assert.ok(isIPv6(gateway) && gateway === subnet.replace('/64', '1'));
    }
  });

  it('parses and formats CIDRs', () => {
    assert.equal(subnetText(parseSubnet('192.168.7.9/20') ?? { base: 0, prefix: 0 }), '192.168.0.0/20');
    assert.equal(gatewayOf(parseSubnet('10.0.0.64/26') ?? { base: 0, prefix: 0 }), '10.0.0.65');
    assert.equal(parseSubnet('fd00::/64'), undefined);
    assert.equal(parseSubnet('10.0.0.256/24'), undefined);
    assert.throws(() => parsePool('nonsense', 26), /not an IPv4 CIDR/);
    assert.throws(() => parsePool('10.0.0.0/24', 30), /does not fit/);
    assert.throws(() => parsePool('10.0.0.0/24', 16), /does not fit/);
  });

  it('reaches a container only through a bridge of the same host', () => {
    const host = ['10.0.0.0/8', '10.210.0.64/26']
      .map((cidr) => parseSubnet(cidr))
      .filter((subnet) => subnet !== undefined);
    const at = (IPAddress: string, IPPrefixLen: number) =>
      reachableAddress(
        [
          { IPAddress: '', IPPrefixLen: 0 },
          { IPAddress, IPPrefixLen },
        ],
        host,
      );
    assert.equal(at('10.210.0.66', 26), '10.210.0.66');
    assert.equal(at('10.210.0.2', 26), undefined, 'a route that covers it leads elsewhere');
    assert.equal(at('', 0), undefined, 'host networking');
  });
});
