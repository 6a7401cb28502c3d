// The names port: where the firewall of the machine sends every connection to a virtual address, and every DNS query.
// Guarantees: the caller is known by its source address, the called service by the virtual address; a connection whose
// caller or service is unknown is refused, never forwarded. The next process shares the sockets before this one closes
// them. Each caller has its own sockets for DNS queries, so a flood overflows only the queues of its sender.
import { createSocket, type Socket as DatagramSocket } from 'node:dgram';
import type { Socket } from 'node:net';
import { contain } from '#platform/exceptions.ts';
import { isLoopback } from '#model/core/address.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import {
  dnsAddressOf,
  dnsQueryRate,
  dnsQueueOf,
  isInServiceRange,
  parseServiceRange,
  type ServiceRange,
} from '#model/network/service-range.ts';
import { gatewayOf, parseSubnet } from '#plan/core/subnet.ts';
import { CallFailure, failureAnswer } from '#mesh-agent/io/call-failure.ts';
import type { Limits } from '#mesh-agent/io/limits.ts';
import { closeServer, createTcpServer, listenAt, listenForDatagrams } from '#mesh-agent/io/listen.ts';
import { detect } from '#mesh-agent/io/protocol-detect.ts';
import { resetStream } from '#mesh-agent/io/splice.ts';
import { stopReceiving } from '#mesh-agent/io/process-messages.ts';
import { noStack } from './address-table.ts';
import { Budget } from './caller-limits.ts';
import { type Caller, Callers } from './callers.ts';
import { type Client, DnsServer } from './dns-server.ts';
import { HostResolvers } from './host-resolvers.ts';
import { RefusalLog, type RefusalLogPorts } from './refusal-log.ts';
import { UdpFlows } from './udp-flows.ts';
import { answerTrial } from './zone.ts';

export interface NamesConfig {
  port: number;
  /** Virtual addresses, in CIDR form. */
  range: string;
  /** Where the machine's DNS servers are configured, and their port. */
  resolvers: { file: string; port: number };
}

export interface NamesPorts extends RefusalLogPorts {
  limits: Limits;
}

const what = 'names';
const retryMs = 1000;
/** How long a connection waits for the record of an address that another sidecar or process may already know. */
const recordMs = 1000;
/** Refused connections that may still read the reason. */
const maxRefused = 256;
const receiveBufferBytes = 4 * 1024 * 1024;
const maxSendBytes = 1024 * 1024;
/** `forwarded`: all callers share the machine's resolver, and dnsmasq handles 150 queries at a time. */
const dnsAllowance = { ...dnsQueryRate, forwarded: 64, dnsConnections: 64 };

/** In place of the calling service, for a refusal of an unknown caller. */
const unknownService = '';

/** An open listener. */
interface Listener {
  leave(): Promise<void>;
}

/** A query over UDP. */
interface Asked {
  packet: Buffer;
  client: Client;
  from: { address: string; port: number };
}

export class Names {
  readonly range: ServiceRange;
  readonly #config: NamesConfig;
  readonly #ports: NamesPorts;
  readonly #dnsAddress: string;
  readonly #dns: DnsServer;
  readonly #budget: Budget;
  readonly #callers = new Callers();
  readonly #listeners = new Map<string, Listener>();
  readonly #problems = new Map<string, PhotonError>();
  /**
   * The sockets of single callers for DNS queries, and those of UDP ports, by protocol and address. Undefined: it could
   * not be opened.
   */
  readonly #callerSockets = new Map<string, Promise<Listener | undefined>>();
  #callerList: readonly Caller[] = [];
  #subscriptions: { cancel(): void }[] = [];
  /** Connections that no service has: to the DNS server, or refused. */
  readonly #trackedSockets = new Set<Socket>();
  readonly #refusals: RefusalLog;
  #retry: { cancel(): void } | undefined;
  #isClosed = false;

  /** Throws PhotonError `invalid_argument`. */
  constructor(config: NamesConfig, ports: NamesPorts) {
    const range = parseServiceRange(config.range);
    if (!range)
      throw new PhotonError('invalid_argument', `${config.range} is not a service range`, {
        expected: 'such as 10.211.0.0/16',
      });
    const { clock, metrics } = ports;
    this.range = range;
    this.#config = config;
    this.#ports = ports;
    this.#dnsAddress = dnsAddressOf(config.range);
    this.#budget = new Budget(dnsAllowance, clock);
    const resolvers = new HostResolvers({
      file: config.resolvers.file,
      isOwn: (address) => isInServiceRange(range, address),
      clock,
    });
    this.#dns = new DnsServer({ resolvers, port: config.resolvers.port, clock, metrics, budget: this.#budget });
    this.#refusals = new RefusalLog(ports);
  }

  /** Sets the services of this machine that may call others. */
  follow(callers: readonly Caller[]): void {
    this.#callers.replace(callers);
    this.#budget.keep(new Set(callers.map(({ service }) => service)));
    this.#callerList = callers;
    for (const subscription of this.#subscriptions) subscription.cancel();
    this.#subscriptions = this.#callers.tables().map((table) => table.onChange(() => this.#updateCallerSockets()));
    this.#updateCallerSockets();
  }

  /**
   * Opens and closes sockets so that each caller has its own for DNS, and a flood overflows only its sender's queue.
   * The firewall sends the queries of containers to their gateway, and those of processes to an address of their
   * service. Each UDP port that a caller may call gets a socket too. Does nothing until the main DNS socket is open.
   */
  #updateCallerSockets(): void {
    const { port } = this.#config;
    if (this.#isClosed || !this.#listeners.has(`${this.#dnsAddress}:${port}`)) return;
    const gateways = this.#callerList
      .flatMap(({ subnets }) => subnets.flatMap((subnet) => parseSubnet(subnet) ?? []))
      .map(gatewayOf);
    const serviceAddresses = this.#callerList.flatMap(({ addresses, service }) => addresses.addressOf(service) ?? []);

    const desired = new Map<string, () => Promise<Listener | undefined>>();
    for (const host of [...gateways, ...serviceAddresses])
      desired.set(`udp ${host}`, () => this.#listenForDns({ host, port }));
    for (const host of [...gateways, ...serviceAddresses.map(dnsQueueOf)])
      desired.set(`tcp ${host}`, () => this.#listenTcp({ host, port }));
    for (const [host, target] of this.#callerList.flatMap(({ addresses, service }) => addresses.udpPortsFor(service)))
      desired.set(`udp ${host}`, () => this.#listenForUdpCalls({ host, port }, target));

    for (const [where, listener] of this.#callerSockets) {
      if (desired.has(where)) continue;
      this.#callerSockets.delete(where);
      contain(what, undefined, async () => (await listener)?.leave())();
    }
    for (const [where, open] of desired)
      if (!this.#callerSockets.has(where)) this.#callerSockets.set(where, this.#openCallerSocket(where, open));
  }

  /**
   * Opens a caller's socket. A failure is logged and gives undefined: the socket for all addresses then receives that
   * caller's queries, and the next update tries again.
   */
  #openCallerSocket(where: string, open: () => Promise<Listener | undefined>): Promise<Listener | undefined> {
    return open().catch((err: unknown) => {
      this.#callerSockets.delete(where);
      this.#ports.log.warn(
        { err, listener: where },
        'could not open a socket for a UDP port, or for the DNS queries of a service',
      );
      return undefined;
    });
  }

  /** Opens the sockets; those that fail are retried. */
  async start(): Promise<void> {
    const { port } = this.#config;
    await this.#openListener(`0.0.0.0:${port}`, () => this.#listenTcp({ host: '0.0.0.0', port }));
    // Keeps other users from taking the port at the address of a future caller.
    await this.#openListener(`udp 0.0.0.0:${port}`, () => this.#listenForDns({ host: '0.0.0.0', port }));
    await this.#openListener(`${this.#dnsAddress}:${port}`, () => this.#listenForDns({ host: this.#dnsAddress, port }));
    this.#updateCallerSockets();
    const retry = (): Promise<void> => this.start();
    if (this.#problems.size > 0 && !this.#isClosed)
      this.#retry = this.#ports.clock.after(retryMs, contain(what, { destroy: retry }, retry));
  }

  problems(): string[] {
    return [...this.#problems.values()].map((problem) => `names do not work: ${problem.explain()}`);
  }

  /** Returns the addresses that another process uses. */
  taken(): string[] {
    return [...this.#problems].flatMap(([where, { cause }]) =>
      (cause as NodeJS.ErrnoException)?.code === 'EADDRINUSE' ? [where] : [],
    );
  }

  /** Leaves new connections and queries to the next process. Resolves when the waiting queries are answered. */
  async leave(): Promise<void> {
    this.#isClosed = true;
    this.#retry?.cancel();
    for (const subscription of this.#subscriptions) subscription.cancel();
    const callerSockets = [...this.#callerSockets.values()];
    this.#callerSockets.clear();
    await Promise.all(
      [...this.#listeners.values(), ...callerSockets].map(async (listener) => (await listener)?.leave()),
    );
    this.#listeners.clear();
  }

  async stop(): Promise<void> {
    for (const socket of this.#trackedSockets) socket.destroy();
    await this.leave();
  }

  /** Opens a listener, unless it is open already. A failure is noted, and logged once. */
  async #openListener(where: string, open: () => Promise<Listener | undefined>): Promise<void> {
    if (this.#listeners.has(where) || this.#isClosed) return;
    try {
      const listener = await open();
      this.#problems.delete(where);
      if (this.#isClosed) await listener?.leave();
      else if (listener) this.#listeners.set(where, listener);
    } catch (thrown) {
      if (!this.#problems.has(where))
        this.#ports.log.error({ err: thrown, listener: where }, 'could not serve names; retrying');
      this.#problems.set(where, asPhotonError(thrown));
    }
  }

  async #listenTcp(address: { host: string; port: number }): Promise<Listener> {
    const server = createTcpServer((socket: Socket) => this.#accept(socket));
    // With `reusePort`, only this user can open the port again, for the address of one caller.
    await listenAt(
      server,
      { ...address, exclusive: true, reusePort: true },
      { where: `${address.host}:${address.port}` },
    );
    return {
      leave: () => {
        // Does not wait for open connections.
        void closeServer(server);
        return Promise.resolve();
      },
    };
  }

  /**
   * Listens for DNS queries over UDP and answers them; returns undefined if another worker process does that. The
   * listener's `leave` stops receiving, and closes the socket once the pending queries are answered.
   */
  async #listenForDns(address: { host: string; port: number }): Promise<Listener | undefined> {
    const socket = createSocket({ type: 'udp4', reusePort: true });
    const pending = new Set<Promise<void>>();
    const onMessage = (packet: Buffer, from: { address: string; port: number }): Promise<void> | undefined => {
      const client = this.#clientAt(from.address);
      if (!client) this.#answerUnknownSender(socket, packet, from);
      if (!client || !this.#dns.admits(client)) return undefined;
      const answered = this.#answerOverUdp(socket, { packet, client, from }).finally(() => pending.delete(answered));
      pending.add(answered);
      return answered;
    };
    socket.on('message', contain('dns', undefined, onMessage));
    if (!(await listenForDatagrams(socket, address))) return undefined;
    socket.setRecvBufferSize(receiveBufferBytes);
    return {
      leave: async () => {
        stopReceiving(socket);
        // Every query ends after a few seconds.
        await Promise.allSettled(pending);
        socket.close();
      },
    };
  }

  /**
   * Listens at the virtual address of a service's UDP port, and relays the datagrams of known callers to `target`. Each
   * such address needs its own socket, as nothing else shows where a datagram was sent. Returns undefined if another
   * worker process receives UDP.
   */
  async #listenForUdpCalls(address: { host: string; port: number }, target: string): Promise<Listener | undefined> {
    const socket = createSocket({ type: 'udp4', reusePort: true });
    const flows = new UdpFlows(socket, target, this.#ports.clock);
    const onMessage = (datagram: Buffer, from: { address: string; port: number }): void => {
      const caller = this.#callers.at(from.address);
      if (!caller) return this.#noteRefusal(from.address, unknownService, this.#unknownCaller(from.address));

      const refusal = isolationRefusal(caller, target);
      if (refusal) this.#noteRefusal(from.address, caller.service, refusal);
      else flows.pass(datagram, caller, from);
    };
    socket.on('message', contain('connection', undefined, onMessage));
    if (!(await listenForDatagrams(socket, address))) return undefined;
    return {
      leave: () => {
        flows.close();
        socket.close();
        return Promise.resolve();
      },
    };
  }

  async #answerOverUdp(socket: DatagramSocket, { packet, client, from }: Asked): Promise<void> {
    const isTcp = false;
    const answer = await this.#dns.answer(packet, client, isTcp);
    // A client that does not read its answers must not fill the memory.
    if (answer && socket.getSendQueueSize() < maxSendBytes)
      socket.send(answer, from.port, from.address, () => undefined);
  }

  /** Handles a DNS query from an address of no service: answers only the test query of `doctor`, and logs any other. */
  #answerUnknownSender(socket: DatagramSocket, packet: Buffer, { address, port }: Asked['from']): void {
    const answer = answerTrial(packet, this.#dnsAddress);
    if (!answer) this.#noteRefusal(address, unknownService, this.#unknownCaller(address));
    else if (port !== 0 && socket.getSendQueueSize() < maxSendBytes)
      socket.send(answer, port, address, () => undefined);
  }

  /**
   * Identifies the sender of a DNS query by its address: a service, or the machine itself, whose `caller` is ''.
   * Returns undefined for any other address, and while no service runs here.
   */
  #clientAt(address: string): Client | undefined {
    const caller = this.#callers.at(address);
    if (caller) {
      const { addresses, hasOwnServers = false, names, service } = caller;
      return {
        caller: service,
        ...(!isInServiceRange(this.range, address) && { container: address }),
        addresses,
        names,
        hasOwnServers,
      };
    }
    const [addresses] = this.#callers.tables();
    if (!addresses || !this.#isOwnMachine(address)) return undefined;
    const names = { current: () => noStack, loaded: (ms: number) => addresses.waitFor(() => addresses.isKnown, ms) };
    return { caller: '', addresses, names };
  }

  #isOwnMachine(address: string): boolean {
    return isLoopback(address) || isInServiceRange(this.range, address);
  }

  /**
   * Handles a TCP connection that the firewall has sent to this port. One to the DNS address, or to an address outside
   * the service range, is DNS. Any other is a call: its source address identifies the calling service, and its
   * destination, a virtual address, the called one. It is refused if either is unknown.
   */
  async #accept(socket: Socket): Promise<void> {
    socket.on('error', () => undefined);
    const { remoteAddress: remote, localAddress: called } = socket;
    // The peer has already disconnected.
    if (remote === undefined || called === undefined) return void socket.destroy();
    if (called === this.#dnsAddress || !isInServiceRange(this.range, called)) return this.#serveDns(socket, remote);

    const caller = this.#callers.at(remote);
    if (!caller) return this.#refuse(socket, unknownService, this.#unknownCaller(remote));
    const { service: source, addresses } = caller;
    if (!caller.admits(socket)) {
      this.#refusals.note(remote, {
        service: source,
        reason: 'too_many_connections',
        message: `${source} has too many open connections`,
      });
      return resetStream(socket);
    }

    // The record of a new address may not have reached this sidecar yet.
    await addresses.waitFor(() => addresses.serviceAt(called) !== undefined || socket.destroyed, recordMs);
    const target = addresses.serviceAt(called);
    if (target === undefined)
      return this.#refuse(socket, source, new CallFailure('unknown_service', `no service has the address ${called}`));

    const refusal = isolationRefusal(caller, target);
    if (refusal) return this.#refuse(socket, source, refusal);
    await caller.call(socket, target);
  }

  async #serveDns(socket: Socket, remote: string): Promise<void> {
    const client = this.#clientAt(remote);
    if (!client) return this.#refuse(socket, unknownService, this.#unknownCaller(remote));
    this.#track(socket);
    await this.#dns.serve(socket, client);
  }

  #unknownCaller(remote: string): CallFailure {
    return new CallFailure(
      'peer_refused',
      this.#isOwnMachine(remote)
        ? 'the calling process belongs to no service, or its service shares its user with others: set run.user of the service'
        : `${remote} belongs to no service of this machine`,
    );
  }

  /**
   * Logs a refusal, and responds to an HTTP/1 client with the reason. Other connections are reset, and so are all while
   * `maxRefused` refused or DNS connections are open.
   */
  async #refuse(socket: Socket, service: string, failure: CallFailure): Promise<void> {
    this.#noteRefusal(socket.remoteAddress ?? '', service, failure);
    if (this.#trackedSockets.size >= maxRefused) return resetStream(socket);
    this.#track(socket);
    if ((await detect(this.#ports.clock, socket, this.#ports.limits.detectMs)) !== 'http1') return resetStream(socket);
    socket.write(failureAnswer(failure, { keep: false, bodiless: false }), 'latin1');
    socket.destroySoon();
  }

  #noteRefusal(remote: string, service: string, { code, message }: CallFailure): void {
    this.#refusals.note(remote, { service, reason: code, message });
  }

  #track(socket: Socket): void {
    this.#trackedSockets.add(socket);
    socket.once('close', () => this.#trackedSockets.delete(socket));
  }
}

/** Returns why an isolated service may not call a target; undefined if it may. */
function isolationRefusal({ addresses, onlyStack, service }: Caller, target: string): CallFailure | undefined {
  if (onlyStack === undefined || addresses.stackOf(target) === onlyStack) return undefined;
  return new CallFailure('access_denied', `${service} is isolated, and ${target} is no service of its stack`);
}
