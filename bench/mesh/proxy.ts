// A proxy in this benchmark: two hops between client and app. Each hop is a process (with its children), like a
// sidecar.
import type { Program } from '#testing/scratch.ts';
import type { App } from './app.ts';

/**
 * tcp: forwards bytes. http: reads requests, and keeps and shares connections to the peer. grpc: the same with HTTP/2
 * on every connection.
 */
export type Path = 'tcp' | 'http' | 'grpc';

/** A port for clients. */
export interface Listener {
  port: number;
  /** `Host` header that the client sends. */
  host: string;
}

export interface Proxy {
  name: string;
  /** node: one process is the sidecar of many services, both callers and callees. */
  path: Path | 'node';
  /** Several, if one port accepts fewer connections than a measure opens. */
  listeners: [Listener, ...Listener[]];
  /** The caller's sidecar, then the callee's sidecar. */
  hops: Program[];
  /** The app behind the last hop. */
  app: App;
  /** Number of failed calls so far. Needed for gRPC, whose failed calls also have HTTP status 200. */
  failures?: () => Promise<number>;
}

/** The files of an identity. */
export interface Identity {
  /** Roots to trust. */
  bundle: string;
  /** Leaf and intermediate. */
  cert: string;
  key: string;
  /** Certificate and key in one file. */
  combined: string;
}

/**
 * One hop: forwards from one local port to another. The near hop (caller's side) connects with TLS, the far hop accepts
 * TLS.
 */
export interface Hop {
  side: 'near' | 'far';
  from: number;
  to: number;
  identity: Identity;
  dir: string;
}
