// Leads a user's connections to an app, through the agent of its node. The caller carries the bytes.
// Guarantees: if an instance does not accept a connection, others are tried before it fails.
import { highestPort, type TunnelRequest } from '#api/tunnel-protocol.ts';
import { advise, commandFor } from '#model/core/advice.ts';
import { hasEveryPort } from '#model/network/ports.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { ServiceInstance } from '#model/core/generated.ts';
import type { OpContext } from '#ops/core/context.ts';
import { parseIds } from '#ops/store/kinds.ts';
import { checkExists, findRecords, listKind, notFound, readOne, readRecord, readRecords } from '#ops/store/read.ts';
import { chooseInstance, isReady } from '#plan/network/tunnels/target.ts';
import type { Agents } from '#ops/core/agents.ts';
import { keyIdsOf } from '#plan/core/entries.ts';

/** Where tunnels lead. */
export interface TunnelDestination {
  service: string;
  /** Absent: any ready instance of the service. */
  instance?: string;
  /**
   * Set for a service with subsets: its first one. Only its instances count as ready, and those of
   * `revisions_without_subsets`.
   */
  subset?: string;
  revisions_without_subsets?: string[];
  /** The port that callers of the service reach; absent if it has none, or if its record is unreadable. */
  service_port?: number;
  /** Set for a service of a stack that declares no port: a local port then leads to the same port of the app. */
  same_ports?: true;
}

/** The app and the ports that a user wants to reach. */
export interface TunnelInput {
  /** SERVICE or INSTANCE. */
  subject: string;
  /** The ports to reach. Without `remote`: that of the service. */
  ports: readonly { local?: number; remote?: number }[];
}

/**
 * Returns the destination of a tunnel. Throws `not_found`, and `invalid_argument` for an invalid port, for several
 * instances, or if the service lacks a port that is needed.
 * @role viewer for stacks
 */
export async function findTunnelDestination(
  context: OpContext,
  { ports, subject }: TunnelInput,
): Promise<TunnelDestination> {
  for (const { remote = 1 } of ports)
    if (!Number.isInteger(remote) || remote < 1 || remote > highestPort)
      throw new PhotonError('invalid_argument', `${JSON.stringify(remote)} is not a port`, {
        expected: `1 to ${highestPort}`,
      });
  // Reads once first: an unreachable store fails at once.
  await checkExists(context);
  const destination = await destinationOf(context, subject);
  const service = await readRecord(context, 'service', [destination.service]);
  const port = service?.ports[service.protocol];
  if (service && port === undefined && hasEveryPort(service) && ports.every(({ local, remote }) => remote ?? local))
    return { ...destination, same_ports: true };
  if (service && port === undefined && ports.some(({ remote }) => remote === undefined))
    throw new PhotonError('invalid_argument', `the service ${destination.service} has no port`, {
      next: advise`If its app listens on one, name it: ${commandFor('portForward', { service: destination.service, ports: [':PORT'] })}`,
    });
  const subset = service?.subsets?.[0]?.name;
  const found = { ...destination, ...(port !== undefined && { service_port: port }) };
  if (subset === undefined) return found;
  const revisions = await readRecords(context, 'revision', [destination.service]);
  return {
    ...found,
    subset,
    revisions_without_subsets: revisions.flatMap(({ revision, spec }) => (spec.subsets ? [] : revision)),
  };
}

/** Parses `db`, `service/db`, `db-0-k3f9x2`, `db/db-0-k3f9x2` and `instance/db-0-k3f9x2`. */
async function destinationOf(context: OpContext, text: string): Promise<TunnelDestination> {
  const isPlain = !text.includes('/');
  if (isPlain || text.startsWith('service/')) {
    const ids = parseIds('service', text);
    const [service = ''] = ids;
    if (await readOne(context, 'service', ids)) return { service };
    const instances = isPlain ? await listKind(context, 'instance') : [];
    const found = instances.map(keyIdsOf).find((ids) => ids[1] === text);
    if (found?.[0] === undefined) throw notFound(context, 'service', ids, await listKind(context, 'service'));
    return { service: found[0], instance: text };
  }
  const { found, isSingle } = await findRecords(context, 'instance', parseIds('instance', text));
  const [service = '', instance = ''] = found[0] ? keyIdsOf(found[0]) : [];
  if (isSingle) return { service, instance };
  throw new PhotonError('invalid_argument', `${JSON.stringify(text)} names several instances`, {
    expected: 'SERVICE or INSTANCE',
  });
}

interface TunnelsOptions<Channel> {
  agents: Pick<Agents<Channel>, 'checkTunnel' | 'openTunnel'>;
  /** Those that the service has now. */
  instances: () => readonly ServiceInstance[];
  destination: TunnelDestination;
}

/** Instances to try for one connection: its client waits. */
const maxTries = 3;

/**
 * Tunnels to one destination. Each call throws `not_found` if there is no instance, else the error of the last one that
 * it tried.
 */
export class Tunnels<Channel> {
  readonly #options: TunnelsOptions<Channel>;
  readonly #failedInstances = new Set<string>();
  #lastWorkingInstance: string | undefined;

  constructor(options: TunnelsOptions<Channel>) {
    this.#options = options;
  }

  /** Throws if `open` would be refused. */
  check(port: number | undefined, signal: AbortSignal): Promise<void> {
    return this.#withInstance(
      (nodeId, request) => this.#options.agents.checkTunnel(nodeId, request, signal),
      port,
      signal,
    );
  }

  /** Opens a channel for one connection. `port`: undefined for that of the service. */
  open(port: number | undefined, signal: AbortSignal): Promise<Channel> {
    return this.#withInstance(
      (nodeId, request) => this.#options.agents.openTunnel(nodeId, request, signal),
      port,
      signal,
    );
  }

  /**
   * Calls `use` for one instance after another until it succeeds, at most `maxTries` times. Remembers the results, so
   * that the next connection prefers an instance that worked. Throws the last error if none does.
   */
  async #withInstance<T>(
    use: (nodeId: string, request: TunnelRequest) => Promise<T>,
    port: number | undefined,
    signal: AbortSignal,
  ): Promise<T> {
    const isOtherPort = port !== undefined && port !== this.#options.destination.service_port;
    const tried = new Set<string>();
    let lastError: unknown;
    while (tried.size < maxTries) {
      const pastResults = {
        failed: this.#failedInstances,
        ...(this.#lastWorkingInstance !== undefined && { worked: this.#lastWorkingInstance }),
      };
      const instance = chooseInstance(this.#candidates(), pastResults, tried);
      if (!instance) break;
      const { instance_id: instanceId, service } = instance;
      tried.add(instanceId);
      try {
        const result = await use(instance.node_id, { service, instanceId, ...(isOtherPort && { port }) });
        this.#failedInstances.delete(instanceId);
        this.#lastWorkingInstance = instanceId;
        return result;
      } catch (thrown) {
        if (signal.aborted) throw thrown;
        this.#failedInstances.add(instanceId);
        lastError = thrown;
      }
    }
    throw lastError ?? this.#noInstance();
  }

  /**
   * Returns the instance that the user has named, in any state; or else the ready ones, in the subset if there is one.
   */
  #candidates(): ServiceInstance[] {
    const { destination, instances } = this.#options;
    const { instance, revisions_without_subsets: revisionsWithoutSubsets = [], subset } = destination;
    if (instance !== undefined) return instances().filter((candidate) => candidate.instance_id === instance);
    return instances().filter(
      (instance) =>
        isReady(instance) &&
        (subset === undefined ||
          instance.subset === subset ||
          revisionsWithoutSubsets.includes(instance.revision ?? '')),
    );
  }

  #noInstance(): PhotonError {
    const { instance, service, subset } = this.#options.destination;
    if (instance !== undefined) return new PhotonError('not_found', `${instance} does not exist any more`);
    const state = subset === undefined ? 'ready' : `ready in the subset ${subset}`;
    return new PhotonError('not_found', `no instance of ${service} is ${state}`, {
      next: advise`To see why: ${commandFor('explainSubject', { subject: service })}`,
    });
  }
}
