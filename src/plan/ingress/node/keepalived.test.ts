import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { IngressTable } from '#model/core/generated.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { planNode } from '#plan/loops/node/node.ts';
import { nodeState } from '#plan/loops/node/testing/fixtures.ts';
import { floatingReport, keepalivedProblem, planKeepalived, recentPeers } from './keepalived.ts';

type View = NonNullable<NodeSnapshot['keepalived']>;

const address = '10.0.0.100';
const started = { address, held: { address, device: 'eth0' } };
const process = { known: true, value: { state: 'running' } } as const;
const running: Partial<View> = { process, started, isFit: true };

function stateOf(
  view: Partial<View> = {},
  change: Partial<NonNullable<IngressTable['floating']>> = {},
  listen = [':80', ':443'],
): NodeSnapshot {
  const { caddy } = nodeState();
  const table = {
    revision: 1,
    listen,
    routes: [],
    floating: { address, ip: '10.0.0.1', peers: ['10.0.0.2', '10.9.0.3'], ...change },
  };
  const keepalived: View = {
    process: caddy.process,
    command: undefined,
    networks: [{ device: 'eth0', cidr: '10.0.0.1/24', isEthernet: true }],
    leftPeers: [],
    isRefused: false,
    started: undefined,
    loaded: undefined,
    hasAddress: false,
    isFit: false,
    isMoved: false,
    failure: undefined,
    ...view,
  };
  return nodeState({ caddy: { ...caddy, table, process }, keepalived });
}

const actionOf = (snapshot: NodeSnapshot) => planKeepalived(snapshot).actions[0];
const reported = (snapshot: NodeSnapshot) => floatingReport(snapshot, undefined)?.state;

test('keepalived starts also without the store, and checks an address that no node has held', () => {
  const peers = [
    { address: '10.0.0.2', isNeighbour: true },
    { address: '10.9.0.3', isNeighbour: false },
  ];
  const start = { kind: 'start_keepalived', checksAddress: true, config: { ...started, peers, caddyPort: 80 } };
  assert.partialDeepStrictEqual(actionOf({ ...stateOf(), trustLevel: 'frozen' }), start);
  assert.partialDeepStrictEqual(actionOf(stateOf({}, { is_claimed: true })), { checksAddress: false });
  assert.equal(actionOf({ ...stateOf(), trustLevel: 'waiting' }), undefined);
});

test('a drain and other peers reload it, and only another address or a refused node stops it', () => {
  const first = actionOf(stateOf(running));
  assert.equal(first?.kind, 'reload_keepalived');
  const loaded = { ...running, loaded: first.config };
  assert.equal(actionOf(stateOf(loaded, { is_claimed: true })), undefined);
  assert.equal(actionOf(stateOf({ ...loaded, leftPeers: ['10.9.0.3'] }, { peers: ['10.0.0.2'] })), undefined);
  for (const change of [{ is_draining: true }, { peers: [] }])
    assert.equal(actionOf(stateOf(loaded, change))?.kind, 'reload_keepalived');
  assert.equal(actionOf(stateOf(loaded, { address: '10.0.0.101' }))?.kind, 'stop_keepalived');
  assert.equal(actionOf(stateOf({ ...loaded, isRefused: true }))?.kind, 'stop_keepalived');
  const { caddy, ...rest } = stateOf(loaded);
  assert.equal(actionOf({ ...rest, caddy: { ...caddy, table: undefined } })?.kind, 'stop_keepalived');
  assert.equal(actionOf({ ...rest, caddy: { ...caddy, table: undefined, tableUnknown: true } }), undefined);
});

test('without a command, a node takes only the address of a host of its subnet', () => {
  for (const other of ['10.0.1.100', '10.0.0.0', '10.0.0.255', 'shop.example']) {
    const snapshot = stateOf({}, { address: other });
    assert.deepEqual(
      [actionOf(snapshot), reported(snapshot), keepalivedProblem(snapshot)],
      [undefined, 'outside', undefined],
    );
    const start = { checksAddress: false, config: { held: { device: 'lo' } } };
    assert.partialDeepStrictEqual(actionOf(stateOf({ command: ['move'] }, { address: other })), start);
  }
});

test('a node never takes one of its own addresses, even if another node has held it', () => {
  const networks = ['10.0.0.1/24', `${address}/24`].map((cidr) => ({ device: 'eth0', cidr, isEthernet: true }));
  const snapshot = stateOf({ networks }, { is_claimed: true });
  assert.deepEqual([actionOf(snapshot), keepalivedProblem(snapshot)?.code], [undefined, 'floating_failed']);
});

test('a Caddy that would not respond at the address is a problem', () => {
  for (const listen of [['10.0.0.1:80'], [':443', ':8080']]) {
    const snapshot = stateOf({}, {}, listen);
    assert.deepEqual([actionOf(snapshot), keepalivedProblem(snapshot)?.code], [undefined, 'floating_failed']);
  }
});

test('a node reports that it holds the address only if the machine has it, and its command has succeeded', () => {
  assert.equal(reported(stateOf({ ...running, isFit: false })), 'waiting');
  assert.equal(reported(stateOf(running)), 'standby');
  assert.equal(reported(stateOf({ ...running, hasAddress: true })), 'holding');
  assert.equal(reported(stateOf({ ...running, hasAddress: true }, { address: '10.0.0.101' })), 'waiting');
  const commanded = { ...running, hasAddress: true, command: ['move'] };
  assert.equal(reported(stateOf(commanded)), 'moving');
  assert.equal(reported(stateOf({ ...commanded, isMoved: true })), 'holding');
  const failed = stateOf({ ...commanded, failure: 'no token' });
  assert.deepEqual([reported(failed), keepalivedProblem(failed)?.code], ['moving', 'floating_command_failed']);
});

test('in a shutdown, Caddy stops only after keepalived', () => {
  const stops = (view: Partial<View>): string[] =>
    planNode({ ...stateOf(view), isShuttingDown: true })
      .actions.map(({ kind }) => kind)
      .filter((kind) => kind.startsWith('stop'));
  assert.deepEqual(stops(running), ['stop_keepalived']);
  assert.deepEqual(stops({}), ['stop_caddy']);
});

test('a removed peer stays for a minute', () => {
  const seen = recentPeers(new Map(), ['a', 'b'], 0);
  assert.deepEqual([...recentPeers(seen, ['a'], 59_999).keys()], ['a', 'b']);
  assert.deepEqual([...recentPeers(seen, ['a'], 60_000).keys()], ['a']);
});
