import assert from 'node:assert/strict';
import { test } from 'node:test';
import { addressToFollow, describeLostAddress, type KnownNodes, type LostAddress } from './store-address.ts';

const lost: LostAddress = { address: '10.0.0.1', current: '10.0.0.7', isMember: false };
const alone: KnownNodes = { ownId: 'a', ids: ['a'], mayFollow: true };

test('a single server follows its address, unless the operator has fixed one', () => {
  assert.equal(addressToFollow(lost, alone), '10.0.0.7');
  assert.equal(addressToFollow(lost, { ...alone, mayFollow: false }), undefined);
});

test('a machine does not follow its address if other machines need it, or if that is unknown', () => {
  for (const ids of [['a', 'b'], []]) assert.equal(addressToFollow(lost, { ...alone, ids }), undefined);
  assert.equal(addressToFollow({ ...lost, isMember: true }, alone), undefined);
});

test('without a usable address, a server waits, and the advice names none', () => {
  for (const current of [undefined, '169.254.3.4', '127.0.0.1']) {
    assert.equal(addressToFollow({ ...lost, current }, alone), undefined);
    assert.match(describeLostAddress({ ...lost, current }).advice, /reconnect --ip ADDRESS$/);
  }
});

test('the advice has the whole command, which a member of etcd cannot use', () => {
  const { advice, message } = describeLostAddress(lost);
  assert.match(message, /no longer has the address 10\.0\.0\.1.*it has 10\.0\.0\.7/);
  assert.match(advice, /cluster reconnect --ip 10\.0\.0\.7$/);
  assert.doesNotMatch(describeLostAddress({ ...lost, isMember: true }).advice, /reconnect/);
});
