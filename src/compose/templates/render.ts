// Turns a template into the bundle of an ordinary stack.
// Guarantees: generated values are only in `variables`, and in the mounted files that use them.
import { isolationFile } from '#model/stacks/added-files.ts';
import { type AddedRoute, withRoutes } from '#compose/added-routes.ts';
import { type ComposeBundle, composeInputOf, convertPacked, imagesOf, maxFileBytes } from '#compose/bundle.ts';
import type { Conversion } from '#compose/convert.ts';
import type { Finding, Report } from '#compose/file/findings.ts';
import { defaultsAmong } from '#model/stacks/defaults.ts';
import { ClusterVariables, interpolate, overlay } from '#compose/file/interpolate.ts';
import { Loader } from '#compose/file/load.ts';
import { parseCompose } from '#compose/file/parse.ts';
import type { Part } from '#compose/file/part.ts';
import { isWithin } from '#model/core/path.ts';
import { defaultHostOf } from '#model/ingress/base-domain.ts';
import { hostAccessOf, parseAccess } from '#plan/grants/host-access.ts';
import type { TlsDefaults } from '#plan/ingress/cluster/https.ts';
import { describePublished } from '#plan/stacks/published.ts';
import { isolationOf, refuseUnconfined, withoutRandomPorts } from './confine.ts';
import { Hosts } from './hosts.ts';
import { keptNames, refuseReplacedValues, withNames } from './kept-values.ts';
import { diffFiles, mergeFiles, nameOf, type Side } from './merge.ts';
import { replacePasswords } from './passwords.ts';
import { directory, filesDirectory, invalidTemplate, root, type Template, type TemplateTexts } from './template.ts';
import { Expander, type Sources, withValues } from './values.ts';

export interface RenderInput extends Sources {
  template: TemplateTexts;
  stack: string;
  hosts: readonly AddedRoute[];
  cluster: TlsDefaults | undefined;
  /** Without `hosts`, an app with routes gets its host name below it. */
  baseDomain?: string | undefined;
  /**
   * The last deployment, and whose lines count in a conflict. Of a deleted stack only the passwords count, which its
   * data has.
   */
  previous?: { bundle: ComposeBundle; prefer?: Side | undefined; isDeleted?: true };
}

/** What a user should know about an app before its installation. */
export interface AppSummary {
  images: string[];
  routes: AddedRoute[];
  /** The ports that services publish on their nodes, beside the routes. */
  published: string[];
  /**
   * Variables that the compose file uses, and that have no value. One is required if the app does not start without it.
   */
  missing: { name: string; is_required: boolean }[];
  /** Variables whose names suggest a password, and whose value every reader of the template knows. */
  fixed: string[];
  /** Generated passwords that a record has in plain text, as in a command. */
  readable: string[];
  /** The host access of each service that needs any. */
  access: { service: string; access: string[] }[];
}

export interface Rendered {
  /** Without `image_volumes`. */
  bundle: ComposeBundle;
  summary: AppSummary;
  /** The given host names, or the one below the base domain. */
  hosts: readonly AddedRoute[];
  /** The files without the user's changes. */
  unedited: ComposeBundle['files'];
  /** The values that were generated now. */
  variables: Record<string, string>;
  /** Variables of the cluster that replace a value of the template only in one of its places. */
  diverging: string[];
  refused: Finding[];
  /** For an update: the lines of a unified diff from the previous template. It has no generated value. */
  changes: string[];
}

const composeFile = 'docker-compose.yml';

/**
 * Turns a catalog's template into a compose bundle with routes and generated passwords, and summarizes what the app
 * needs. For an update, it merges the user's edits into the new files. Throws `invalid_argument` for an unusable
 * template, and `conflict` if the user and the template have changed the same lines, or if a new value may replace
 * a password.
 */
export function renderTemplate(input: RenderInput): Rendered {
  const { known, stack } = input;
  const previous = input.previous?.isDeleted ? undefined : input.previous;
  const installed = input.previous?.bundle.template_files ?? {};
  const byDefault = expandTemplate(input, new Map());
  const kept = keptNames(installed, byDefault.templateFiles);
  const expanded = kept.size > 0 ? expandTemplate(input, kept) : byDefault;
  const { chosenHosts, diverging, expander, fixed, routed, routes, taken, template, templateFiles } = expanded;
  const generated = Object.keys(expander.values).filter((name) => !Object.hasOwn({ ...taken, ...known }, name));
  if (previous) refuseReplacedValues(installed, templateFiles, generated);

  const values = { ...known, ...expander.values };
  const base = withGeneratedValues(previous?.bundle.template_files ?? {}, values);
  const unedited = withGeneratedValues(templateFiles, values);
  const texts = mergeFiles(
    { base, own: previous ? textsOf(previous.bundle) : {}, template: unedited },
    previous?.prefer,
  );
  const bundle = { ...routed, files: filesOf(texts), template_files: templateFiles };
  const conversion = convertPacked(bundle, { stack, clusterVariables: values });
  refuseCopies(templateFiles, texts, conversion);
  const isOutsideTemplate = (access: string): boolean => !isWithin(parseAccess(access).value, root);
  const access = conversion.services.map(({ name, run = {} }) => ({
    service: name,
    access: hostAccessOf(run).filter(isOutsideTemplate),
  }));
  const summary = {
    images: imagesOf(conversion),
    routes,
    published: conversion.services.flatMap(({ name, run }) => describePublished(run).map((port) => `${name}: ${port}`)),
    missing: missingIn({ ...bundle, variables: values }),
    fixed: fixed.filter((name) => !Object.hasOwn(known, name) || !template.env.has(name)),
    readable: readableIn(conversion, expander.values),
    access: access.filter((request) => request.access.length > 0),
  };
  return {
    bundle,
    summary,
    hosts: chosenHosts,
    unedited: filesOf(unedited),
    variables: Object.fromEntries(Object.entries(expander.values).filter(([name]) => !Object.hasOwn(known, name))),
    diverging,
    changes: previous ? diffFiles(previous.bundle.template_files ?? {}, templateFiles) : [],
    refused: conversion.findings.filter(({ effect }) => effect === 'refused'),
  };
}

/**
 * Expands the texts of a template to its files, which refer to generated values by name. `valueNames`: as for
 * `Expander`.
 */
function expandTemplate(input: RenderInput, valueNames: ReadonlyMap<string, string>) {
  const { known, stack } = input;
  const installedTemplateText = Object.values(input.previous?.bundle.template_files ?? {}).join('\n');
  const { compose: replaced, fixed, template } = replacePasswords(input.template, known, installedTemplateText);
  const plain = withNames(replaced, valueNames);
  const chosenHosts = chooseHosts(template, input);
  const hosts = new Hosts(template, chosenHosts, input.cluster, input.baseDomain);
  const { diverging, taken } = sharedValuesOf(
    template,
    input,
    new Expander(template.variables, input, hosts, valueNames),
  );
  const expander = new Expander(template.variables, { ...input, known: { ...taken, ...known } }, hosts, valueNames);
  const compose = template.domains.length > 0 ? withoutRandomPorts(plain, parseTemplate(plain)) : plain;
  // Only the text that is deployed counts: a changed line may define other keys too.
  const documents = parseTemplate(compose);
  refuseUnconfined(documents);
  const isolation = isolationOf(documents);
  const env = envFileOf(template, expander);
  const mounts = [...template.mounts].map(
    ([path, text]) => [filesDirectory + path, expander.expand(text, path.slice(1))] as const,
  );
  const routes = hosts.routes((host) => expander.expand(host, 'host'));
  const names = [composeFile, ...(isolation === undefined ? [] : [isolationFile])];
  // Otherwise Docker Compose would name the exports of all apps after their directory.
  const variables = { COMPOSE_PROJECT_NAME: stack };
  const routed = withRoutes({ names, directory, env_files: [], profiles: [], variables, files: {} }, routes);
  const templateFiles = {
    [`${directory}/${composeFile}`]: compose,
    [`${directory}/.env`]: env,
    ...(isolation !== undefined && { [`${directory}/${isolationFile}`]: isolation }),
    ...textsOf(routed),
    ...Object.fromEntries(mounts),
  };
  return { chosenHosts, diverging, expander, fixed, routed, routes, taken, template, templateFiles };
}

/** Returns the host names that the user has given. Without any, a web app gets its name below the base domain. */
function chooseHosts({ domains }: Template, { baseDomain, hosts, stack }: RenderInput): readonly AddedRoute[] {
  const host = defaultHostOf(stack, baseDomain);
  return hosts.length === 0 && domains.length > 0 && host !== undefined ? [{ host }] : hosts;
}

/** Returns the names of the passwords that the records have outside of `env`, which a deployment encrypts. */
function readableIn({ services }: Conversion, values: Readonly<Record<string, string>>): string[] {
  const records = JSON.stringify(services.map((service) => ({ ...service, run: { ...service.run, env: {} } })));
  // Not a time, an e-mail address, a port or a short name.
  return Object.entries(values).flatMap(([name, value]) =>
    /^(?!\d+$)[^@]{12,}$/.test(value) && records.includes(value) ? name : [],
  );
}

const composeSource = { file: composeFile, directory };

/**
 * Parses a compose file as its author wrote it. Throws `invalid_argument` if that fails: with its variables replaced it
 * may be valid, and would be deployed unchecked.
 */
function parseTemplate(text: string): Part[] {
  const refuse: Report = (_effect, { line }, _what, why) => {
    throw invalidTemplate(`its compose file is refused at line ${line}: ${why}`);
  };
  return parseCompose(text, composeSource, (value) => value, refuse);
}

function textsOf({ files }: ComposeBundle): Record<string, string> {
  return Object.fromEntries(
    Object.entries(files).flatMap(([path, { text }]) => (text === undefined ? [] : [[path, text]])),
  );
}

/** Puts the generated values into the mounted files. In the others, the conversion does that. */
function withGeneratedValues(
  texts: Readonly<Record<string, string>>,
  values: Readonly<Record<string, string>>,
): Record<string, string> {
  const entries = Object.entries(texts).map(([path, text]) => [
    path,
    isWithin(path, filesDirectory) ? withValues(text, values) : text,
  ]);
  return Object.fromEntries(entries) as Record<string, string>;
}

/** Converts a template's texts into the files of a bundle, with their directories. */
function filesOf(texts: Readonly<Record<string, string>>): ComposeBundle['files'] {
  const files: ComposeBundle['files'] = {};
  for (const [path, text] of Object.entries(texts)) {
    if (text.length > maxFileBytes) throw invalidTemplate(`${nameOf(path)} has more than ${maxFileBytes / 1024} KiB`);
    files[path] = { kind: 'file', mode: '0644', text };
    // Not the directory of the compose files: a mount of it would get `.env`.
    for (
      let above = path.replace(/\/[^/]*$/, '');
      isWithin(above, filesDirectory);
      above = above.replace(/\/[^/]*$/, '')
    ) {
      if (Object.hasOwn(texts, above)) throw invalidTemplate(`${nameOf(above)} is both a file and a directory`);
      files[above] = { kind: 'directory' };
    }
  }
  return files;
}

function envFileOf({ env }: Template, expander: Expander): string {
  const quoted = (text: string) =>
    /[\s"'\\#]/.test(text) ? `"${text.replaceAll(/["\\]/g, '\\$&').replaceAll('\n', '\\n')}"` : text;
  return [...env].map(([name, value]) => `${name}=${quoted(expander.expand(value, name))}\n`).join('');
}

/**
 * Handles the lines `NAME=${variable}` of a template's `.env` whose NAME the user has set in the cluster. `taken` has
 * the user's value for each variable that would be generated now, so that all its uses agree. `diverging` lists each
 * NAME whose variable keeps another value, and is used elsewhere in the template too.
 */
function sharedValuesOf({ env, variables }: Template, { known, template }: RenderInput, expander: Expander) {
  const taken: Record<string, string> = {};
  const diverging: string[] = [];
  for (const [name, value] of env) {
    if (!Object.hasOwn(known, name) || !variables.has(/^\$\{(.+)\}$/.exec(value)?.[1] ?? '')) continue;
    const text = expander.expand(value, name);
    const [, generated] = /^\$\{(generated_\w+)\}$/.exec(text) ?? [];
    const current = generated === undefined ? text : (known[generated] ?? (taken[generated] ??= known[name] ?? ''));
    if (current !== known[name] && template.toml.split(value, 3).length > 2) diverging.push(name);
  }
  return { taken, diverging };
}

/** Throws if a record would get a file with generated values, or a container `.env`, which has only their names. */
function refuseCopies(
  templateFiles: Record<string, string>,
  texts: Record<string, string>,
  { relative, services }: Conversion,
): void {
  const copies = new Set(services.flatMap(({ run }) => run?.files?.map(({ content }) => content) ?? []));
  const isMounted = (path: string): boolean =>
    !isWithin(path, filesDirectory) && relative.some((relative) => relative.path === path);
  for (const [path, text] of Object.entries(texts))
    if (templateFiles[path]?.includes('${generated_') && (copies.has(text) || isMounted(path)))
      throw invalidTemplate(
        `${nameOf(path)} has generated values, which only volumes from ../files and env_file can pass on`,
      );
}

/** Lists the variables that the compose file uses but that have no value, and whether each is required. */
function missingIn(bundle: ComposeBundle): AppSummary['missing'] {
  const { files, variables: shellVariables } = composeInputOf(bundle);
  const defaults = new Map(Object.entries(defaultsAmong(bundle.variables)));
  const loader = new Loader(files, () => undefined, defaults);
  const known = overlay(new ClusterVariables(bundle.variables), shellVariables);
  const variables = overlay(loader.variables(['.env'], directory, known), defaults);
  const found = new Map<string, boolean>();
  const missing = (name: string): void => void found.set(name, found.get(name) ?? false);
  const expand = (text: string): string => {
    for (const [, name = '', colon] of text.replaceAll('$$', '').matchAll(/\$\{(\w+)(:?)\?/g))
      if (colon ? !variables.get(name) : variables.get(name) === undefined) found.set(name, true);
    return interpolate(text, { variables, missing, refuse: () => undefined });
  };
  // The conversion reports an edit that has made the file invalid.
  parseCompose(bundle.files[`${directory}/${composeFile}`]?.text ?? '', composeSource, expand, () => undefined);
  found.delete('COMPOSE_PROJECT_NAME');
  return [...found].map(([name, isRequired]) => ({ name, is_required: isRequired }));
}
