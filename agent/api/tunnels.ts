// Connects users with the apps of this node.
// Guarantees: a tunnel leads only to ports of the instance that it names. Open tunnels are reset within a second if a
// policy refuses them.
import { once } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { connect, type Socket } from 'node:net';
import { carry } from '#platform/net/carry.ts';
import type { ClusterPorts } from '#platform/ports.ts';
import { listenersOf } from '#platform/system/procfs.ts';
import { systemClock } from '#platform/time/clock.ts';
import { timeoutError } from '#platform/time/deadline.ts';
import { PhotonError } from '#model/core/errors.ts';
import { driverOf } from '#model/core/drivers.ts';
import type { ClientCertificate, NodePolicy } from '#model/core/generated.ts';
import type { TunnelRequest } from '#api/tunnel-protocol.ts';
import { refuse } from '#api/clients/gate.ts';
import { isEnding, type LocalInstance } from '#plan/core/node/local-instance.ts';
import { functionRefusal } from '#plan/grants/node-policy.ts';
import { type TunnelTarget, tunnelTarget } from '#plan/network/tunnels/target.ts';
import { grantChannel } from '#agent/core/channel.ts';
import { UserAccess } from './user-access.ts';

export interface TunnelsOptions extends ClusterPorts {
  policy: () => NodePolicy;
}

const connectMs = 5000;
const keepAliveMs = 20_000;

export class Tunnels {
  readonly #options: TunnelsOptions;
  readonly #access: UserAccess;
  /** Connections to apps, with their services. */
  readonly #open = new Map<Socket, string>();
  /** Undefined until the agent knows them. */
  #instances: readonly LocalInstance[] | undefined;

  constructor(options: TunnelsOptions) {
    this.#options = options;
    this.#access = new UserAccess({ ...options, onChange: () => this.#resetRefused() });
  }

  follow(instances: readonly LocalInstance[]): void {
    this.#instances = instances;
  }

  close(): void {
    this.#access.close();
  }

  /**
   * Connects a user's websocket to a port of an instance, if the policies allow it. Resolves at the end of the tunnel.
   * Without a request for a websocket, it only answers whether the tunnel would be allowed.
   */
  async answer(
    asked: TunnelRequest,
    client: ClientCertificate,
    request: IncomingMessage,
    response: ServerResponse,
  ): Promise<void> {
    const { log, policy } = this.#options;
    const { instanceId: instance, service } = asked;
    const { user } = client;
    const nodeRefusal = functionRefusal('tunnel', policy());
    if (nodeRefusal === undefined) await this.#access.ready();
    const refusal = nodeRefusal ?? this.#access.refusal(service);
    if (refusal !== undefined) {
      log.warn({ user, service, instance, reason: refusal }, 'refused a tunnel');
      return refuse(response, 403, 'policy_refused', refusal);
    }
    const target = this.#targetOf(asked);
    if (request.headers.upgrade === undefined) return void response.writeHead(200, { connection: 'close' }).end();
    const app = connect({
      ...target,
      allowHalfOpen: true,
      noDelay: true,
      keepAlive: true,
      keepAliveInitialDelay: keepAliveMs,
    });
    this.#open.set(app, service);
    app.once('close', () => this.#open.delete(app));
    app.on('error', () => undefined);
    try {
      await connected(app, `port ${target.port} of ${instance}`);
      const channel = await grantChannel(request);
      log.info({ user, service, instance, port: target.port }, 'opened a tunnel');
      await carry(app, channel);
    } finally {
      app.destroy();
    }
  }

  /** Returns where a tunnel leads. Throws `not_found`, and `api_unreachable` if the instances are unknown. */
  #targetOf({ instanceId, port, service }: TunnelRequest): TunnelTarget {
    if (!this.#instances)
      throw new PhotonError('api_unreachable', 'the agent has just started, and does not know its instances yet');
    const found = this.#instances.find(
      ({ assignment }) => assignment.service === service && assignment.instance_id === instanceId,
    );
    if (!found) throw new PhotonError('not_found', `this node does not run ${instanceId}`);
    // The client may not know of the drain yet. A drain does not wait for tunnels, so the app could stop before it
    // answers.
    if (isEnding(found)) throw new PhotonError('not_found', `${instanceId} is about to stop`);
    const unit = found.unit.known ? found.unit.value : undefined;
    // Another program may have the port of an app that has ended.
    if (found.unit.known && driverOf(found.assignment) && unit?.state !== 'running')
      throw new PhotonError('not_found', `${instanceId} is not running`);
    const pid = unit?.pid;
    const target = tunnelTarget(found, port, () => (pid === undefined ? [] : listenersOf(pid)));
    if (target) return target;
    throw new PhotonError(
      'not_found',
      port === undefined ? `${instanceId} has no port` : `${instanceId} does not listen on port ${port}`,
    );
  }

  #resetRefused(): void {
    for (const [app, service] of this.#open) if (this.#access.refusal(service) !== undefined) app.resetAndDestroy();
  }
}

/** Waits until the socket is connected. A failure throws `not_found`, so that the client tries another instance. */
async function connected(app: Socket, what: string): Promise<void> {
  const cancelTimeout = systemClock.deadline(connectMs, () => app.destroy(timeoutError(connectMs)));
  try {
    await once(app, 'connect');
  } catch (thrown) {
    throw new PhotonError('not_found', `could not connect to ${what}: ${(thrown as Error).message}`, { cause: thrown });
  } finally {
    cancelTimeout();
  }
}
