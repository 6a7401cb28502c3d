// The status from the metrics of a member that refuses it. With SYSTEM=debian-testing,
// e2e/machines/install/control-plane.real.test.ts reads that of a real etcd 3.5.30.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { type TestContext, test } from 'node:test';
import { type Etcd3, EtcdPermissionDeniedError } from 'etcd3';
import { readStatus } from './status.ts';

const denial = new EtcdPermissionDeniedError('etcdserver: permission denied');
const maintenance = {
  status: () => Promise.reject(denial),
  alarm: () => Promise.resolve({ header: { member_id: '7' }, alarms: [{ alarm: 'NOSPACE' }] }),
};

async function statusFrom(context: TestContext, answer: RequestListener) {
  const server = createServer(answer).listen(0, '127.0.0.1');
  context.after(() => server.close());
  await once(server, 'listening');
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return readStatus({ maintenance } as unknown as Etcd3, { deadline: Date.now() + 60_000 }, { endpoint, secrets: {} });
}

function metrics(gauges: Record<string, number>): RequestListener {
  const all = {
    'server_version{server_version="3.5.30"}': 1,
    mvcc_db_total_size_in_bytes: '2.048e+06',
    debugging_mvcc_current_revision: 12,
    ...gauges,
  };
  const lines = Object.entries(all).map(([name, value]) => `etcd_${name} ${value}\n`);
  return (_request, response) => response.end(lines.join(''));
}

for (const [member, hasLeader, isLeader, leader, errors] of [
  ['the leader', 1, 1, '7', ['alarm:NOSPACE']],
  ['a follower', 1, 0, 'another', ['alarm:NOSPACE']],
  ['a member without a quorum', 0, 0, '0', []],
] as const) {
  test(`the metrics give the status of ${member}`, async (context) => {
    const { header, ...status } = await statusFrom(
      context,
      metrics({ server_has_leader: hasLeader, server_is_leader: isLeader }),
    );
    assert.deepEqual(status, { version: '3.5.30', dbSize: '2048000', leader, errors });
    assert.deepEqual([header.revision, header.member_id === leader], ['12', isLeader === 1]);
  });
}

test('a missing metric is not taken for a lost quorum', async (context) => {
  await assert.rejects(statusFrom(context, metrics({ server_is_leader: 0 })), denial);
});

test('a closed connection is not reported as a denial', async (context) => {
  await assert.rejects(
    statusFrom(context, ({ socket }) => socket.destroy()),
    { code: 'ECONNRESET' },
  );
});
