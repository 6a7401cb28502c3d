// Passes DNS queries to the resolvers of this machine, and their answers back, both unchanged.
// Guarantees: an answer counts only if it comes from the server that was asked, to the port and with the id of this
// query, both random; a silent server delays a query once, and is then asked last for a while; every query ends after a
// few seconds.
import { randomInt } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { connect, isIPv6 } from 'node:net';
import { contain } from '#platform/exceptions.ts';
import type { Clock } from '#platform/ports.ts';
import { firstMessage, framed, isAnswerTo, rcodeOf, withId } from './dns-message.ts';
import type { HostResolvers } from './host-resolvers.ts';

export interface Question {
  packet: Buffer;
  question: Buffer;
  /** Over TCP, for an answer that is too long for UDP. */
  isLong: boolean;
}

export interface ForwarderOptions {
  resolvers: HostResolvers;
  port: number;
  clock: Clock;
}

const what = 'dns';
/** Asks the next server after this time, or the same one again; an answer of the previous one still counts. */
const nextMs = 1200;
/** All together less than the 4 s after which Docker's own DNS server asks again. */
const maxTries = 3;
const silentMs = 30_000;
/** SERVFAIL, NOTIMP and REFUSED: another server may know more. */
const unhelpful = new Set([2, 4, 5]);

export class Forwarder {
  readonly #options: ForwarderOptions;
  /** Until when a server is asked last; monotonic ms. */
  readonly #silent = new Map<string, number>();

  constructor(options: ForwarderOptions) {
    this.#options = options;
  }

  /** Returns the answer, or undefined if no server has one. */
  async forward(question: Question): Promise<Buffer | undefined> {
    const servers = this.#options.resolvers.current();
    for (const server of this.#silent.keys()) if (!servers.includes(server)) this.#silent.delete(server);
    const now = this.#options.clock.monotonic();
    const isSilent = (server: string): number => ((this.#silent.get(server) ?? 0) > now ? 1 : 0);
    const order = servers.toSorted((server, other) => isSilent(server) - isSilent(other));
    return order.length === 0 ? undefined : this.#askAll(order, question);
  }

  /**
   * Asks the DNS servers in turn, the next one after a pause or an unhelpful response. Resolves with the best response,
   * if any.
   */
  #askAll(servers: readonly string[], question: Question): Promise<Buffer | undefined> {
    const { clock, port } = this.#options;
    const { promise, resolve } = Promise.withResolvers<Buffer | undefined>();
    const over = new AbortController();
    let tries = 0;
    let timer: { cancel(): void } | undefined;
    let fallback: Buffer | undefined;
    const finish = (answer: Buffer | undefined): void => {
      timer?.cancel();
      over.abort();
      resolve(answer);
    };
    const next = (): void => {
      timer?.cancel();
      if (tries === maxTries) return finish(fallback);
      const server = servers[tries++ % servers.length] ?? '';
      const mine = tries;
      const answered = (answer: Buffer | undefined): void => {
        if (over.signal.aborted) return;
        if (answer) this.#silent.delete(server);
        if (answer && !unhelpful.has(rcodeOf(answer))) return finish(answer);
        fallback ??= answer;
        // A later try is already waiting for its own answer.
        if (mine === tries) next();
      };
      const late = (): void => {
        this.#silent.set(server, clock.monotonic() + silentMs);
        next();
      };
      const owner = { destroy: () => finish(undefined) };
      timer = clock.after(nextMs, contain(what, owner, late));
      const ask = question.isLong ? overTcp : overUdp;
      ask({ server, port, question, signal: over.signal }, contain(what, owner, answered));
    };
    next();
    return promise;
  }
}

interface Try {
  server: string;
  port: number;
  question: Question;
  signal: AbortSignal;
}

type Answered = (answer: Buffer | undefined) => void;

/** Restores the id of the client's query. */
const asAsked = (answer: Buffer, { packet }: Question): Buffer => withId(answer, packet.readUInt16BE(0));

/** Uses a new socket, hence a new random port, which receives from this server only. */
function overUdp({ server, port, question, signal }: Try, answered: Answered): void {
  const id = randomInt(65_536);
  const socket = createSocket(isIPv6(server) ? 'udp6' : 'udp4');
  let isOpen = true;
  const finish = (answer?: Buffer): void => {
    if (!isOpen) return;
    isOpen = false;
    signal.removeEventListener('abort', cancel);
    socket.close();
    answered(answer);
  };
  const cancel = (): void => finish();
  const owner = { destroy: cancel };
  const onMessage = (answer: Buffer): void =>
    isAnswerTo(answer, id, question.question) ? finish(asAsked(answer, question)) : undefined;
  signal.addEventListener('abort', cancel);
  socket.on('error', cancel);
  socket.on('message', contain(what, owner, onMessage));
  // Fails without a route, such as for an IPv6 address on a machine without IPv6.
  const send = (failed?: Error): void => {
    if (failed) finish();
    else if (isOpen) socket.send(withId(question.packet, id));
  };
  socket.connect(port, server, contain(what, owner, send));
}

/** Sends a DNS query over TCP, and calls `answered` with the response, or with undefined after a failure. */
function overTcp({ server, port, question, signal }: Try, answered: Answered): void {
  const id = randomInt(65_536);
  const socket = connect({ port, host: server, signal });
  let received = Buffer.alloc(0);
  let answer: Buffer | undefined;
  socket.on('error', () => undefined);
  socket.on('close', () => answered(answer));
  const onData = (part: Buffer): void => {
    received = Buffer.concat([received, part]);
    const message = firstMessage(received);
    if (!message) return;
    if (isAnswerTo(message, id, question.question)) answer = asAsked(message, question);
    socket.destroy();
  };
  socket.on('data', contain(what, socket, onData));
  socket.write(framed(withId(question.packet, id)));
}
