// Remembers the instances on other nodes that one service has called in plaintext. Such a call has no handshake that
// would fail on a path that drops large packets, so the agent measures the MTU of these paths. An instance counts
// for as long as it is ready, and the service watches it.
import { parseCalledName } from '#model/core/address.ts';
import type { PlainCall } from '#model/network/sidecar-view.ts';
import { type Destination, keyOfWay, type RemoteEndpointOptions, remoteEndpointOf } from './remote-endpoint.ts';

export class PlainCalls {
  readonly #options: RemoteEndpointOptions;
  readonly #called = new Map<string, Destination>();

  constructor(options: RemoteEndpointOptions) {
    this.#options = options;
  }

  /** Notes a connection that has opened. */
  note(destination: Destination): void {
    if (destination.way.transport !== 'plain' || !remoteEndpointOf(this.#options, destination)) return;
    this.#called.set(keyOfWay(destination.way), destination);
  }

  /** Lists the called instances that are still ready, and forgets the others. */
  list(): PlainCall[] {
    const calls: PlainCall[] = [];
    for (const [key, destination] of this.#called) {
      const { ip, nodeId: node } = remoteEndpointOf(this.#options, destination) ?? {};
      if (ip === undefined || node === undefined) this.#called.delete(key);
      else calls.push({ target: parseCalledName(destination.target).service, node, ip });
    }
    return calls;
  }
}
