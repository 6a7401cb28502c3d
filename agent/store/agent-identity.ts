// Identifies this agent to other agents that might use its node id.
import type { Liveness } from '#model/core/generated.ts';
import type { AgentPaths } from '#agent/config/config.ts';
import type { AgentInterfaces } from '#agent/core/interfaces.ts';
import type { Part } from '#agent/core/part.ts';
import { currentAddress } from '#agent/nodes/machine-address.ts';
import { agentUid } from './persisted-state.ts';

interface AgentIdentityOptions extends Pick<AgentInterfaces, 'addresses' | 'facts' | 'files' | 'random' | 'version'> {
  clusterId: string;
  nodeId: string;
  paths: AgentPaths;
  storeEndpoints: () => readonly string[];
}

/** The agent's uid, machine and address. */
export class AgentIdentity implements Part {
  readonly #options: AgentIdentityOptions;
  #uid = '';
  #address: string | undefined;

  constructor(options: AgentIdentityOptions) {
    this.#options = options;
  }

  /** Reads the agent's address and uid. Throws `invalid_config` if data_dir belongs to another node. */
  async start(): Promise<void> {
    const { addresses, storeEndpoints, files, paths, random, clusterId, nodeId } = this.#options;
    this.#address = await currentAddress(addresses, storeEndpoints());
    this.#uid = await agentUid(files, paths, random, { clusterId, nodeId });
  }

  /** Returns the identity for the liveness record. */
  liveness(): Omit<Liveness, 'session'> {
    const { facts, version } = this.#options;
    const address = this.#address;
    return {
      agent_uid: this.#uid,
      machine_id: facts.machineId,
      boot_id: facts.bootId,
      ...(address !== undefined && { address }),
      version,
    };
  }
}
