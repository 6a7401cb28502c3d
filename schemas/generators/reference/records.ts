// The reference of records, from their schemas: a page for each kind that users write, and one for developers with all
// others.
// Guarantees: an object that several fields share is described once.
import type { ApiSchema } from '#controller/api/openapi/routes.ts';
import { abilitiesOf, driverFields, driverNames } from '#model/core/drivers.ts';
import type { DriverName } from '#model/core/generated.ts';
import { rootOf } from '#model/core/keys.ts';
import { type Kind, kinds } from '#model/core/kinds.ts';
import { resolveSchema, schemaOf } from '#model/validation/schema.ts';
import { allKinds, isOperatorKind } from '#ops/store/kinds.ts';
import { ownerOf } from '#ops/write/field-ownership.ts';
import GithubSlugger, { slug } from 'github-slugger';
import { code, type Field, fieldsOf, fieldTable, pageOf, type Pages, tableOf } from './fields.ts';
import { type Introduction, introductions, manifests } from './record-texts.ts';

const internalPage = 'docs/internal-records.md';
const indexPage = 'docs/reference/records/index.md';

const headingOf = (kind: Kind): string =>
  kinds[kind].title === 'CertificateBinding' ? `CertificateBinding (${kind})` : kinds[kind].title;

/** Returns the page or the section of a kind. */
export function placeOfKind(kind: Kind): string {
  return isOperatorKind(kind) ? `docs/reference/records/${kind}.md` : `${internalPage}#${slug(headingOf(kind))}`;
}

/**
 * Resolves all references. The `properties` of a shared object keep their identity, by which `Sections` recognizes it.
 */
function resolved(raw: ApiSchema): ApiSchema {
  const schema: ApiSchema = resolveSchema(raw);
  const { additionalProperties: values, items } = schema;
  return {
    ...schema,
    ...(items && { items: resolved(items) }),
    ...(typeof values === 'object' && { additionalProperties: resolved(values) }),
  };
}

/** Returns the object with fields that a field is, or of which it is a list or a map. */
function objectIn(schema: ApiSchema): ApiSchema | undefined {
  if (schema.properties) return schema;
  const inner = schema.items ?? schema.additionalProperties;
  return typeof inner === 'object' ? objectIn(inner) : undefined;
}

const resolvedFields = (schema: ApiSchema): Field[] =>
  fieldsOf(schema).map((field) => ({ ...field, schema: resolved(field.schema) }));

/** Gives each inner object a section at its first use, and links to that section from all uses. */
class Sections {
  readonly #places = new Map<object | undefined, string>();
  #page = '';
  #slugger = new GithubSlugger();

  beginPage(page: string): void {
    this.#page = page;
    this.#slugger = new GithubSlugger();
  }

  /**
   * Returns the table of the fields, then the sections of their objects. `isListed` chooses among the inner fields, by
   * their path.
   */
  blocksOf(fields: readonly Field[], prefix: string, isListed: (path: string) => boolean = () => true): string[] {
    const sections = fields.flatMap(({ name, schema }) => {
      const object = objectIn(schema);
      if (!object || this.#places.has(object.properties)) return [];
      const path = prefix + name;
      this.#places.set(object.properties, `${this.#page}#${this.#slugger.slug(path)}`);
      const inner = resolvedFields(object).filter((field) => isListed(`${path}.${field.name}`));
      const about = `${schema.description ?? ''}${object === schema ? '' : ' Each entry has these fields:'}`.trim();
      return [`### ${code(path)}`, about, ...this.blocksOf(inner, `${path}.`, isListed)];
    });
    const link = ({ properties }: ApiSchema): string | undefined =>
      properties && `[object](${this.#places.get(properties)})`;
    return [fieldTable('Field', fields, link), ...sections];
  }
}

function keyOfKind(kind: Kind): string {
  const key = `${rootOf(kind)}/{cluster_id}/${kind === 'job-output' ? 'reports/{node_id}/' : ''}${kinds[kind].path}`;
  const names = [kind, ...kinds[kind].aliases].map(code).join(', ');
  return `Its key in the store is ${code(key)}${kind === 'event' ? ', for agents below `reports/{node_id}/`' : ''}. On the command line, its kind is ${names}.`;
}

/** Returns the field at a path such as `run.volumes.content`. Throws if there is none. */
function fieldAt(record: ApiSchema, path: string): Field {
  let schema: ApiSchema | undefined = record;
  for (const name of path.split('.'))
    schema = schema && resolvedFields(objectIn(schema) ?? {}).find((field) => field.name === name)?.schema;
  if (!schema) throw new Error(`record-texts.ts names ${path}, which ${record.title} lacks`);
  return { name: path, schema, isRequired: false };
}

function needsOf(driver: DriverName): string {
  const { fields, hasImage, isModule } = abilitiesOf({ driver });
  if (isModule)
    return `- The driver ${code(driver)} needs a command and a digest. A service reaches only its sidecar, and a job has no network.`;
  const refused = driverFields.filter((field) => !fields.includes(field)).map(code);
  const limit = refused.length > 0 ? ` It allows none of ${refused.join(', ')}.` : '';
  return `- The driver ${code(driver)} needs ${hasImage ? 'an image' : 'a command'}.${limit}`;
}

/** Returns the top-level fields whose owner passes a check. */
function fieldsByOwner(kind: Kind, has: (owner: string) => boolean): string[] {
  return Object.keys(schemaOf(kind).properties ?? {}).filter((name) =>
    has(ownerOf(kind, name, { nowMs: 0, unattended: true })),
  );
}

/** Returns a line with the fields that `apply` keeps if a document omits them; empty if there are none. */
function keptFieldsOf(kind: Kind): string {
  const ofRollouts = kind === 'service' ? ['restart', 'update.paused', 'promoted', 'returned_to'] : [];
  const names = [...fieldsByOwner(kind, (owner) => owner === 'kept'), ...ofRollouts];
  return names.length > 0 ? `- ${kinds[kind].title}: ${names.map(code).join(', ')}\n` : '';
}

function userPage(kind: Kind, { purpose, example, rules, byPrograms = [] }: Introduction, sections: Sections): Pages {
  const record: ApiSchema = schemaOf(kind);
  const apart = [...fieldsByOwner(kind, (owner) => owner !== 'operator' && owner !== 'kept'), ...byPrograms];
  const isListed = (path: string): boolean => !apart.includes(path);
  const own = resolvedFields(record).filter(({ name }) => isListed(name));
  const others = apart.map((path) => fieldAt(record, path));
  sections.beginPage(placeOfKind(kind));
  return pageOf(placeOfKind(kind), kinds[kind].title, [
    purpose,
    `\`\`\`yaml\n${example}\n\`\`\``,
    '## Fields',
    `You write these fields in a [manifest](${indexPage}#write-a-manifest). A field is optional unless it is marked as required.`,
    ...sections.blocksOf(own, '', isListed),
    ...(rules ? ['## Further rules', rules, kind === 'service' ? driverNames.map(needsOf).join('\n') : ''] : []),
    ...(others.length > 0
      ? [
          '## Fields that PhotonCloud writes',
          'The controller, the agents or commands write these fields. You see them in the output of `photoncloud-ctl get -o yaml`, and leave them out of your manifests.',
          ...sections.blocksOf(others, ''),
        ]
      : []),
    '## Key and names',
    keyOfKind(kind),
  ]);
}

function internalSection(kind: Kind, sections: Sections): string[] {
  const record = schemaOf(kind);
  return [
    `## ${headingOf(kind)}`,
    record.description ?? '',
    keyOfKind(kind),
    ...sections.blocksOf(resolvedFields(record), `${kinds[kind].title}.`),
  ];
}

export function recordPages(): Pages {
  const sections = new Sections();
  const written = Object.entries(introductions) as [Kind, Introduction][];
  const missing = allKinds.find((kind) => isOperatorKind(kind) !== kind in introductions);
  if (missing) throw new Error(`record-texts.ts must introduce exactly the kinds that operators write: see ${missing}`);
  const pages = written.map(([kind, introduction]) => userPage(kind, introduction, sections));
  const list = tableOf(
    ['Kind', 'Describes'],
    written.map(([kind, { summary }]) => [`[${kinds[kind].title}](${placeOfKind(kind)})`, summary]),
  );
  sections.beginPage(internalPage);
  const internal = pageOf(internalPage, 'Internal records', [
    `The controller, the agents and commands write these records to the store. This page is for developers, and for operators who read the store directly. [Records and manifests](${indexPage}) has the kinds that users write. The files in \`schemas/\` have all limits and an example of each.`,
    ...allKinds.filter((kind) => !isOperatorKind(kind)).flatMap((kind) => internalSection(kind, sections)),
  ]);
  const kept = written.map(([kind]) => keptFieldsOf(kind)).join('');
  return Object.assign(
    {},
    ...pages,
    internal,
    pageOf(indexPage, 'Records and manifests', manifests(list, kept.trimEnd())),
  );
}
