// Converts the configs and secrets of compose files, and turns private files and passwords into secrets.
// Guarantees: the content of a secret is only in `project.secrets`, never in a record or a finding.
import { sha256Hex } from '#model/core/digest.ts';
import type { Run, SecretUse } from '#model/core/generated.ts';
import { deploymentSecretName, maxSecretBytes } from '#model/secrets/secrets.ts';
import { inheritedName } from '#model/stacks/defaults.ts';
import { adviceOnUnsetVariable } from './file/interpolate.ts';
import type { FoundFile } from './file/load.ts';
import { type Fields, fieldsOf, isOn, itemsOf, type Part, textOf } from './file/part.ts';
import { joinRuns, numberOf, type Rule, type Scope } from './scope.ts';

type Section = 'configs' | 'secrets';

const emptyFile: FoundFile = { kind: 'file', text: '' };

/** Checks whether only the owner and the group of a file can read it. */
export function isPrivate({ mode }: FoundFile): boolean {
  return mode !== undefined && !/[4-7]$/.test(mode);
}

/** Returns the exact bytes of a file; undefined if it is too large or could not be read. */
export function bytesOfFile({ base64, text }: FoundFile): Buffer | undefined {
  return base64 === undefined ? (text === undefined ? undefined : Buffer.from(text)) : Buffer.from(base64, 'base64');
}

type SecretKind = 'secret' | 'config' | 'file';

/** Returns the name of a secret whose value the compose files give. */
export function projectSecretName(kind: SecretKind, baseName: string, { project }: Scope): string {
  if (project.isDeployment) return deploymentSecretName(kind, baseName);
  // Without a deployment, a user creates it.
  return kind === 'secret' ? baseName : `${kind}.${baseName}`;
}

/** Adds a secret to the project, and returns its name. */
export function addProjectSecret(
  kind: SecretKind,
  baseName: string,
  value: Buffer,
  path: string | undefined,
  scope: Scope,
): string {
  const name = projectSecretName(kind, baseName, scope);
  scope.project.secrets.set(name, { name, value, ...(path !== undefined && { path }) });
  return name;
}

/**
 * Returns a file's mode, and its owner only if the file is private: the owner would change the revision with each user
 * who deploys.
 */
function permissionsOf(found: FoundFile): Pick<SecretUse, 'mode' | 'uid' | 'gid'> {
  const [uid, gid] = isPrivate(found) ? (found.owner?.split(':').map(Number) ?? []) : [];
  return { ...(found.mode !== undefined && { mode: found.mode }), ...(uid && { uid }), ...(gid && { gid }) };
}

/**
 * Turns a mounted file into a secret. `relative`: its path from the project's directory, which is the same on each
 * machine.
 */
export function privateFile(
  file: FoundFile & { path: string; relative: string },
  value: Buffer,
  scope: Scope,
): SecretUse {
  const fileName = file.relative.replace(/^.*\//s, '').replaceAll(/[^\w.-]+/g, '_');
  const baseName = `${fileName.slice(0, 100)}-${sha256Hex(file.relative).slice(0, 8)}`;
  return { name: addProjectSecret('file', baseName, value, file.path, scope), ...permissionsOf(file) };
}

/** Returns the `mode`, `uid` and `gid` that the long syntax gives. */
function givenPermissions(item: Part, section: Section, scope: Scope): Pick<SecretUse, 'mode' | 'uid' | 'gid'> {
  const [mode, uid, gid] = ['mode', 'uid', 'gid'].map((key) => fieldsOf(item).get(key));
  const octal = typeof mode?.value === 'number' ? mode.value.toString(8) : textOf(mode).replace(/^0o?/, '');
  return {
    ...(octal !== '' && { mode: `0${octal.padStart(3, '0')}` }),
    ...(uid && { uid: numberOf(uid, `${section}.uid`, scope) }),
    ...(gid && { gid: numberOf(gid, `${section}.gid`, scope) }),
  };
}

function reportIgnoredKeys(
  item: Part,
  section: Section,
  keys: readonly string[],
  why: string,
  { report }: Scope,
): void {
  for (const [key, part] of fieldsOf(item)) if (keys.includes(key)) report('ignored', part, `${section}.${key}`, why);
}

/**
 * Looks up the top-level definition of a config or secret, and reports its unsupported keys. In the result, `path` and
 * `found` are those of its `file`, `text` is the value of its `environment` variable, and `refuse` reports a refusal of
 * the definition and returns an empty run spec.
 */
function definitionOf(item: Part, section: Section, { project, report }: Scope) {
  const name = textOf(fieldsOf(item).get('source') ?? item);
  const definition = fieldsOf(fieldsOf(project.model).get(section)).get(name);
  const keys = fieldsOf(definition);
  const refuse = (why: string): Run => {
    report(
      'refused',
      definition ?? item,
      `${section}.${name}`,
      definition ? why : `it is not in the top-level ${section}`,
    );
    return {};
  };
  for (const [key, option] of keys)
    if (!['file', 'content', 'environment', 'external', 'name'].includes(key) && !key.startsWith('x-'))
      report(
        key === 'labels' ? 'ignored' : 'refused',
        option,
        `${section}.${name}.${key}`,
        'only the content reaches the container',
      );
  const file = keys.get('file');
  const variable = keys.get('environment');
  const path = file && project.files.resolve(file.source.directory, textOf(file));
  const found = path === '/dev/null' ? emptyFile : path === undefined ? undefined : project.files.read(path);
  const text = variable && project.variables.get(textOf(variable));
  return { name, target: textOf(fieldsOf(item).get('target')), keys, refuse, path, found, text };
}

/** Converts an entry of `configs` to a file of the service, or to a secret if its content may be private. */
function configOf(item: Part, scope: Scope): Run {
  const { found, keys, name, path, refuse, target, text } = definitionOf(item, 'configs', scope);
  const inline = keys.get('content');
  const content = path === undefined ? (keys.has('environment') ? text : inline && textOf(inline)) : found?.text;
  const hasPassword = keys.has('environment') || (inline?.variables ?? []).length > 0;
  const secretValue = found
    ? isPrivate(found) && bytesOfFile(found)
    : hasPassword && content !== undefined && Buffer.from(content);
  const permissions = givenPermissions(item, 'configs', scope);
  if (secretValue) {
    const filePermissions = found && permissionsOf(found);
    return {
      secrets: [
        {
          name: addProjectSecret('config', name, secretValue, path, scope),
          target: target || `/${name}`,
          ...filePermissions,
          ...permissions,
        },
      ],
    };
  }
  if (content === undefined) return refuse('it needs a text file, content, or a variable that is set');
  reportIgnoredKeys(item, 'configs', ['uid', 'gid'], 'the owner of the file is the user of the agent', scope);
  const { mode = found?.mode } = permissions;
  return { files: [{ path: target || `/${name}`, content, ...(mode !== undefined && { mode }) }] };
}

/** Returns the name that an external secret with these keys has in the cluster. */
export function externalNameOf(name: string, keys: Fields): string {
  return textOf(keys.get('name')) || textOf(fieldsOf(keys.get('external')).get('name')) || name;
}

/** Converts an entry of `secrets`, whose value is a file, a secret of the cluster, or an environment variable. */
function secretOf(item: Part, scope: Scope): Run {
  const { found, keys, name, path, refuse, target: targetText, text } = definitionOf(item, 'secrets', scope);
  const target = targetText.startsWith('/') ? targetText : `/run/secrets/${targetText || name}`;
  if (path !== undefined) {
    const value = found && bytesOfFile(found);
    // As the user wrote it: pasted files, templates and commits have no real directory.
    const file = textOf(keys.get('file'));
    if (!found) return refuse(`${file} does not exist`);
    if (!value) return refuse(`${file} is not a file of up to ${maxSecretBytes / 1024} KiB that you may read`);
    reportIgnoredKeys(
      item,
      'secrets',
      ['uid', 'gid', 'mode'],
      'as with Docker Compose, the file keeps its owner and mode',
      scope,
    );
    return {
      secrets: [{ name: addProjectSecret('secret', name, value, path, scope), target, ...permissionsOf(found) }],
    };
  }
  const use = { target, ...givenPermissions(item, 'secrets', scope) };
  const external = keys.get('external');
  if (isOn(external) || fieldsOf(external).size > 0) {
    const storedName = externalNameOf(name, keys);
    const { cluster, ownSecrets } = scope.project;
    const inherited = ownSecrets.includes(storedName) ? undefined : cluster.get(inheritedName(storedName));
    if (inherited === undefined) return { secrets: [{ name: storedName, ...use }] };
    return { secrets: [{ name: addProjectSecret('secret', name, Buffer.from(inherited), undefined, scope), ...use }] };
  }
  if (text !== undefined)
    return { secrets: [{ name: addProjectSecret('secret', name, Buffer.from(text), undefined, scope), ...use }] };
  const variable = textOf(keys.get('environment'));
  return refuse(
    variable
      ? `the variable ${variable} is not set; ${adviceOnUnsetVariable}`
      : 'it needs file, environment or external: true',
  );
}

export const configs: Rule = (part, scope) => joinRuns(itemsOf(part).map((item) => configOf(item, scope)));

export const secrets: Rule = (part, scope) => joinRuns(itemsOf(part).map((item) => secretOf(item, scope)));

/**
 * Returns the variables in a value that are set in the cluster, or whose names suggest a password, each with its place.
 */
function secretVariablesIn(part: Part | undefined, clusterNames: ReadonlySet<string>): [name: string, at: Part][] {
  if (!part) return [];
  const names = (part.variables ?? []).filter(
    (name) =>
      clusterNames.has(name) ||
      clusterNames.has(inheritedName(name)) ||
      /PASS|SECRET|TOKEN|CREDENTIAL|_PWD|KEY(_|$)/i.test(name),
  );
  const foundHere = names
    .filter((name) => !/_(FILE|DIR|PATH)$/i.test(name))
    .map((name): [string, Part] => [name, part]);
  return typeof part.value === 'object'
    ? [...fieldsOf(part).values(), ...itemsOf(part).filter((item) => item !== part)].flatMap((part) =>
        secretVariablesIn(part, clusterNames),
      )
    : foundHere;
}

/** Warns of passwords in keys that stay readable in the record. */
export function reportReadable({ keys, project, report }: Scope): void {
  for (const key of ['entrypoint', 'command', 'healthcheck', 'post_start', 'labels', 'deploy'])
    for (const [name, at] of secretVariablesIn(keys.get(key), project.cluster.used)) {
      const instead =
        key === 'labels' || key === 'deploy'
          ? ''
          : `. To avoid that, set it in environment, and let a shell read $$${name}`;
      report('note', at, key, `every reader of the store sees the value of ${name}${instead}`);
    }
}
