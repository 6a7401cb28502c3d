// Adds, updates and removes catalogs, and reads their templates through a builder.
// Guarantees: templates come from the commit that an operator has chosen. Texts for users have no control characters.
import { plainText } from '#api/agent-protocol.ts';
import type { TemplateTexts } from '#compose/templates/template.ts';
import { advise, commandFor } from '#model/core/advice.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { Catalog } from '#model/core/generated.ts';
import { isObject, parseJsonObject } from '#model/core/json.ts';
import { timestamp } from '#model/core/time.ts';
import { findApps, labelOf, maxLogos, publicCatalog } from '#model/stacks/catalogs.ts';
import { parseGitUrl } from '#model/stacks/git.ts';
import { nearest } from '#model/validation/did-you-mean.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import type { AgentsContext } from '#ops/core/agents.ts';
import type { OpContext } from '#ops/core/context.ts';
import type { WarningEvent } from '#ops/core/stream.ts';
import { openRepository, type Repository } from '#ops/stacks/repository.ts';
import { changeRecord, readValid, validated, writeNamed } from '#ops/store/change.ts';
import { idOf } from '#ops/store/kinds.ts';
import { checkExists, readExisting, readRecord, readRecords } from '#ops/store/read.ts';

/** An app, as its template describes itself. */
export interface ListedApp {
  name: string;
  catalog: string;
  /** Its name for readers, such as `Uptime Kuma`. */
  title: string;
  version: string;
  description: string;
  /** In lower case. */
  tags: string[];
  links: string[];
  /** The path of its logo in the catalog, for `readLogos`. */
  logo?: string;
}

/** A template, and where it was read. */
export interface FoundTemplate {
  app: ListedApp;
  catalog: Catalog;
  texts: TemplateTexts;
  repository: Repository;
  /** Why other catalogs, which may have the name too, were not searched. */
  unsearched: string[];
}

const pathOf = (name: string, file: string): string => `blueprints/${name}/${file}`;
const allMetadataPattern = pathOf('*', 'meta.json');
const isPlainName = (name: string): boolean => /^\w[\w.-]{0,99}$/.test(name);
const sanitizedLine = (value: unknown, maxLength = 200): string =>
  typeof value === 'string' ? plainText(value.slice(0, maxLength)).toWellFormed().trim() : '';
const open = (context: AgentsContext, url: string): Promise<Repository> => openRepository(context, { remote: { url } });

/** Returns a catalog's entry for an app from its metadata, with limits on the length of each text. */
function appOf(name: string, catalog: string, meta: string | undefined): ListedApp {
  const { description, links, logo, name: title, tags, version } = parseJsonObject(meta) ?? {};
  const linesOf = (values: unknown): string[] =>
    Array.isArray(values) ? values.slice(0, 20).flatMap((value) => sanitizedLine(value) || []) : [];
  const urls = [...new Set(linesOf(isObject(links) ? Object.values(links) : []))];
  return {
    name,
    catalog,
    title: sanitizedLine(title, 60) || name,
    version: sanitizedLine(version, 40),
    description: sanitizedLine(description, 500),
    tags: [...new Set(linesOf(tags).map((tag) => tag.toLowerCase()))],
    links: urls,
    ...(typeof logo === 'string' && isPlainName(logo) && { logo: pathOf(name, logo) }),
  };
}

function appsIn({ catalog, texts }: { catalog: Pick<Catalog, 'name'>; texts: Record<string, string> }): ListedApp[] {
  return Object.entries(texts).flatMap(([path, meta]) => {
    const name = path.split('/')[1] ?? '';
    return path === pathOf(name, 'meta.json') && isPlainName(name) ? appOf(name, catalog.name, meta) : [];
  });
}

/** Reads the newest commit of a catalog, and returns its record. Throws `invalid_argument` if it has no template. */
async function readNewest(
  context: AgentsContext,
  { name, ref, url }: Pick<Catalog, 'name' | 'ref' | 'url'>,
): Promise<Catalog> {
  const repository = await open(context, url);
  const { commit } = await repository.resolve(ref);
  const texts = await repository.readTexts(commit, [allMetadataPattern, 'LICEN*', 'COPYING*']);
  const templateCount = appsIn({ catalog: { name }, texts }).length;
  if (templateCount === 0)
    throw new PhotonError('invalid_argument', `${url} has no templates; nothing was written`, {
      expected: 'blueprints/NAME/ with docker-compose.yml, template.toml and meta.json',
    });
  // The only files outside of blueprints/ are the license files.
  const [, licenseText = ''] = Object.entries(texts).find(([path]) => !path.includes('/')) ?? [];
  const lines = licenseText.split('\n', 10).flatMap((line) => sanitizedLine(line) || []);
  const copyright = lines.find((line) => /^copyright\b/i.test(line));
  const license = lines.find((line) => line !== copyright);
  const optionalFields = {
    ...(ref !== undefined && { ref }),
    ...(license && { license }),
    ...(copyright && { copyright }),
  };
  return validated('catalog', {
    name,
    url,
    commit,
    templates: templateCount,
    ...optionalFields,
    updated_at: timestamp(context.clock.now()),
  });
}

/**
 * Adds a public git repository with templates, at its newest commit. Its default name comes from the URL. Throws
 * `invalid_argument`, `conflict` if another URL has the name, and as `Repository`.
 * @role operator, changes
 */
export async function addCatalog(
  context: AgentsContext,
  input: { url: string; name?: string | undefined; ref?: string | undefined },
): Promise<Catalog> {
  const { path, scheme, url } = parseGitUrl(input.url);
  if (scheme === 'ssh')
    throw new PhotonError('invalid_argument', 'a catalog is read without credentials', { next: 'Use its https URL' });
  const name = input.name ?? labelOf(path.replace(/\.git\/?$/, ''));
  await checkExists(context);
  const present = await readRecord(context, 'catalog', [idOf('catalog', name)]);
  if (present && present.url !== url)
    throw new PhotonError('conflict', `the catalog ${name} is ${present.url}`, {
      next: 'Choose another --name, or remove it first',
    });
  const record = await readNewest(context, { name, url, ...(input.ref !== undefined && { ref: input.ref }) });
  await writeNamed(context, 'catalog', name, encodeRecord(record));
  return record;
}

/**
 * Moves a catalog to its newest commit. No app changes. Throws `not_found`, and as `addCatalog`.
 * @role operator, changes
 */
export async function updateCatalog(
  context: AgentsContext,
  { name }: { name: string },
): Promise<{ changed: boolean; catalog: Catalog }> {
  const { record } = await readValid(context, 'catalog', [idOf('catalog', name)]);
  const catalog = await readNewest(context, record);
  if (catalog.commit === record.commit) return { changed: false, catalog: record };
  await changeRecord(context, 'catalog', [record.name], (current) => {
    if (current.url === record.url && current.ref === record.ref) return catalog;
    throw new PhotonError('conflict', `the catalog ${name} was replaced meanwhile`, { next: 'Run the command again' });
  });
  return { changed: true, catalog };
}

/** Removes a catalog. Its apps keep running. Throws `not_found`. @role operator, changes */
export async function removeCatalog(context: OpContext, input: { name: string }): Promise<{ name: string }> {
  const name = idOf('catalog', input.name);
  await readExisting(context, 'catalog', [name]);
  await writeNamed(context, 'catalog', name);
  return { name };
}

/** Lists the catalogs. @role viewer for stacks */
export async function listCatalogs(context: OpContext): Promise<Catalog[]> {
  await checkExists(context);
  return readRecords(context, 'catalog');
}

/**
 * Reads the files that match `patterns` from the catalog `only`, or from all. Returns the catalogs that were read, and
 * an error for each other one. Throws `not_found` without a catalog, and the first error if none can be read.
 */
async function readEach(context: AgentsContext, only: string | undefined, patterns: readonly string[]) {
  const loaded: { catalog: Catalog; repository: Repository; texts: Record<string, string> }[] = [];
  const failures: PhotonError[] = [];
  for (const catalog of (await listCatalogs(context)).filter(({ name }) => name === (only ?? name)))
    try {
      const repository = await open(context, catalog.url);
      loaded.push({ catalog, repository, texts: await repository.readTexts(catalog.commit, patterns) });
    } catch (thrown) {
      if (context.signal.aborted) throw thrown;
      const { advice: next, code, message } = asPhotonError(thrown);
      failures.push(
        new PhotonError(code, `could not search the catalog ${catalog.name}: ${message}`, { next, cause: thrown }),
      );
    }
  if (loaded.length > 0) return { read: loaded, failures };
  if (failures[0]) throw failures[0];
  if (only !== undefined)
    throw new PhotonError('not_found', `there is no catalog ${only}`, {
      next: advise`An operator adds one with: ${commandFor('addCatalog', { url: 'URL' })}`,
    });
  throw new PhotonError('not_found', 'the cluster has no catalog', {
    next: advise`An operator adds the public one with: ${commandFor('addCatalog', { url: publicCatalog })}`,
  });
}

/**
 * Lists the apps whose name, description or tags have all words; those with a word in their name first. Throws
 * `not_found` without a catalog, and as `Repository` if none can be read.
 * @role viewer for stacks
 */
export async function* searchApps(
  context: AgentsContext,
  { words = [] }: { words?: string[] },
): AsyncGenerator<WarningEvent, ListedApp[]> {
  const { failures, read } = await readEach(context, undefined, [allMetadataPattern]);
  for (const { message } of failures) yield { type: 'warning', message };
  return findApps(read.flatMap(appsIn), words);
}

/**
 * Returns up to 24 logos of a catalog's apps as data URLs, by their paths. It leaves out a file that is missing, a
 * symlink, larger than 256 KiB, or no PNG, JPEG, WebP, ICO or simple SVG image. An SVG image may contain scripts, so
 * never open one as a page. Throws `invalid_argument`, `not_found`, and as `Repository`.
 * @role viewer for stacks
 */
export async function readLogos(
  context: AgentsContext,
  { catalog, paths }: { catalog: string; paths: string[] },
): Promise<Record<string, string>> {
  if (paths.length > maxLogos)
    throw new PhotonError('invalid_argument', `a request may name at most ${maxLogos} logos`);
  const { record } = await readValid(context, 'catalog', [idOf('catalog', catalog)]);
  const repository = await open(context, record.url);
  return repository.readLogos(record.commit, paths);
}

/**
 * Reads the template `[CATALOG/]NAME`. Throws `not_found`, `invalid_argument` if several catalogs have it, and as
 * `Repository`.
 */
export async function findTemplate(context: AgentsContext, reference: string): Promise<FoundTemplate> {
  const [, catalogName, name = ''] = /^(?:([^/]*)\/)?(.*)$/.exec(reference) ?? [];
  const paths = ['docker-compose.yml', 'template.toml', 'meta.json'].map((file) => pathOf(name, file));
  const { failures = [], read = [] } = isPlainName(name) ? await readEach(context, catalogName, paths) : {};
  const found = read.flatMap(({ catalog, repository, texts }) => {
    const [compose, toml, meta] = paths.map((path) => texts[path]);
    if (compose === undefined || toml === undefined) return [];
    return { app: appOf(name, catalog.name, meta), catalog, texts: { compose, toml }, repository };
  });
  if (found.length > 1)
    throw new PhotonError('invalid_argument', `several catalogs have the app ${name}`, {
      next: `Name one: ${found.map(({ catalog }) => `${catalog.name}/${name}`).join(', ')}`,
    });
  if (found[0]) return { ...found[0], unsearched: failures.map(({ message }) => message) };
  if (failures[0]) throw failures[0];
  const names = (await readEach(context, catalogName, [allMetadataPattern])).read
    .flatMap(appsIn)
    .map((app) => app.name);
  const similar = nearest(name, names);
  throw new PhotonError('not_found', `no catalog has the app ${reference}`, {
    next:
      similar === undefined || similar === name
        ? advise`See: ${commandFor('searchApps', { words: ['WORD'] })}`
        : `Did you mean ${similar}?`,
  });
}
