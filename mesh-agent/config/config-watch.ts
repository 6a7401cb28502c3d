// The configuration files: directories of `{service}.toml`, or single files.
// Guarantees: an invalid file is reported with its reason, and its previous content stays in effect; a deleted file
// removes its service, but an unreadable directory does not count as empty. Changes are found by watching, and by a
// check every few seconds; only changed files are parsed again.
import { type FSWatcher, readFileSync, watch } from 'node:fs';
import { readdir, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { parseServiceConfig, type ServiceConfig } from './config.ts';

export interface ConfigState {
  /** The configuration in effect, by service. */
  services: Map<string, ServiceConfig>;
  /** What is wrong with the latest file, by service, or by file name if the file was never valid. */
  problems: Map<string, string>;
}

/** The result of parsing a text. */
interface Verdict {
  text: string;
  problem: unknown;
}

export class ConfigSource {
  readonly #paths: readonly string[];
  readonly #inEffect = new Map<string, ServiceConfig>();
  readonly #verdicts = new Map<string, Verdict>();

  constructor(paths: readonly string[]) {
    this.#paths = paths;
  }

  /** Reads all files. Throws PhotonError `invalid_config` if one of the paths itself is unreadable. */
  async read(): Promise<ConfigState> {
    const files = new Map((await Promise.all(this.#paths.map(filesAt))).flat());
    const problems = new Map<string, string>();
    for (const file of this.#verdicts.keys()) if (!files.has(file)) this.#forget(file);
    for (const [file, mustMatchName] of files) this.#readOne(file, mustMatchName, problems);
    const services = new Map<string, ServiceConfig>();
    for (const config of this.#inEffect.values()) {
      const other = services.get(config.name);
      if (other) problems.set(config.name, `${config.file}: ignored, as ${other.file} configures the same service`);
      else services.set(config.name, config);
    }
    return { services, problems };
  }

  /** Reads one file synchronously: for a small one, the thread pool takes several times the processor time. */
  #readOne(file: string, mustMatchName: boolean, problems: Map<string, string>): void {
    try {
      const { problem } = this.#verdictOn(file, readFileSync(file, 'utf8'), mustMatchName);
      if (problem !== undefined) throw problem;
    } catch (thrown) {
      const cause = thrown as NodeJS.ErrnoException;
      // The file was deleted since the directory was listed.
      if (cause.code === 'ENOENT') this.#forget(file);
      else problems.set(this.#inEffect.get(file)?.name ?? basename(file, '.toml'), asPhotonError(thrown).explain());
    }
  }

  /** Parses a configuration file if its text has changed. If it is invalid, its previous version still applies. */
  #verdictOn(file: string, text: string, mustMatchName: boolean): Verdict {
    const known = this.#verdicts.get(file);
    if (known?.text === text) return known;
    const verdict: Verdict = { text, problem: undefined };
    try {
      this.#inEffect.set(file, parseNamed(text, file, mustMatchName));
    } catch (thrown) {
      verdict.problem = thrown;
    }
    this.#verdicts.set(file, verdict);
    return verdict;
  }

  #forget(file: string): void {
    this.#inEffect.delete(file);
    this.#verdicts.delete(file);
  }
}

/** Returns the files at a path, and whether each must be named after its service. */
async function filesAt(path: string): Promise<[file: string, mustMatchName: boolean][]> {
  try {
    if (!(await stat(path)).isDirectory()) return [[path, false]];
    const names = (await readdir(path)).filter((name) => name.endsWith('.toml') && !name.startsWith('.'));
    return names.sort().map((name) => [join(path, name), true]);
  } catch (thrown) {
    const cause = thrown as NodeJS.ErrnoException;
    throw new PhotonError('invalid_config', `could not be read (${cause.code ?? cause.message})`, {
      where: path,
      expected: 'a directory of {service}.toml files, or one such file',
      cause,
    });
  }
}

/** Parses a file, and checks that one in a directory is named after its service. */
function parseNamed(text: string, file: string, mustMatchName: boolean): ServiceConfig {
  const config = parseServiceConfig(text, file);
  const name = basename(file, '.toml');
  if (!mustMatchName || config.name === name) return config;
  throw new PhotonError('invalid_config', `$.service.name is ${config.name}`, {
    where: file,
    expected: `${name}, the name of the file`,
  });
}

/** Calls `onChange` when something below the path may have changed. */
export function watchPath(path: string, onChange: () => void): { cancel(): void } {
  let watcher: FSWatcher | undefined;
  try {
    // Files are replaced by renaming, which only a watch of the directory notices.
    watcher = watch(path.endsWith('.toml') ? dirname(path) : path, onChange);
    watcher.on('error', () => watcher?.close());
  } catch {
    // Without a watch, the regular check finds changes.
  }
  return { cancel: () => watcher?.close() };
}
