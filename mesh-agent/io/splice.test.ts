// How connections end: each is closed finally, whatever its state was.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { test } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { continueAfterExceptions } from '#platform/exceptions.ts';
import { silentLog } from '#platform/silent-log.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { Backlog } from '#http2/backlog.ts';
import { type Joined, resetStream, type SpliceOptions, splice } from './splice.ts';

function optionsOn(clock: SimulatedClock): SpliceOptions {
  return { idleMs: 60_000, halfClosedIdleMs: 5000, backlog: new Backlog(1e9, clock), clock };
}

const states: Record<string, (socket: Socket) => void> = {
  open: () => undefined,
  'while its end is being sent': (socket) => void socket.end(),
  'while bytes and its end are being sent': (socket) => void socket.end(Buffer.alloc(16_000_000)),
};

for (const [state, bring] of Object.entries(states)) {
  test(`a connection that is reset ${state} is closed`, async () => {
    const server = createServer({ allowHalfOpen: true });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const near = connect({ port: (server.address() as { port: number }).port, host: '127.0.0.1', allowHalfOpen: true });
    near.on('error', () => undefined);
    const [far] = (await once(server, 'connection')) as [Socket];
    const errors: Error[] = [];
    far.on('error', (error) => errors.push(error));
    let closed = false;
    far.on('close', () => {
      closed = true;
    });
    bring(far);
    resetStream(far);
    await waitFor('the connection to close', () => closed);
    assert.deepEqual(errors, []);
    near.destroy();
    server.close();
  });
}

test('if one side had ended before the connection, the other side ends too', async () => {
  const app = createServer({ allowHalfOpen: true }, (socket) => socket.resume().on('end', () => socket.end('bye')));
  const server = createServer({ allowHalfOpen: true });
  for (const listener of [app, server]) await once(listener.listen(0, '127.0.0.1'), 'listening');
  const to = (server: Server): Socket =>
    connect({ port: (server.address() as { port: number }).port, host: '127.0.0.1', allowHalfOpen: true });
  const client = to(server).end();
  const [near] = (await once(server, 'connection')) as [Socket];
  await once(near.resume(), 'end');
  const far = to(app);
  await once(far, 'connect');
  const { end } = await splice(near, far, optionsOn(new SimulatedClock()));
  assert.equal(end, 'done');
  assert.equal((await client.toArray()).join(''), 'bye');
  for (const listener of [app, server]) listener.close();
});

test('a pair that must leave ends cleanly, even if neither peer closes its side', async () => {
  const connected = async () => {
    const server = createServer({ allowHalfOpen: true });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const peer = connect({ port: (server.address() as { port: number }).port, host: '127.0.0.1', allowHalfOpen: true });
    const [near] = (await once(server, 'connection')) as [Socket];
    server.close();
    return { near, peer, ended: once(peer.resume(), 'end') };
  };
  const [client, app] = await Promise.all([connected(), connected()]);
  const joined = Promise.withResolvers<Joined>();
  const clock = new SimulatedClock();
  const spliced = splice(client.near, app.near, optionsOn(clock), joined.resolve);
  await clock.advance(1);
  (await joined.promise).leave();
  await Promise.all([client.ended, app.ended]);
  await clock.advance(1000);
  assert.deepEqual(await spliced, { end: 'done', forth: 0, back: 0 });
  for (const { peer } of [client, app]) peer.destroy();
});

for (const [state, limit, last] of [
  ['an open', 'idleMs', 'x'],
  ['a half-closed', 'halfClosedIdleMs', null],
] as const) {
  test(`${state} pair ends ${limit} after its last traffic`, async () => {
    const clock = new SimulatedClock();
    const options = optionsOn(clock);
    const inMemory = (): Duplex => new Duplex({ read: () => undefined, write: (_chunk, _encoding, done) => done() });
    const client = inMemory();
    const app = inMemory();
    const ended = splice(client, app, options).then(({ end }) => [end, clock.monotonic()]);
    await clock.advance(1000);
    client.push(last);
    await clock.advance(1000);
    app.push('x');
    await clock.advance(2 * options.idleMs);
    assert.deepEqual(await ended, ['idle', 2000 + options[limit]]);
    assert.deepEqual([client.destroyed, app.destroyed, clock.pending], [true, true, 0]);
  });
}

test('an exception at the end of a pair does not leave it open', async () => {
  // As in the program, which continues after an exception.
  continueAfterExceptions(silentLog);
  const faults: string[] = [];
  class Faulty extends Backlog {
    override change(...[holder, bytes]: Parameters<Backlog['change']>): void {
      if (bytes < 0 && faults.push('thrown') === 1) throw new Error('a fault');
      super.change(holder, bytes);
    }
  }
  const client = new Duplex({ read: () => undefined, write: (_chunk, _encoding, done) => done() });
  // It never takes a byte.
  const app = new Duplex({ read: () => undefined, write: () => undefined });
  const clock = new SimulatedClock();
  const spliced = splice(client, app, { ...optionsOn(clock), backlog: new Faulty(1e9, clock) });
  client.push(Buffer.alloc(100_000));
  await waitFor('bytes to wait', () => app.writableLength > 0);
  client.destroy();
  assert.equal((await spliced).end, 'reset');
  assert.ok(faults.length > 0);
});
