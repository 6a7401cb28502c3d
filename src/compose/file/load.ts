// Makes one model of compose files: variables, included files, services that extend others, and overrides, by the rules
// of the Compose Specification.
import type { Report } from './findings.ts';
import { parseEnvFile } from './env-file.ts';
import { adviceOnUnsetVariable, interpolate, type Interpolation, overlay, type Variables } from './interpolate.ts';
import { merge } from './merge.ts';
import { normalizeService } from './normalize.ts';
import { fieldsOf, itemsOf, type Part, type Source, textOf, withFields, without } from './part.ts';
import { parseCompose } from './parse.ts';

export interface FoundFile {
  /** `other`: a socket or device. */
  kind: 'file' | 'directory' | 'other';
  /** Undefined if the file is large or not text. */
  text?: string;
  /** The bytes of a file that may become a secret, if `text` does not have them all. */
  base64?: string;
  /** Of a file: `0644`. */
  mode?: string;
  /** `uid:gid`. */
  owner?: string;
  /** Its path passes a symlink, or it has a hard link. An agent may refuse to mount it. */
  linked?: boolean;
}

export interface Files {
  /** The absolute path; `~` is the home directory. */
  resolve: (directory: string, path: string) => string;
  /** Undefined if nothing has this path. */
  read: (path: string) => FoundFile | undefined;
}

/** Compose files that are merged, each overriding the previous ones. */
export interface Application {
  files: readonly string[];
  /** Their names are relative to this directory. */
  from: string;
  /** Relative paths in the files start here. */
  directory: string;
  variables: Variables;
}

/** Returns the first line of a file, as the place of a problem with the whole file. */
const startOf = (file: string): Pick<Part, 'source' | 'line'> => ({ source: { file, directory: '' }, line: 1 });

/** Files that include others twice, or long chains, must not use up time or memory. */
const maxIncluded = 1000;
const maxChainLength = 100;

export class Loader {
  /** The absolute paths of the compose files that were read. */
  readonly sources = new Set<string>();
  readonly #files: Files;
  readonly #report: Report;
  readonly #defaults: Variables | undefined;
  #included = 0;

  /** `defaults`: the values of variables that are not set otherwise. */
  constructor(files: Files, report: Report, defaults?: Variables) {
    this.#defaults = defaults;
    this.#files = files;
    this.#report = report;
  }

  /** Adds the variables of env files, by name relative to `from`. Those that exist already have precedence. */
  variables(names: readonly string[], from: string, known: Variables, isRequired = true): Variables {
    let found = new Map<string, string>();
    for (const name of names) {
      const text = this.#text(name, from, isRequired ? startOf(name) : undefined);
      const at = startOf(name);
      const refuse = (why: string): void => this.#report('note', at, 'a value is kept as it is', why);
      const context = { ...this.interpolation(known, at), refuse, isOfProject: true };
      if (text !== undefined) found = new Map([...found, ...parseEnvFile(text, context)]);
    }
    return overlay(known, found);
  }

  /** Returns the top-level `name` of the last file that has one. */
  projectName({ directory, files, from, variables }: Application): string {
    const silentLoader = new Loader(this.#files, () => undefined, this.#defaults);
    const names = files
      .flatMap((file) => silentLoader.#documents(file, from, directory, variables))
      .map((document) => textOf(fieldsOf(document).get('name')));
    return names.findLast(Boolean) ?? '';
  }

  /** Loads the files of an application and merges them into one model. `trail`: the chain of files that include it. */
  load(application: Application, trail: readonly string[] = []): Part {
    const { directory, files, from, variables } = application;
    let model: Part = { value: new Map(), source: { file: files[0] ?? '', directory }, line: 1 };
    for (const file of files) {
      for (const document of this.#documents(file, from, directory, variables)) {
        const services = fieldsOf(document).get('services');
        const extended = [...fieldsOf(services)].map(
          ([name, service]) => [name, this.#extend(service, fieldsOf(services), variables)] as const,
        );
        let whole = without(document, 'include');
        if (services) whole = withFields(whole, [...fieldsOf(whole), ['services', withFields(services, extended)]]);
        for (const entry of itemsOf(fieldsOf(document).get('include')))
          whole = merge(this.#include(entry, variables, trail), whole);
        model = merge(model, whole);
      }
    }
    return model;
  }

  /** Returns a context for expanding variables, which reports its problems at `at`. */
  interpolation(variables: Variables, at: Pick<Part, 'source' | 'line'>): Interpolation {
    return {
      variables,
      defaults: this.#defaults,
      refuse: (why) => this.#report('refused', at, 'the text', why),
      missing: (name) =>
        this.#report('note', at, name, `the variable is not set, so an empty text is used; ${adviceOnUnsetVariable}`),
    };
  }

  /** Reads and parses a compose file, substitutes its variables, and normalizes its services. */
  #documents(file: string, from: string, directory: string, variables: Variables): Part[] {
    const text = this.#text(file, from, startOf(file));
    if (text === undefined) return [];
    this.sources.add(this.#files.resolve(from, file));
    const source: Source = { file, directory };
    const documents = parseCompose(
      text,
      source,
      (value, at) => interpolate(value, this.interpolation(variables, at)),
      this.#report,
    );
    return documents.map((document) => {
      const services = fieldsOf(document).get('services');
      if (!services || !(services.value instanceof Map)) return document;
      const normal = [...fieldsOf(services)].map(([name, service]) => [name, normalizeService(service)] as const);
      return withFields(document, [...fieldsOf(document), ['services', withFields(services, normal)]]);
    });
  }

  /** Reads the text of a file. Reports a missing file, unless `at` is undefined. */
  #text(name: string, from: string, at: Pick<Part, 'source' | 'line'> | undefined): string | undefined {
    const found = this.#files.read(this.#files.resolve(from, name));
    if (found?.text === undefined && at)
      this.#report(
        'refused',
        at,
        name,
        found ? 'it is not a text file of up to 256 KiB that you may read' : 'the file does not exist',
      );
    return found?.text;
  }

  /**
   * Loads the files of one entry of `include`, with their own directory and variables. Refuses a cycle, and too many
   * files.
   */
  #include(entry: Part, variables: Variables, trail: readonly string[]): Part {
    const from = entry.source.directory;
    const fields = fieldsOf(entry);
    const files = itemsOf(fields.get('path') ?? entry).map(textOf);
    const [firstPath = ''] = files.map((file) => this.#files.resolve(from, file));
    const projectDirectory = fields.get('project_directory');
    const directory = projectDirectory
      ? this.#files.resolve(from, textOf(projectDirectory))
      : this.#files.resolve(firstPath, '..');
    const isCircle = trail.includes(firstPath);
    if (isCircle || trail.length >= maxChainLength || ++this.#included > maxIncluded) {
      this.#report(
        'refused',
        entry,
        'include',
        isCircle ? `${files[0]} includes itself` : 'too many files are included',
      );
      return { ...entry, value: new Map() };
    }
    const envFiles = itemsOf(fields.get('env_file')).map(textOf);
    const known =
      envFiles.length > 0
        ? this.variables(envFiles, from, variables)
        : this.variables(['.env'], directory, variables, false);
    return without(this.load({ files, from, directory, variables: known }, [...trail, firstPath]), 'name');
  }

  /**
   * Merges a service with the service that it extends, recursively. `services` are those of its file. `trail` lists the
   * services on the way here, to refuse a cycle or too long a chain.
   */
  #extend(
    service: Part,
    services: ReadonlyMap<string, Part>,
    variables: Variables,
    trail: readonly string[] = [],
  ): Part {
    const extendsKey = fieldsOf(service).get('extends');
    if (!extendsKey) return service;
    const { directory } = extendsKey.source;
    const own = without(service, 'extends');
    const name = textOf(fieldsOf(extendsKey).get('service') ?? extendsKey);
    const file = textOf(fieldsOf(extendsKey).get('file'));
    const path = file && this.#files.resolve(directory, file);
    const step = `${path || extendsKey.source.file} ${name}`;
    const isCircle = trail.includes(step);
    if (isCircle || trail.length >= maxChainLength) {
      this.#report(
        'refused',
        extendsKey,
        'extends',
        isCircle ? `${name} extends itself` : 'too many services extend each other',
      );
      return own;
    }
    const candidates = path
      ? new Map(
          this.#documents(file, directory, this.#files.resolve(path, '..'), variables).flatMap((document) => [
            ...fieldsOf(fieldsOf(document).get('services')),
          ]),
        )
      : services;
    const base = candidates.get(name);
    if (!base) this.#report('refused', extendsKey, 'extends', `there is no service ${name}${file && ` in ${file}`}`);
    return base ? merge(this.#extend(base, candidates, variables, [...trail, step]), own, ['services', name]) : own;
  }
}
