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
const tryTimeoutMs = 1200;
/** All together less than the 4 s after which Docker's own DNS server asks again. */
const maxTries = 3;
const demotionMs = 30_000;
/** SERVFAIL, NOTIMP and REFUSED: another server may know more. */
const unhelpful = new Set([2, 4, 5]);

export class Forwarder {
  readonly #options: ForwarderOptions;
  /** Until when a server is asked last; monotonic ms. */
  readonly #demotedUntilMs = new Map<string, number>();

  constructor(options: ForwarderOptions) {
    this.#options = options;
  }

  /**
   * Forwards a query to the machine's resolvers, and returns the response; undefined if none responds. Servers that
   * have recently timed out are asked last.
   */
  async forward(question: Question): Promise<Buffer | undefined> {
    const servers = this.#options.resolvers.current();
    for (const server of this.#demotedUntilMs.keys())
      if (!servers.includes(server)) this.#demotedUntilMs.delete(server);
    const now = this.#options.clock.monotonic();
    const penaltyOf = (server: string): number => ((this.#demotedUntilMs.get(server) ?? 0) > now ? 1 : 0);
    const order = servers.toSorted((server, other) => penaltyOf(server) - penaltyOf(other));
    return order.length === 0 ? undefined : this.#askAll(order, question);
  }

  /**
   * Asks the DNS servers round-robin, up to `maxTries` times in all. The next try begins after a timeout, a network
   * error or an unhelpful response (SERVFAIL, NOTIMP, REFUSED); a late response to an earlier try still counts.
   * Resolves with the first helpful response, else the first unhelpful one, else undefined.
   */
  #askAll(servers: readonly string[], question: Question): Promise<Buffer | undefined> {
    const { clock, port } = this.#options;
    const { promise, resolve } = Promise.withResolvers<Buffer | undefined>();
    const finished = new AbortController();
    let tries = 0;
    let timer: { cancel(): void } | undefined;
    let fallback: Buffer | undefined;
    const finish = (answer: Buffer | undefined): void => {
      timer?.cancel();
      finished.abort();
      resolve(answer);
    };
    const tryNext = (): void => {
      timer?.cancel();
      if (tries === maxTries) return finish(fallback);
      const server = servers[tries % servers.length] ?? '';
      tries++;
      const thisTry = tries;
      const onAnswer = (answer: Buffer | undefined): void => {
        if (finished.signal.aborted) return;
        if (answer) this.#demotedUntilMs.delete(server);
        if (answer && !unhelpful.has(rcodeOf(answer))) return finish(answer);
        fallback ??= answer;
        // Otherwise a later try is already waiting for its own answer.
        if (thisTry === tries) tryNext();
      };
      const onTimeout = (): void => {
        this.#demotedUntilMs.set(server, clock.monotonic() + demotionMs);
        tryNext();
      };
      const owner = { destroy: () => finish(undefined) };
      timer = clock.after(tryTimeoutMs, contain(what, owner, onTimeout));
      const ask = question.isLong ? overTcp : overUdp;
      ask({ server, port, question, signal: finished.signal }, contain(what, owner, onAnswer));
    };
    tryNext();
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
const withClientId = (answer: Buffer, { packet }: Question): Buffer => withId(answer, packet.readUInt16BE(0));

/**
 * Sends a DNS query over UDP, and calls `answered` once: with the response, or with undefined after an error or an
 * abort. Against forged responses, it uses a random id and a new socket, hence a random port, which receives from this
 * server only.
 */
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
    isAnswerTo(answer, id, question.question) ? finish(withClientId(answer, question)) : undefined;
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
    if (isAnswerTo(message, id, question.question)) answer = withClientId(message, question);
    socket.destroy();
  };
  socket.on('data', contain(what, socket, onData));
  socket.write(framed(withId(question.packet, id)));
}
