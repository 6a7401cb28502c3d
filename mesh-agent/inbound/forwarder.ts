// Forwards an admitted connection to the app.
// Guarantees: for http services, and grpc services that ask for it, requests are parsed and `x-photoncloud-peer` names
// the caller (http.ts); other traffic passes unchanged. Each caller stays within its limits.
import type { Duplex } from 'node:stream';
import { asPhotonError } from '#model/core/errors.ts';
import { Goaway } from '#mesh-agent/io/goaway.ts';
import { CallFailure } from '#mesh-agent/io/call-failure.ts';
import type { Client } from '#mesh-agent/io/client-shares.ts';
import { openUdp } from '#mesh-agent/io/datagram-stream.ts';
import { detect, type DetectedProtocol } from '#mesh-agent/io/protocol-detect.ts';
import { resetStream, splice } from '#mesh-agent/io/splice.ts';
import { openTcp } from '#mesh-agent/outbound/dial.ts';
import type { Connection, Peer } from './connection.ts';
import type { PortHandover } from './handover.ts';
import type { InboundHttp } from './http.ts';
import type { OpenConnections } from './open-connections.ts';
import type { PortContext } from './options.ts';
import { refuseOverLimit } from './refusal.ts';

/** Chooses between parsing and splicing, and splices. */
export class Forwarder {
  readonly #context: PortContext;
  readonly #connections: OpenConnections;
  readonly #http: InboundHttp;
  readonly #handover: PortHandover;

  constructor(context: PortContext, connections: OpenConnections, http: InboundHttp, handover: PortHandover) {
    this.#context = context;
    this.#connections = connections;
    this.#http = http;
    this.#handover = handover;
  }

  /**
   * Forwards an admitted connection to the app, unless its caller has too many. Its requests are parsed as HTTP if the
   * app needs the caller's identity, or if they must be refused with a reason; otherwise bytes are copied unchanged.
   * Resolves when the HTTP parser has the connection, or the copying ends. `protocol`: what the first bytes have shown;
   * undefined if it must still be detected, as inside TLS or after a preamble.
   */
  async forward(connection: Connection, peer: Peer, protocol: DetectedProtocol | undefined): Promise<void> {
    const { clock, limits, metrics, service, sendsPeer } = this.#context;
    const { stream, tcp } = connection;
    const client = this.#connections.clientOf(connection);
    if (!client.connect(tcp)) return refuseOverLimit(this.#context, connection, 'too_many_connections');
    metrics.inboundConnections.inc({ service, transport: peer.caller.transport });

    const passesUnparsed = connection.otherPort !== undefined || (!sendsPeer() && !peer.deniedBy);
    if (passesUnparsed) return this.#spliceAsCall(connection, peer, client);

    const detected = protocol ?? (await detect(clock, stream, limits.requestHeadMs));
    if (detected === 'closed' || detected === 'silent') tcp.destroy();
    else this.#http.take(stream, detected);
    this.#handover.noteParsed();
  }

  /** Splices a connection, and counts it as one open call of its client. Resets it if the client is over its limits. */
  async #spliceAsCall(connection: Connection, peer: Peer, client: Client): Promise<void> {
    try {
      await client.call(() => this.#splice(connection, peer, client));
    } catch (thrown) {
      if (!(thrown instanceof CallFailure)) throw thrown;
      refuseOverLimit(this.#context, connection, 'overloaded');
    }
  }

  /** Connects to the app, and copies bytes between it and the caller. Resets the caller if the app is unreachable. */
  async #splice(connection: Connection, peer: Peer, { backlog }: Client): Promise<void> {
    const { otherPort, stream, remote } = connection;
    const { calls, clock, instance, limits, metrics, service, log } = this.#context;
    // Port 0 means that the instance has stopped.
    if (instance().app.port === 0) return resetStream(stream);
    const address = { ...instance().app, ...(otherPort && { port: otherPort.port }) };
    let app: Duplex;
    try {
      app = await (otherPort?.isUdp ? openUdp(address) : openTcp(clock, address, limits.appConnectMs));
    } catch (thrown) {
      const hasFailed = true;
      calls.note(hasFailed);
      metrics.refusals.inc({ service, reason: 'app_unreachable' });
      log.warn({ err: asPhotonError(thrown), instance: instance().id, remote }, 'could not reach the app');
      resetStream(stream);
      return;
    }
    const hasFailed = false;
    calls.note(hasFailed);

    const { idleMs, halfClosedIdleMs } = limits;
    const isGrpc = instance().protocol === 'grpc' && otherPort === undefined;
    const options = { idleMs, halfClosedIdleMs, backlog, clock, ...(isGrpc && { goaway: new Goaway() }) };
    const { forth, back } = await splice(stream, app, options, (joined) => {
      connection.splice(peer, joined);
      this.#handover.noteSpliced(joined);
    });
    metrics.bytes.inc({ service, side: 'inbound', direction: 'forth' }, forth);
    metrics.bytes.inc({ service, side: 'inbound', direction: 'back' }, back);
  }
}
