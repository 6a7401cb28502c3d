// The secrets of each instance, in a directory of its own in memory.
// Guarantees: the directory says which versions it has, and which signal is due, also to the next agent. A file whose
// write was interrupted counts as outdated. No other user of the machine can read a file, except the user of the
// instance's process.
import { dirname } from 'node:path';
import { resolveUser } from '#agent/processes/users.ts';
import type { ReadIdRemap } from '#agent/core/engines.ts';
import type { SecretsWrite, WrittenSecrets } from '#plan/core/node/snapshot.ts';
import { secretsDirectoryOf, variablesFile, variablesOf } from '#plan/secrets/files-and-variables.ts';
import type { IdRemap } from '#plan/volumes/id-remap.ts';
import type { MemoryFiles } from '#platform/ports.ts';
import type { SecretCache } from './cache.ts';

type Write = SecretsWrite & { service: string; instance: string };

const stateFile = 'state.json';

export class InstanceFiles {
  readonly #memory: MemoryFiles;
  readonly #cache: Pick<SecretCache, 'get'>;
  readonly #readIdRemap: ReadIdRemap | undefined;
  /** Undefined after a change. */
  #known: ReadonlyMap<string, WrittenSecrets> | undefined;
  #changes = 0;

  constructor(memory: MemoryFiles, cache: Pick<SecretCache, 'get'>, readIdRemap?: ReadIdRemap) {
    this.#readIdRemap = readIdRemap;
    this.#memory = memory;
    this.#cache = cache;
  }

  /** Returns the written secrets by `service/instance`. `full`: also notices changes by other programs. */
  async view(full: boolean): Promise<ReadonlyMap<string, WrittenSecrets>> {
    if (this.#known && !full) return this.#known;
    const found = new Map<string, WrittenSecrets>();
    const changesBefore = this.#changes;
    for (const name of (await this.#memory.list()).map((entry) => entry.replace('_', '/')))
      found.set(name, await this.#read(name));
    if (changesBefore === this.#changes) this.#known = found;
    return found;
  }

  /**
   * Writes the secrets of an instance to its directory in memory, as files and as environment variables. The state file
   * has `during` while it writes and `after` at the end, so that an interruption shows. Throws `process_failed`.
   */
  async write(action: Write): Promise<void> {
    const { after, during, files, instance, isContainer, isNew, scope, service, user, uses } = action;
    const name = `${service}/${instance}`;
    const directory = secretsDirectoryOf(this.#memory.root, name);
    const secrets = uses.map((use) => ({ use, value: this.#cache.get({ scope, ...use }) }));
    const variables = variablesOf(secrets);
    const { uid } = user === undefined ? { uid: undefined } : await resolveUser(user);
    const remap = isContainer && files.length > 0 ? await this.#readIdRemap?.() : undefined;
    await this.#changing(async () => {
      if (isNew) await this.#memory.remove(directory);
      await this.#memory.makeDirectory(directory, isContainer ? 0o700 : 0o711);
      await this.#writeJson(directory, stateFile, during);
      for (const [at, { use, value }] of secrets.entries()) {
        const file = files.find((file) => file.at === at);
        if (!file) continue;
        for (const parent of parentsOf(file.path)) await this.#memory.makeDirectory(`${directory}/${parent}`, 0o755);
        const mode = Number.parseInt(use.mode ?? '0444', 8);
        // All users can enter the directory of a process.
        const rights = isContainer ? { mode, ...ownerOnMachine(use, remap) } : { mode: (mode & 0o700) | 0o400, uid };
        await this.#memory.write(`${directory}/${file.path}`, value, {
          ...rights,
          ...(!file.isMounted && temporaryIn(directory)),
        });
      }
      await this.#writeJson(directory, variablesFile, variables);
      await this.#writeJson(directory, stateFile, after);
    });
  }

  /** Notes that no signal is due. */
  async signalled(name: string): Promise<void> {
    const { due: _due, ...state } = await this.#read(name);
    await this.#changing(() => this.#writeJson(secretsDirectoryOf(this.#memory.root, name), stateFile, state));
  }

  remove(name: string): Promise<void> {
    return this.#changing(() => this.#memory.remove(secretsDirectoryOf(this.#memory.root, name)));
  }

  async #read(name: string): Promise<WrittenSecrets> {
    const text = await this.#memory.read(`${secretsDirectoryOf(this.#memory.root, name)}/${stateFile}`);
    return text === undefined ? { revision: '', versions: [] } : (JSON.parse(text) as WrittenSecrets);
  }

  #writeJson(directory: string, file: string, value: object): Promise<void> {
    return this.#memory.write(`${directory}/${file}`, Buffer.from(JSON.stringify(value)), {
      mode: 0o600,
      ...temporaryIn(directory),
    });
  }

  async #changing(change: () => Promise<void>): Promise<void> {
    try {
      await change();
    } finally {
      this.#changes++;
      this.#known = undefined;
    }
  }
}

/** Returns the ids on the machine of the user and the group that a container names for a file. */
function ownerOnMachine({ gid, uid }: Partial<IdRemap>, remap: IdRemap | undefined) {
  return remap ? { uid: remap.uid + (uid ?? 0), gid: remap.gid + (gid ?? 0) } : { uid, gid };
}

const temporaryIn = (directory: string): { temporary: string } => ({ temporary: `${directory}/new` });

function parentsOf(path: string): string[] {
  const parent = dirname(path);
  return parent === '.' ? [] : [...parentsOf(parent), parent];
}
