// TCP connections to a draining instance: when each closes, and that no byte is lost.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { after, before, describe, it, test } from 'node:test';
import { freePort, waitFor } from '#testing/scratch.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { Drain, connectionsToClose, type Moment } from './drain.ts';
import { Mesh, MeshClock } from '#mesh-agent/testing/fixture.ts';

describe('the connections that close in a step of the drain', () => {
  const moment: Moment = { leftMs: 20_000, stepMs: 100, idleMs: 2000, answerMs: 30_000, hasOther: true };
  const idle = (quietMs: number, isAwaited = false) => ({ quietMs, isAwaited });

  /**
   * Closes 500 idle connections in steps of uneven length: how many had closed after each step, by the share of the
   * time, and in which order.
   */
  function drainOf(hasOther: boolean): { ended: [time: number, ended: number][]; order: number[] } {
    let open = Array.from({ length: 500 }, (_, at) => idle(10_000 + ((at * 7919) % 500)));
    let carried = 0;
    const ended: [number, number][] = [];
    const order: number[] = [];
    for (let [atMs, step] = [0, 0]; open.length > 0 && atMs <= 20_000; step++) {
      const stepMs = step % 50 === 49 ? 400 : 100;
      const done = connectionsToClose(open, { ...moment, hasOther, leftMs: 20_000 - atMs, stepMs }, carried);
      carried = done.carried;
      open = open.filter((connection) => !done.ending.includes(connection));
      order.push(...done.ending.map(({ quietMs }) => quietMs));
      atMs += stepMs;
      ended.push([atMs / 20_000, order.length / 500]);
    }
    return { ended, order };
  }

  it('idle connections close evenly over the remaining time, the longest idle first', () => {
    const { ended, order } = drainOf(true);
    for (const [time, share] of ended)
      assert.ok(Math.abs(time - share) < 0.03, `${share} had closed after ${time} of the time`);
    assert.equal(order.length, 500);
    assert.deepEqual(
      order,
      order.toSorted((a, b) => b - a),
    );
  });

  it('without another instance, all stay until the end', () => {
    const { ended } = drainOf(false);
    assert.deepEqual(
      ended.filter(([, share]) => share > 0).map(([, share]) => share),
      [1],
    );
    assert.ok((ended.at(-1)?.[0] ?? 0) >= 1);
  });

  it('a busy connection stays, and so does one whose caller waits for a response, even at the end', () => {
    const open = [idle(0), idle(1999), idle(29_000, true), idle(5000)];
    assert.deepEqual(connectionsToClose(open, { ...moment, leftMs: 0 }).ending, [idle(5000)]);
  });

  it('a caller that waits longer than the whole drain keeps its connection until the idle ones have closed', () => {
    const waits = idle(31_000, true);
    const rests = idle(5000);
    assert.deepEqual(connectionsToClose([waits, rests], moment, 0.99).ending, [rests]);
    assert.deepEqual(connectionsToClose([waits], moment, 0.999).ending, [waits]);
  });

  it('a drain of one second without another instance leaves each connection to the app', () => {
    const end = { ...moment, leftMs: -1000, idleMs: 0, answerMs: 1000, hasOther: false };
    assert.deepEqual(connectionsToClose([idle(300), idle(5000, true)], end).ending, []);
  });

  it('a blocked process does not make a connection idle', () => {
    assert.deepEqual(connectionsToClose([idle(3000)], { ...moment, leftMs: 0, stepMs: 3000 }).ending, []);
  });
});

test('a drain closes nothing if its end is unknown, or passed before it began', async () => {
  const clock = new SimulatedClock();
  const drains = [undefined, -5000, 500].map((leftMs) => {
    const seen = { ended: 0 };
    const connection = { quietMs: 60_000, isAwaited: false, leave: () => void seen.ended++ };
    const drain = new Drain({
      open: () => [connection],
      leftMs: () => leftMs,
      hasOther: () => true,
      idleMs: 1000,
      clock,
    });
    drain.start();
    return seen;
  });
  await clock.advance(10_000);
  assert.deepEqual(
    drains.map(({ ended }) => ended > 0),
    [false, false, true],
  );
});

const drainMs = 7000;
const bigBytes = 64 * 2 ** 20;
/** Sends the response to `slow`. */
let answerSlow: (() => void) | undefined;

/** Answers each line with the id of the instance: `slow` on request, `big` with many bytes. */
async function startApp(mesh: Mesh, id: string): Promise<number> {
  const answer = (socket: Socket, line: string): void => {
    if (line === 'big') socket.write(Buffer.alloc(bigBytes, id));
    else if (line === 'slow') answerSlow = () => void socket.write(`${id}\n`);
    else socket.write(`${id}\n`);
  };
  const server = createServer((socket) => {
    socket.on('error', () => undefined);
    socket.setEncoding('latin1').on('data', (text: string) => {
      for (const line of text.trimEnd().split('\n')) answer(socket, line);
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  mesh.onClose(() => void server.close());
  return (server.address() as { port: number }).port;
}

class Client {
  readonly socket: Socket;
  lines = 0;
  bytes = 0;
  last = '';
  /** `clean`, or the code of the error. */
  end: string | undefined;

  constructor(port: number) {
    this.socket = connect(port, '127.0.0.1');
    this.socket.setEncoding('latin1').on('data', (text: string) => {
      this.bytes += text.length;
      this.last = text;
    });
    this.socket.on('error', (error: NodeJS.ErrnoException) => (this.end = error.code ?? error.message));
    this.socket.on('close', () => (this.end ??= 'clean'));
  }

  say(line: string): this {
    this.lines++;
    this.socket.write(`${line}\n`);
    return this;
  }
}

const answerBytes = 'db-0\n'.length;
const endsOf = (clients: readonly Client[]): (string | undefined)[] => [...new Set(clients.map(({ end }) => end))];
const closedOf = (clients: readonly Client[]): number => clients.filter(({ end }) => end !== undefined).length;

async function answered(clients: Client[]): Promise<Client[]> {
  await waitFor('their responses', () =>
    clients.every(({ lines, bytes, end }) => bytes === lines * answerBytes || end !== undefined),
  );
  return clients;
}

describe('a draining instance with protocol tcp', () => {
  const clock = new MeshClock();
  let mesh: Mesh;
  let port: number;
  const idle: Client[] = [];
  /** When the idle connections closed, in order. */
  const times: number[] = [];
  let busy: Client[];
  let slow: Client;
  let big: Client;
  /** How the connections in use had ended when half of the idle ones were closed. */
  let endsInUse: (string | undefined)[];

  before(async () => {
    mesh = await Mesh.create('prod', clock);
    port = await freePort();
    const one = { id: 'db-0', app: await startApp(mesh, 'db-0'), mesh: await freePort() };
    const other = { id: 'db-1', app: await startApp(mesh, 'db-1'), mesh: await freePort() };
    for (const name of ['front', 'db']) await mesh.placeIdentity(name);
    await mesh.service('db', { protocol: 'tcp', ports: { tcp: 5432 } });
    await mesh.place({ name: 'front', upstreams: [{ service: 'db', port }] });
    await mesh.place({ name: 'db', protocol: 'tcp', instances: [one, other] });
    await mesh.instance('db', one.id, one.mesh);
    await mesh.start({ drainOpenMs: 300, drainIdleMs: 1000 });

    const dial = (count: number) => answered(Array.from({ length: count }, () => new Client(port).say('hello')));
    for (let batch = 0; batch < 6; batch++) idle.push(...(await dial(50)));
    for (const { socket } of idle) socket.on('close', () => times.push(clock.monotonic()));
    busy = await dial(5);
    [slow, big] = (await dial(2)) as [Client, Client];
    slow.say('slow');
    big.say('big').socket.pause();
    await waitFor('the app to get both requests', () => answerSlow && big.socket.readableLength > 0);
    await clock.advance(100);
    // Now the two are idle for longer than the others: they would close first.
    await answered(idle.map((client) => client.say('hello')));

    await mesh.instance('db', other.id, other.mesh);
    await mesh.instance('db', one.id, one.mesh, { desired: 'draining' });
    const drainUntil = clock.now() + drainMs;
    await mesh.place({ name: 'db', protocol: 'tcp', instances: [{ ...one, draining: true, drainUntil }, other] });
    await mesh.agent.reload();
    await waitFor('the other instance', () =>
      mesh.agent.endpoints('db').endpoints.some(({ instance_id }) => instance_id === other.id),
    );

    // The responses also show that the ends of the previous step have arrived.
    while (closedOf(idle) < idle.length / 2 && clock.now() < drainUntil) {
      await clock.advance(100);
      await answered(busy.map((client) => client.say('again')));
    }
    endsInUse = endsOf([...busy, slow, big]);
    answerSlow?.();
    big.socket.resume();
    await answered([slow]);
    await waitFor('the large response', () => big.bytes === answerBytes + bigBytes || big.end);
    const [elsewhere] = (await dial(1)) as [Client];
    while (clock.now() < drainUntil) {
      await clock.advance(100);
      await answered([elsewhere.say('hello')]);
    }
    elsewhere.socket.destroy();
    await waitFor('all connections to close', () => !endsOf([...idle, ...busy, slow, big]).includes(undefined));
  });

  after(() => mesh.close());

  it('keeps a busy connection until it is idle, and loses no response', () => {
    assert.deepEqual([endsInUse, endsOf(busy)], [[undefined], ['clean']]);
    for (const { lines, bytes } of busy) assert.deepEqual([bytes, lines > 10], [lines * answerBytes, true]);
  });

  it('loses no byte of a late response, or of one with a slow reader', () => {
    assert.deepEqual(
      [slow.end, slow.bytes, big.end, big.bytes],
      ['clean', 2 * answerBytes, 'clean', answerBytes + bigBytes],
    );
  });

  it('closes hundreds of idle connections one after another, and their callers reach another instance', async () => {
    assert.deepEqual(endsOf(idle), ['clean']);
    const middleMs = (times[Math.floor(idle.length * 0.75)] ?? 0) - (times[Math.floor(idle.length * 0.25)] ?? 0);
    // Evenly it is about a third of the drain. All at once it would be almost nothing.
    assert.ok(middleMs > drainMs / 14, `half of them closed within ${middleMs} ms`);
    const again = new Client(port).say('hello');
    await waitFor('a response', () => again.last === 'db-1\n');
    again.socket.destroy();
  });
});

it('a replaced mesh agent accepts no connections, and closes idle ones one after another', async (t) => {
  const clock = new MeshClock();
  const mesh = await Mesh.create('prod', clock);
  t.after(() => mesh.close());
  const port = await freePort();
  const app = await startApp(mesh, 'db-0');
  const instance = { id: 'db-0', app, mesh: await freePort() };
  for (const name of ['front', 'db']) await mesh.placeIdentity(name);
  await mesh.service('db', { protocol: 'tcp', ports: { tcp: 5432 } });
  await mesh.place({ name: 'front', upstreams: [{ service: 'db', port }] });
  await mesh.place({ name: 'db', protocol: 'tcp', instances: [instance] });
  await mesh.instance('db', instance.id, instance.mesh);
  const agent = await mesh.start({ drainIdleMs: 100 });
  const clients = Array.from({ length: 30 }, () => new Client(port).say('hello'));
  await waitFor('their responses', () => clients.every(({ bytes }) => bytes === answerBytes));
  const left = agent.leave(4000);
  await clock.advance(1500);
  const late = new Client(port);
  await waitFor('some of them to close', () => late.end && closedOf(clients) >= clients.length / 3);
  assert.ok(endsOf(clients).includes(undefined));
  await clock.advance(2500);
  await left;
  await waitFor('all connections to close', () => !endsOf(clients).includes(undefined));
  assert.deepEqual([endsOf(clients), late.end], [['clean'], 'ECONNREFUSED']);
});
