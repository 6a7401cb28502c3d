// One connection to a mesh port, and its states:
//
//   unidentified ─identify→ identified ─admit→ admitted ─splice→ spliced
//        └─distrust→ untrusted └─watch→ watching
//
// A connection may close in any state, and keeps its last one. A connection whose requests are parsed stays `admitted`.
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { TLSSocket } from 'node:tls';
import type { AccessRule } from '#plan/network/policies/access-policy.ts';
import type { Caller } from '#plan/network/policies/mtls-policy.ts';
import { formatAddress } from '#mesh-agent/config/config.ts';
import type { NamedPort } from '#mesh-agent/io/called-port.ts';
import { leavingName } from '#mesh-agent/io/server-names.ts';
import type { Joined } from '#mesh-agent/io/splice.ts';

/** The caller of a connection. */
export interface Peer {
  readonly caller: Caller;
  /** From the caller's certificate; only with mTLS. */
  readonly spiffeId?: string;
  /** SHA-256 of the caller's certificate; only with mTLS. */
  readonly fingerprint?: string;
  /** SHA-256 of the certificate that the port presented; only with TLS. */
  readonly presented?: string;
  /** The rule that forbids this caller to call the service. Each check of the policies sets it again. */
  deniedBy: AccessRule | undefined;
}

type ConnectionState =
  /** The port waits for the first bytes, or for the end of the handshake. */
  | { is: 'unidentified' }
  /** The caller's certificate is refused. The log still names the identity in it. */
  | { is: 'untrusted'; spiffeId: string | undefined }
  /** The caller is known, and is being checked or was refused. */
  | { is: 'identified'; peer: Peer }
  /** The caller only reads the subset of the instance. */
  | { is: 'watching'; peer: Peer }
  | { is: 'admitted'; peer: Peer }
  /** Bytes pass unchanged between the caller and the app. */
  | { is: 'spliced'; peer: Peer; joined: Joined };

const unidentified: ConnectionState = { is: 'unidentified' };

/** A connection from a caller. Its getters allocate nothing, as each request reads them. */
export class Connection {
  readonly tcp: Socket;
  /** Whether the caller is in this process, and `tcp` leads to the app. */
  readonly isShortcut: boolean;
  /** The caller's address, as `host:port`. */
  readonly remote: string;
  /** When the port accepted it; ms since 1970. */
  readonly since: number;
  /** Carries the app's bytes: the TCP connection, or TLS on it. */
  stream: Duplex;
  /** The port of the app that the caller has named; undefined for the one that the mesh port belongs to. */
  otherPort: NamedPort | undefined;
  #state = unidentified;

  constructor(tcp: Socket, since: number, isShortcut = false) {
    this.tcp = tcp;
    this.stream = tcp;
    this.isShortcut = isShortcut;
    this.remote = isShortcut
      ? 'this node'
      : formatAddress({ host: tcp.remoteAddress ?? '', port: tcp.remotePort ?? 0 });
    this.since = since;
  }

  get state(): Readonly<ConnectionState> {
    return this.#state;
  }

  /** Returns the caller, once it is identified. */
  get peer(): Peer | undefined {
    const state = this.#state;
    return state.is === 'unidentified' || state.is === 'untrusted' ? undefined : state.peer;
  }

  /** Returns the identity in the caller's certificate, also in a refused one. */
  get spiffeId(): string | undefined {
    return this.#state.is === 'untrusted' ? this.#state.spiffeId : this.peer?.spiffeId;
  }

  /** Returns the TLS server name that the caller has sent, if any. */
  get serverName(): unknown {
    return (this.stream as TLSSocket).servername;
  }

  /** Checks whether the caller only confirms that it has left the instance. */
  get isLeaving(): boolean {
    return this.serverName === leavingName;
  }

  distrust(spiffeId: string | undefined): void {
    this.#state = { is: 'untrusted', spiffeId };
  }

  identify(peer: Peer): void {
    this.#state = { is: 'identified', peer };
  }

  watch(peer: Peer): void {
    this.#state = { is: 'watching', peer };
  }

  admit(peer: Peer): void {
    this.#state = { is: 'admitted', peer };
  }

  splice(peer: Peer, joined: Joined): void {
    this.#state = { is: 'spliced', peer, joined };
  }
}
