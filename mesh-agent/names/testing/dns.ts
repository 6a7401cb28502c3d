// A DNS client with a source address of its own, and DNS servers that answer as a test decides.
import { createSocket, type Socket as DatagramSocket } from 'node:dgram';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { Worker } from 'node:worker_threads';
import {
  type Answer,
  type DecodedPacket,
  decode,
  encode,
  type Packet,
  RECURSION_AVAILABLE,
  RECURSION_DESIRED,
  type RecordType,
} from 'dns-packet';
import { firstMessage, framed } from '#mesh-agent/names/dns-message.ts';

export interface Server {
  address: string;
  port: number;
}

/** Formats an answer as one line: its code, then its addresses. */
export function summary(packet: Buffer): string {
  const { rcode, answers = [], flag_tc: isCut } = decode(packet) as DecodedPacket & { rcode: string };
  return [
    rcode,
    ...(isCut ? ['truncated'] : []),
    ...answers.flatMap((answer) => (answer.type === 'A' ? `A ${answer.data}` : answer.type)),
  ].join(' ');
}

export function queryFor(name: string, type: RecordType = 'A', rest: Packet = {}): Buffer {
  return encode({ type: 'query', id: 4711, flags: RECURSION_DESIRED, questions: [{ type, name }], ...rest });
}

/** Sends messages from one address, and keeps the answers. */
export class Client {
  readonly answers: Buffer[] = [];
  readonly #socket: DatagramSocket;
  readonly #server: Server;

  private constructor(socket: DatagramSocket, server: Server) {
    this.#socket = socket;
    this.#server = server;
    socket.on('message', (answer) => void this.answers.push(answer));
    socket.on('error', () => undefined);
  }

  static async open(server: Server, from: string): Promise<Client> {
    const socket = createSocket('udp4');
    socket.bind({ address: from, exclusive: true });
    await once(socket, 'listening');
    return new Client(socket, server);
  }

  send(packet: Buffer): Promise<void> {
    return new Promise((resolve) =>
      this.#socket.send(packet, this.#server.port, this.#server.address, () => resolve()),
    );
  }

  /** Sends a packet, and returns the next answer; undefined if none arrives in time. */
  async ask(packet: Buffer, withinMs?: number): Promise<Buffer | undefined> {
    const answered = once(this.#socket, 'message', { signal: AbortSignal.timeout(withinMs ?? 10_000) });
    await this.send(packet);
    return answered.then(
      ([answer]) => answer as Buffer,
      () => undefined,
    );
  }

  close(): void {
    this.#socket.close();
  }
}

/** Sends one query from an address, and returns a line such as `NOERROR A 127.211.0.5`. */
export async function lookUp(
  server: Server,
  from: string,
  name: string,
  type: RecordType = 'A',
  withinMs?: number,
): Promise<string> {
  const client = await Client.open(server, from);
  const answer = await client.ask(queryFor(name, type), withinMs);
  client.close();
  return answer ? summary(answer) : 'no response';
}

/**
 * Returns the answers to messages that are sent over one TCP connection, until the server closes it or all have
 * arrived.
 */
export async function askOverTcp(
  { address: host, port }: Server,
  localAddress: string,
  packets: readonly Buffer[],
): Promise<Buffer[]> {
  const socket = connect({ host, port, localAddress });
  socket.on('error', () => undefined);
  for (const packet of packets) socket.write(framed(packet));
  const answers: Buffer[] = [];
  let received = Buffer.alloc(0);
  for await (const part of socket as AsyncIterable<Buffer>) {
    received = Buffer.concat([received, part]);
    for (let message = firstMessage(received); message; message = firstMessage(received)) {
      answers.push(message);
      received = received.subarray(message.length + 2);
    }
    if (answers.length === packets.length) break;
  }
  return answers;
}

/** Undefined: no response. */
export type Reply = (query: DecodedPacket, packet: Buffer, isLong: boolean) => Buffer | readonly Buffer[] | undefined;

/**
 * Encodes an answer with these records. Without the flag for recursion, glibc ignores one without records, even if
 * truncated.
 */
export function replyTo({ id, questions }: DecodedPacket, answers: Answer[], flags = 0): Buffer {
  return encode({ type: 'response', id, flags: flags | RECURSION_AVAILABLE, questions, answers });
}

/** Starts a resolver over UDP and TCP. */
export async function startResolver(address: string, port: number, reply: Reply): Promise<{ close(): void }> {
  const datagrams = createSocket('udp4');
  const repliesTo = (packet: Buffer, isLong: boolean): readonly Buffer[] => {
    const query = decoded(packet);
    return query ? [reply(query, packet, isLong) ?? []].flat() : [];
  };
  datagrams.on('message', (packet, from) => {
    for (const answer of repliesTo(packet, false)) datagrams.send(answer, from.port, from.address);
  });
  const server = createServer((socket) => {
    socket.on('error', () => undefined);
    socket.on('data', (part: Buffer) => {
      const packet = firstMessage(part);
      if (packet) for (const answer of repliesTo(packet, true)) socket.write(framed(answer));
    });
  });
  datagrams.bind({ address, port, exclusive: true });
  server.listen(port, address);
  await Promise.all([once(datagrams, 'listening'), once(server, 'listening')]);
  return { close: () => void (datagrams.close(), server.close()) };
}

/** Decodes a packet, if possible: the sidecar passes on queries with damaged additional records. */
function decoded(packet: Buffer): DecodedPacket | undefined {
  try {
    return decode(packet);
  } catch {
    return undefined;
  }
}

const flooding = `
const { workerData: { packet, from, to } } = require('node:worker_threads');
const socket = require('node:dgram').createSocket('udp4');
socket.on('error', () => undefined);
const send = () => {
  for (let count = 0; count < 100; count++) socket.send(packet);
};
socket.bind({ address: from }, () => socket.connect(to.port, to.address, () => setInterval(send, 5)));`;

/** Sends the message 20,000 times a second. */
export function flood(to: Server, from: string, packet: Buffer): { stop(): Promise<unknown> } {
  const worker = new Worker(flooding, { eval: true, workerData: { packet: new Uint8Array(packet), from, to } });
  return { stop: () => worker.terminate() };
}
