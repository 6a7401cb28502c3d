// The rules for `env_file` and `label_file`.
// Guarantees: a missing `.env` is no refusal, because repositories leave that file out. The stack's variables replace it.
// A default of the cluster reaches no other image of the stack than the app's, unless the files name it.
import { commandLine } from '#model/core/advice.ts';
import { listed } from '#model/core/phrases.ts';
import { imageOf } from './build.ts';
import { parseEnvFile } from './file/env-file.ts';
import { fieldsOf, isOn, itemsOf, type Part, textOf } from './file/part.ts';
import type { Project, Rule, Scope } from './scope.ts';
import { externalNameOf } from './secrets.ts';

type Entries = [name: string, value: string][];

/** One item of `env_file` or `label_file`. */
interface NamedFile {
  item: Part;
  /** As the compose file has it. */
  name: string;
  path: string;
  isRequired: boolean;
}

function filesIn(part: Part, { project }: Scope): NamedFile[] {
  return itemsOf(part).map((item) => {
    const keys = fieldsOf(item);
    const name = textOf(keys.get('path') ?? item);
    const isRequired = !keys.has('required') || isOn(keys.get('required'));
    return { item, name, path: project.files.resolve(item.source.directory, name), isRequired };
  });
}

/** Returns the variables or the labels in a file. */
function entriesOf(file: NamedFile, key: string, scope: Scope): Entries {
  const { isRequired, item, name, path } = file;
  const { project, report } = scope;
  const text = project.files.read(path)?.text;
  if (text === undefined) {
    if (isRequired) report('refused', item, key, `there is no text file ${name}`);
    return [];
  }
  const context = {
    variables: project.ownVariables,
    defaults: project.cluster.defaults,
    isOfProject: isDotEnvOfProject(file, scope),
    refuse: (why: string) => report('note', item, `a value in ${name} is kept as it is`, why),
    missing: (variable: string) =>
      report('note', item, name, `the variable ${variable} is not set, so an empty text is used`),
  };
  return [...parseEnvFile(text, context, textOf(fieldsOf(item).get('format')) === 'raw')];
}

/** Checks whether a stack needs a `.env` that its files lack. An absolute path means a file of the user's machine. */
function isAbsentDotEnv({ isRequired, name, path }: NamedFile, { project }: Scope): boolean {
  const isRelativeDotEnv = path.endsWith('/.env') && !/^[/~]/.test(name);
  return project.stack !== undefined && isRequired && isRelativeDotEnv && !project.files.read(path);
}

function isDotEnvOfProject({ path }: NamedFile, { project }: Scope): boolean {
  return path === project.files.resolve(project.directory, '.env');
}

/** Returns the variables of one env file. Those of the stack follow the project's `.env`, and replace an absent one. */
function variablesOfFile(file: NamedFile, scope: Scope): Entries {
  const { project, report } = scope;
  if (!isAbsentDotEnv(file, scope)) {
    const entries = entriesOf(file, 'env_file', scope);
    const names = entries.map(([name]) => name);
    if (file.path.endsWith('/.env')) project.dotEnvNames.set(file.path, names);
    return isDotEnvOfProject(file, scope) ? [...entries, ...project.cluster.all()] : entries;
  }

  project.absentEnvFiles.add(file.path);
  const variables = project.cluster.all();
  if (variables.length === 0) {
    const command = commandLine('importStackVariables', { stack: project.name, file: 'FILE' });
    const why = `there is no ${file.name}, so the variables of the stack are used. It has none of its own yet; to add them: ${command}`;
    report('note', file.item, 'env_file', why);
  }
  return variables;
}

/** Checks whether the `env_file` of a service means the variables of the stack. */
function readsStackVariables(part: Part | undefined, scope: Scope): boolean {
  const files = part ? filesIn(part, scope) : [];
  return files.some((file) => isDotEnvOfProject(file, scope) || isAbsentDotEnv(file, scope));
}

/** Checks whether a service has the app's image: the stack builds it, or no other image reads the stack's variables. */
function hasImageOfApp(scope: Scope): boolean {
  const image = imageOf(scope.service, scope);
  const services = [...fieldsOf(fieldsOf(scope.project.model).get('services'))];
  const { same = [], other = [] } = Object.groupBy(services, ([name]) =>
    imageOf(name, scope) === image ? 'same' : 'other',
  );
  if (same.some(([, service]) => fieldsOf(service).has('build'))) return true;
  return !other.some(([, service]) => readsStackVariables(fieldsOf(service).get('env_file'), scope));
}

/** Returns the names under which the top-level `secrets` and `configs` may read a default. */
function namesOfSecrets({ model }: Project): string[] {
  const definitions = ['secrets', 'configs'].flatMap((section) => [...fieldsOf(fieldsOf(model).get(section))]);
  return definitions.flatMap(([name, definition]) => {
    const keys = fieldsOf(definition);
    return keys.has('external') ? externalNameOf(name, keys) : textOf(keys.get('environment'));
  });
}

/** Returns the defaults that a service gets without naming them, and notes those that it could have expected. */
function unnamedDefaults(part: Part, isSet: (name: string) => boolean, scope: Scope): Entries {
  const { project, report } = scope;
  const inherited = project.cluster.defaultNames().filter((name) => !isSet(name));
  if (inherited.length === 0 || !readsStackVariables(part, scope)) return [];

  const ofSecrets = namesOfSecrets(project);
  const names = inherited.filter((name) => !ofSecrets.includes(name));
  if (hasImageOfApp(scope)) return names.map((name) => [name, project.cluster.defaults.get(name) ?? '']);

  const why = `several images read .env, so this one does not get ${listed(names)} from the defaults of the cluster. If it needs one, add its name to environment`;
  if (names.length > 0) report('note', part, 'env_file', why);
  return [];
}

export const envFile: Rule = (part, scope) => {
  // A variable of `environment` without a value is unset, even if a file has it.
  const own = fieldsOf(scope.keys.get('environment'));
  const variables = new Map(filesIn(part, scope).flatMap((file) => variablesOfFile(file, scope)));

  const defaults = unnamedDefaults(part, (name) => variables.has(name) || own.has(name), scope);
  return { run: { env: Object.fromEntries([...defaults, ...variables].filter(([name]) => !own.has(name))) } };
};

export const labelFile: Rule = (part, scope) => ({
  run: { labels: Object.fromEntries(filesIn(part, scope).flatMap((file) => entriesOf(file, 'label_file', scope))) },
});
