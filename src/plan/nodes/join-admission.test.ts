import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from '#model/testing/fast-check.ts';
import type { JoinToken, WaitingMachine } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import {
  isCertified,
  checkMachine,
  type Admission,
  admissionOfMachine,
  admissionOfToken,
  type Candidate,
  checkJoin,
  isEntryReserved,
  mayStateAddress,
  nodeIdOf,
  type ClaimedNode,
} from './join-admission.ts';

const now = Date.UTC(2026, 11, 1);
const minute = 60_000;
const sha = (text: string): string => text.padEnd(64, '0');

const token = (fields: Partial<JoinToken> = {}): JoinToken => ({
  token_id: 'aaaaaaaaaa',
  hash_sha256: sha('a'),
  created_at: timestamp(now),
  expires_at: timestamp(now + 60 * minute),
  ...fields,
});
const machine: Candidate = { nodeId: 'node-1', machineId: 'm1', keySha256: sha('b'), requestSha256: sha('c1') };
const unknownNode: ClaimedNode = { declared: false, alive: false, certified: false };

const join = (admission: Admission, candidate: Partial<Candidate> = {}, node: Partial<ClaimedNode> = {}, at = now) =>
  checkJoin(admission, { ...machine, ...candidate }, { ...unknownNode, ...node }, at);
const reasonOf = (verdict: ReturnType<typeof join>): string => (verdict.ok ? 'ok' : verdict.reason);

test('a token admits its number of machines until it expires or is revoked', () => {
  const first = join(admissionOfToken(token(), now));
  assert.ok(first.ok);
  const used = token({ used: first.used });
  assert.equal(
    reasonOf(join(admissionOfToken(used, now), { nodeId: 'node-2', machineId: 'm2', requestSha256: sha('c2') })),
    'token_used',
  );
  assert.equal(
    reasonOf(join(admissionOfToken({ ...used, uses: 2 }, now), { nodeId: 'node-2', requestSha256: sha('c2') })),
    'ok',
  );
  assert.equal(
    reasonOf(join(admissionOfToken(token(), now + 60 * minute), {}, {}, now + 60 * minute)),
    'token_expired',
  );
  assert.equal(reasonOf(join(admissionOfToken(token({ revoked_at: timestamp(now) }), now))), 'token_revoked');
});

test('a machine that lost the answer may send a new request for the same key; a repeated request is refused', () => {
  const first = join(admissionOfToken(token(), now));
  assert.ok(first.ok);
  const after = admissionOfToken(token({ used: first.used }), now);
  // By now the node is declared, has a certificate and may be alive: it is this very machine.
  const node = { declared: true, certified: true };
  assert.equal(reasonOf(join(after, {}, node)), 'request_replayed');
  const again = join(after, { requestSha256: sha('c2') }, node, now + minute);
  assert.ok(again.ok);
  assert.equal(again.used.length, 1, 'the machine counts only once');
  assert.equal(
    reasonOf(join(admissionOfToken(token({ used: again.used }), now), { requestSha256: sha('c2') }, node)),
    'request_replayed',
  );
  assert.equal(reasonOf(join(after, { requestSha256: sha('c2') }, node, now + 11 * minute)), 'token_used');
  assert.equal(reasonOf(join(after, { requestSha256: sha('c2'), keySha256: sha('d') }, node)), 'token_used');
});

test('a machine whose node was deleted can not join again with the same token, even if others still can', () => {
  const first = join(admissionOfToken(token({ uses: 2 }), now));
  assert.ok(first.ok);
  const after = admissionOfToken(token({ uses: 2, used: first.used }), now);
  const again = { requestSha256: sha('c2') };
  assert.equal(reasonOf(join(after, again, { declared: true, certified: true })), 'ok');
  assert.equal(reasonOf(join(after, again)), 'token_used');
  assert.equal(reasonOf(join(after, { ...again, keySha256: sha('d') })), 'token_used');
  assert.equal(reasonOf(join(after, { ...again, machineId: 'm2', nodeId: 'node-2' })), 'ok');
});

test('a node id is refused if its node is alive, joined before without replace, or is declared but not named', () => {
  const open = admissionOfToken(token(), now);
  const named = admissionOfToken(token({ node_id: 'node-1' }), now);
  const replacing = admissionOfToken(token({ node_id: 'node-1', replace: true }), now);
  const rows: [Admission, Partial<ClaimedNode>, string][] = [
    [open, {}, 'ok'],
    [open, { declared: true }, 'node_declared'],
    [named, { declared: true }, 'ok'],
    [named, { declared: true, certified: true }, 'node_joined_before'],
    [replacing, { declared: true, certified: true }, 'ok'],
    [replacing, { declared: true, certified: true, alive: true }, 'node_alive'],
    [replacing, { declared: true, alive: true }, 'ok'],
    [named, { declared: true, alive: true }, 'node_alive'],
    [open, { alive: true }, 'node_alive'],
  ];
  for (const [admission, node, expected] of rows) assert.equal(reasonOf(join(admission, {}, node)), expected);
  assert.equal(reasonOf(join(named, { nodeId: 'node-2' })), 'node_not_named');
});

test('the approval of an operator admits one machine, once, within a day', () => {
  const waiting = {
    machine_id: 'm1',
    hostname: 'a',
    ip: '10.0.0.1',
    key_sha256: sha('b'),
    announced_at: timestamp(now),
  };
  assert.equal(admissionOfMachine(waiting, now), undefined);
  assert.equal(admissionOfMachine({ ...waiting, decision: 'rejected', node_id: 'node-1' }, now), undefined);
  const approved = { ...waiting, decision: 'approved' as const, decided_at: timestamp(now), node_id: 'node-1' };
  const admission = admissionOfMachine(approved, now);
  assert.ok(admission);
  const first = join(admission, {}, { declared: true });
  assert.ok(first.ok);
  assert.equal(admissionOfMachine({ ...approved, used: first.used }, now)?.state, 'used');
  assert.equal(admissionOfMachine(approved, now + 24 * 60 * minute)?.state, 'expired');
  const places: [WaitingMachine, number, boolean][] = [
    [waiting, 29, true],
    [waiting, 30, false],
    [{ ...waiting, decision: 'rejected' }, 0, false],
    [approved, 23 * 60, true],
    [approved, 24 * 60, false],
    [{ ...approved, used: first.used }, 0, false],
  ];
  for (const [machine, minutes, kept] of places)
    assert.equal(
      isEntryReserved(machine, now + minutes * minute),
      kept,
      `${machine.decision} after ${minutes} minutes`,
    );
});

test('a machine states a loopback address only in a cluster on one machine, and no other special address anywhere', () => {
  const allowed = (isLocal: boolean): string[] =>
    ['10.0.0.7', '127.0.0.11', '::ffff:127.0.0.1', '0.0.0.0', '169.254.0.1', '224.0.0.1'].filter((ip) =>
      mayStateAddress(ip, isLocal),
    );
  assert.deepEqual([allowed(false), allowed(true)], [['10.0.0.7'], ['10.0.0.7', '127.0.0.11', '::ffff:127.0.0.1']]);
});

test('a node id derived from any host name is valid', async () => {
  assert.equal(nodeIdOf('Node_7.Rack-2.example'), 'node-7.rack-2.example');
  assert.equal(nodeIdOf('___'), undefined);
  await fc.assert(
    fc.property(fc.string({ maxLength: 300 }), (hostname) => {
      const id = nodeIdOf(hostname);
      assert.ok(
        id === undefined ||
          (id.length <= 63 && /^[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$/.test(id)),
        id,
      );
    }),
  );
});

test('a machine without a token is listed, then waits, and is refused if its key differs or an operator rejected it', () => {
  const waiting = {
    machine_id: 'm1',
    hostname: 'a',
    ip: '10.0.0.1',
    key_sha256: sha('b'),
    announced_at: timestamp(now),
  };
  const decide = (machine: Parameters<typeof checkMachine>[0], key = 'b', at = now) =>
    checkMachine(machine, sha(key), at);
  assert.deepEqual(decide(undefined), { action: 'list', isKnown: false });
  assert.deepEqual(decide(waiting), { action: 'wait' });
  assert.deepEqual(decide(waiting, 'b', now + 5 * minute), { action: 'list', isKnown: true });
  assert.deepEqual(decide(waiting, 'c'), { action: 'refuse', reason: 'other_key_waits' });
  assert.deepEqual(decide(waiting, 'c', now + 30 * minute), { action: 'list', isKnown: false });
  assert.deepEqual(decide({ ...waiting, decision: 'rejected' }), { action: 'refuse', reason: 'rejected' });
  const approved = { ...waiting, decision: 'approved' as const, decided_at: timestamp(now), node_id: 'node-1' };
  assert.equal(decide(approved).action, 'admit');
});

test('a certificate counts until it has expired or is revoked, and so does an unreadable one', () => {
  const binding = {
    subject: 's',
    ca_id: 'c',
    expires_at: timestamp(now + 1),
    last_rotated_at: timestamp(now),
    fingerprint_sha256: sha('f'),
  };
  const rows: [Parameters<typeof isCertified>[0], boolean, number][] = [
    [binding, false, now],
    ['broken', false, now],
    [binding, true, now],
    [binding, false, now + 1],
    [undefined, false, now],
  ];
  assert.deepEqual(
    rows.map((row) => isCertified(...row)),
    [true, true, false, false, false],
  );
});
