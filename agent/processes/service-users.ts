// Gives the processes of each service a user of their own, if the agent runs as root.
// Guarantees: a service keeps its user when the agent restarts. A full disk changes nothing else.
import type { Assignment } from '#model/core/generated.ts';
import { servicesWithoutUser, uidsAfter } from '#plan/grants/process-users.ts';
import { asJson, type StateFiles } from '#platform/system/state-files.ts';
import type { AgentConfig } from '#agent/config/config.ts';

/** `path`: the state file with the uid of each service. */
export interface ServiceUsersOptions {
  config: Pick<AgentConfig, 'node' | 'process'>;
  files: Pick<StateFiles, 'readAs' | 'write'>;
  path: string;
  /** User of the agent. */
  uid: number;
}

/** Chooses and remembers the uid of each service. */
export class ServiceUsers {
  readonly #options: ServiceUsersOptions;
  #uids: ReadonlyMap<string, number> | undefined;
  #savedCount = 0;

  constructor(options: ServiceUsersOptions) {
    this.#options = options;
  }

  /**
   * Returns `uid:gid` by service, for processes whose record names no user; undefined if they run as the agent's user.
   */
  async choose(assignments: readonly Assignment[]): Promise<ReadonlyMap<string, string> | undefined> {
    const { config, uid } = this.#options;
    if (uid !== 0) return undefined;
    const services = servicesWithoutUser(assignments);
    const { uid_range: range, user } = config.process;
    if (user !== undefined) return new Map(services.map((service) => [service, user]));
    this.#uids = uidsAfter(this.#uids ?? (await this.#load()), services, config.node.node_id, range);
    if (this.#uids.size !== this.#savedCount) await this.#save(this.#uids);
    return new Map([...this.#uids].map(([service, own]) => [service, `${own}:${own}`]));
  }

  async #load(): Promise<Map<string, number>> {
    const value = (await this.#options.files.readAs(this.#options.path, asJson)) ?? {};
    const uids = new Map(
      Object.entries(value).filter((entry): entry is [string, number] => Number.isInteger(entry[1])),
    );
    this.#savedCount = uids.size;
    return uids;
  }

  async #save(uids: ReadonlyMap<string, number>): Promise<void> {
    const { files, path } = this.#options;
    await files.write(path, `${JSON.stringify(Object.fromEntries(uids))}\n`, 0o600).then(
      () => (this.#savedCount = uids.size),
      () => undefined,
    );
  }
}
