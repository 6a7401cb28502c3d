// HTTP/1 connections to the mesh agent, and the handling of their requests.
import type { Duplex } from 'node:stream';
import type { Backlog } from '#http2/backlog.ts';
import { endOwner } from '#platform/exceptions.ts';
import { thrownFailure } from '#mesh-agent/io/call-failure.ts';
import type { RequestHead } from './message-head.ts';
import { Downstream, type DownstreamOptions, type DownstreamOwner } from './downstream.ts';

/** Forwards a request. Throws CallFailure if no response has begun. */
export type PassRequest = (downstream: Downstream, request: RequestHead) => Promise<void>;

export class Http1Front implements DownstreamOwner {
  readonly #pass: PassRequest;
  readonly #options: Omit<DownstreamOptions, 'backlog'>;
  readonly #downstreams = new Set<Downstream>();

  constructor(pass: PassRequest, options: Omit<DownstreamOptions, 'backlog'>) {
    this.#pass = pass;
    this.#options = options;
  }

  take(stream: Duplex, backlog: Backlog): void {
    this.#downstreams.add(new Downstream(stream, this, { ...this.#options, backlog }));
  }

  /** Closes connections that wait for a request. */
  closeIdle(): void {
    for (const downstream of this.#downstreams) downstream.closeIdle();
  }

  request(downstream: Downstream, head: RequestHead): void {
    this.#pass(downstream, head)
      .catch((thrown: unknown) => downstream.fail(thrownFailure(thrown), head))
      .catch((thrown: unknown) => endOwner('http1_request', downstream, thrown));
  }

  closed(downstream: Downstream): void {
    this.#downstreams.delete(downstream);
  }
}
