// e2e/machines/network/firewall.real.test.ts tests the rules with ufw and packets.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { planUfw, sourceAddressesOf, type UfwFacts } from './ufw.ts';

const controller = {
  api: ['https://10.0.0.1:8443'],
  endpoints: ['https://10.0.0.1:2379'],
  node_addresses: ['10.0.0.1', '10.0.0.2'],
};
const worker: UfwFacts = {
  meta: {},
  node: {},
  controllers: [controller],
  apiPort: 9102,
  hasStore: false,
  isTrusted: true,
};
const rule = (source: string, ports = '9102,20000:29999'): string =>
  `allow from ${source} to any port ${ports} proto tcp`;
const own = (text: string): string => `ufw ${text} comment 'photoncloud'`;
const plan = (facts: Partial<UfwFacts>, ...added: string[]): string[] =>
  planUfw({ ...worker, ...facts }, added.join('\n')).map((args) => args.join(' ').replace(/ comment photoncloud$/, ''));
const current = [own(rule('10.0.0.1')), own(rule('10.0.0.2'))];

test('each node gets one rule, and only nodes reach the port between the members of the store', () => {
  assert.deepEqual(plan({}), [rule('10.0.0.1'), rule('10.0.0.2')]);
  assert.deepEqual(plan({}, ...current), []);
  const all = '2379,2380,9102,20000:29999';
  assert.deepEqual(plan({ hasStore: true, meta: { operator_networks: ['192.0.2.0/24'] } }), [
    rule('10.0.0.1', all),
    rule('10.0.0.2', all),
    rule('192.0.2.0/24', '2379,9102,20000:29999'),
  ]);
  assert.equal(
    plan({ apiPort: 40_000, node: { port_range: { from: 5000, to: 6000 } } })[0],
    rule('10.0.0.1', '5000:6000,40000'),
  );
});

test('rules for a previous address and for everyone go after the new ones, and the public ports stay', () => {
  const added = [
    rule('10.0.0.1'),
    rule('10.0.0.9'),
    'allow 9102/tcp',
    'allow 8443/tcp',
    'allow in on br-+ from 10.210.0.0/16',
  ].map(own);
  assert.deepEqual(plan({}, ...added), [rule('10.0.0.2'), `delete ${rule('10.0.0.9')}`, 'delete allow 9102/tcp']);
});

test('a rule that admits the addresses of containers from every network is replaced by one for bridges', () => {
  const [open, narrow] = ['allow from 10.210.0.0/16', 'allow in on br-+ from 10.210.0.0/16'];
  assert.deepEqual(plan({}, ...current, own(open), 'ufw allow from 10.9.0.0/16'), [narrow]);
  assert.deepEqual(plan({}, ...current, own(open), own(narrow)), [`delete ${open}`]);
});

test('beside an uplink named like a bridge of Docker, containers may call only their gateways and virtual addresses', () => {
  const wide = 'allow in on br-+ from 10.210.0.0/16';
  const limited = [`${wide} to 10.210.0.0/16`, `${wide} to 10.211.0.0/16`];
  assert.deepEqual(plan({ uplinkBridges: ['vmbr0'] }, ...current, own(wide)), []);
  assert.deepEqual(plan({ uplinkBridges: ['br-lan'] }, ...current, own(wide)), limited);
  assert.deepEqual(plan({ uplinkBridges: ['br-lan'] }, ...current, ...[wide, ...limited].map(own)), [`delete ${wide}`]);
  assert.deepEqual(plan({}, ...current, ...limited.map(own)), [], 'while the uplink is down');
});

test('without a controller or a trusted store, no rule is deleted', () => {
  assert.deepEqual(plan({ controllers: [] }, ...current), []);
  assert.deepEqual(plan({ isTrusted: false }, own(rule('10.0.0.1')), own(rule('10.0.0.9'))), [rule('10.0.0.2')]);
});

test("the owner's rules are neither replaced nor deleted", () => {
  const denied = rule('10.0.0.2').replace('allow', 'deny');
  assert.deepEqual(
    plan(
      {},
      `ufw ${rule('10.0.0.1')} comment 'mine'`,
      `ufw ${denied}`,
      `ufw ${rule('10.0.0.9')}`,
      'ufw allow 9102/tcp',
    ),
    [],
  );
});

test('networks are spelled as ufw prints them, and a mesh needs one rule', () => {
  const sources = (meta: UfwFacts['meta']): unknown =>
    plan({ meta }, ...current).flatMap((one) => /^allow from (\S+)/.exec(one)?.[1] ?? []);
  assert.deepEqual(
    sources({ operator_networks: ['192.0.2.7/24', '198.51.100.1/32', '2001:DB8:0::/48', '0.0.0.0/0'] }),
    ['192.0.2.0/24', '198.51.100.1', '2001:db8::/48', '0.0.0.0/1', '128.0.0.0/1'],
  );
  assert.deepEqual(sources({ network: 'wireguard' }), ['10.212.0.0/16']);
});

test('an address that a machine only states is not admitted', () => {
  assert.deepEqual(sourceAddressesOf({ node_id: 'a', ip: '203.0.113.9', joined_from: '10.0.0.3' }), ['10.0.0.3']);
  assert.deepEqual(sourceAddressesOf({ node_id: 'a', ip: '10.0.0.3', source_ip: '10.0.0.4' }), [
    '10.0.0.3',
    '10.0.0.4',
  ]);
});

test("the node's containers are admitted, and the port of a mesh that is turned on later, while the nodes keep their rules", () => {
  assert.deepEqual(plan({ range: '10.208.0.0/18', meta: { container_network: 'wireguard' } }, ...current), [
    'allow 51830/udp',
    'allow in on br-+ from 10.208.0.0/18',
  ]);
});

test('only the peers of the floating address may send VRRP', () => {
  const previous = own('allow from 10.0.0.9 proto vrrp');
  assert.deepEqual(plan({ vrrpPeers: ['10.0.0.2'] }, ...current, previous), [
    'allow from 10.0.0.2 proto vrrp',
    'delete allow from 10.0.0.9 proto vrrp',
  ]);
});
