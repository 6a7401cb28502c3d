// The way of a request to an instance of this process: from the caller's connection straight to the app.
import type { Transport } from '#plan/network/policies/mtls-policy.ts';
import type { Identity } from '#mesh-agent/config/identity.ts';
import type { ExchangeOptions, ExchangeResult } from '#mesh-agent/http1/proxy-request.ts';
import type { RelayOptions } from '#mesh-agent/http2/relay.ts';

/** A service of this process, as its handshake would show it. */
export interface LocalCaller {
  service: string;
  transport: Transport;
  identity: Identity | undefined;
}

export type LocalExchange = Omit<ExchangeOptions, 'dropFromAnswer' | 'pool' | 'silence'>;
export type LocalRelay = Omit<RelayOptions, 'dropFromAnswer' | 'sessions'>;

/** Carries the requests of one caller to one instance. */
export interface Shortcut {
  exchange(options: LocalExchange): Promise<ExchangeResult>;
  relay(options: LocalRelay): Promise<ExchangeResult>;
}

/** The mesh ports of this process, by `localPortKey`. A port without a shortcut for the caller gets a connection. */
export type LocalPorts = Map<string, { shortcutFor(caller: LocalCaller): Shortcut | undefined }>;

export function localPortKey(service: string, instanceId: string, host: string, port: number): string {
  return `${service} ${instanceId} ${host} ${port}`;
}
