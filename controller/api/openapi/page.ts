// Renders the OpenAPI document as one page.
// Guarantees: the page has no script, and loads nothing.
import { createHash } from 'node:crypto';
import { commandLine } from '#model/core/advice.ts';
import type { OpenApi } from './document.ts';
import type { ApiSchema, Route } from './routes.ts';

const style = `:root{color-scheme:light dark;font:16px/1.5 system-ui,sans-serif}
body{max-width:60rem;margin:auto;padding:1rem 1rem 50vh}
h2{margin-top:3rem}h3{margin:0;font-size:1rem}h4{margin:1rem 0 .25rem}
code,pre{font:.875rem/1.5 ui-monospace,monospace;overflow-wrap:anywhere}
pre{padding:1rem;background:#8882;white-space:pre-wrap}
section{padding:1rem 0;border-top:1px solid #8885}
nav{columns:16rem;margin-top:2rem}nav a{display:block}summary{cursor:pointer}ul{margin:.25rem 0;padding-left:1.25rem}
small{opacity:.75;overflow-wrap:anywhere}`;

export const pagePolicy = [
  ...['default-src', 'base-uri', 'form-action', 'frame-ancestors'].map((name) => `${name} 'none'`),
  `style-src 'sha256-${createHash('sha256').update(style).digest('base64')}'`,
].join('; ');

const example = `${commandLine('printRoot')} > ca.pem
curl --cacert ca.pem https://CONTROLLER:PORT/v1/operations/list-records \\
  --header "Authorization: Bearer $TOKEN" --json '{"kind": "service"}'`;

const escape = (text: string): string => text.replaceAll(/[&<>"]/g, (character) => `&#${character.charCodeAt(0)};`);
const prose = (text = ''): string => escape(text).replaceAll(/`([^`]+)`/g, '<code>$1</code>');
const paragraphs = (text = ''): string => each(text.split('\n\n'), (paragraph) => `<p>${prose(paragraph)}</p>`);
const each = <T>(all: readonly T[], render: (item: T) => string): string => all.map(render).join('');
const list = <T>(all: readonly T[], render: (item: T) => string): string =>
  all.length === 0 ? '' : `<ul>${each(all, (item) => `<li>${render(item)}</li>`)}</ul>`;
const anchorOf = (tag: string): string => `group-${tag.toLowerCase().replaceAll(/\W+/g, '-')}`;
const nameIn = (reference: string): string => reference.slice(reference.lastIndexOf('/') + 1);

/** Renders a type in words, and below it the fields of its objects. */
function typeOf(schema: ApiSchema, note = ''): string {
  const {
    $ref,
    additionalProperties: values,
    anyOf,
    enum: choices,
    items,
    maximum,
    minimum,
    properties = {},
    required = [],
  } = schema;
  if ($ref) return `<a href="#type-${nameIn($ref)}">${nameIn($ref)}</a>${note}`;
  if (anyOf) return `one of${note}${list(anyOf, (schema) => typeOf(schema))}`;
  if (items) return `list of ${typeOf(items, note)}`;
  if (typeof values === 'object' && !schema.properties) return `map of ${typeOf(values, note)}`;
  if (choices) return choices.map((choice) => `<code>${escape(JSON.stringify(choice))}</code>`).join(' | ') + note;
  const range =
    maximum === undefined || maximum === Number.MAX_SAFE_INTEGER ? '' : ` from ${minimum ?? 0} to ${maximum}`;
  const fields = list(Object.entries(properties), ([name, schema]) =>
    fieldOf(name, schema, required.includes(name), schema.description),
  );
  return `${schema.type ?? 'any value'}${range}${note}${fields}`;
}

function fieldOf(name: string, schema: ApiSchema, isRequired: boolean, description = ''): string {
  const note = `${isRequired ? '' : ', optional'}${description && `<br><small>${prose(description)}</small>`}`;
  return `<code><b>${escape(name)}</b></code>: ${typeOf(schema, note)}`;
}

/** Renders one route of the API's reference page as HTML. */
function routeOf(line: string, route: Route, resolve: (schema: ApiSchema) => ApiSchema): string {
  const { description, operationId: id, parameters = [], requestBody, responses, security } = route;
  const content = (types: Record<string, { schema: ApiSchema }> = {}): string =>
    list(Object.entries(types), ([type, { schema }]) => `<code>${type}</code>: ${typeOf(resolve(schema))}`);
  const parameterList = list(parameters, (parameter) =>
    fieldOf(
      parameter.name,
      parameter.schema,
      parameter.required === true,
      `In the ${parameter.in}. ${parameter.description}`,
    ),
  );
  const answers = each(
    Object.entries(responses),
    ([status, response]) =>
      `<h4>${status === 'default' ? 'Other statuses' : `Status ${status}`}</h4>${prose(response.description)}${content(response.content)}`,
  );
  return `<section id="${id}"><h3><a href="#${id}">${id}</a></h3><code>${line}</code>
${paragraphs(security ? `${description}\n\nNeeds no login.` : description)}<details><summary>Request and response</summary>
${parameterList && `<h4>Parameters</h4>${parameterList}`}${requestBody ? `<h4>Body</h4>${content(requestBody.content)}` : ''}${answers}</details></section>\n`;
}

/** Renders an OpenAPI document as one page of HTML. */
export function renderPage({ components: { schemas, securitySchemes }, info, paths, tags }: OpenApi): string {
  const routes = Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, route]) => ({ line: `${method.toUpperCase()} ${path}`, route })),
  );
  /** Shown with their operation, instead of in the list of types. */
  const inlined = new Set<string>();
  const group = ({ name }: { name: string }): string =>
    `<h2 id="${anchorOf(name)}">${escape(name)}</h2>${each(
      routes.filter(({ route }) => route.tags[0] === name),
      ({ line, route }) =>
        routeOf(line, route, (schema) => {
          const schemaName = nameIn(schema.$ref ?? '');
          if (!['input', 'result'].some((part) => schemaName.toLowerCase() === route.operationId.toLowerCase() + part))
            return schema;
          // A result stays in the list of types if the operation's `…Line` type refers to it.
          if (!schemas[schemaName.replace(/Result$/, 'Line')] || schemaName.endsWith('Input')) inlined.add(schemaName);
          return schemas[schemaName] ?? schema;
        }),
    )}`;
  const groups = each(tags, group);
  const types = each(
    Object.entries(schemas)
      .filter(([name]) => !inlined.has(name))
      .sort(([a], [b]) => (a < b ? -1 : 1)),
    ([name, schema]) =>
      `<section id="type-${name}"><h3>${name}</h3>${schema.description ? paragraphs(schema.description) : ''}${typeOf(schema)}</section>\n`,
  );
  return `<!doctype html><html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width">
<title>${info.title}</title><style>${style}</style><main><h1>${info.title} ${info.version}</h1><pre>${escape(example)}</pre>
${paragraphs(info.description)}<p>To generate a client, use <a href="openapi.json">openapi.json</a>. A request needs one of these:</p>
${list(Object.values(securitySchemes), (scheme) => prose(scheme.description))}
<nav>${each([...tags, { name: 'Types' }], ({ name }) => `<a href="#${anchorOf(name)}">${escape(name)}</a>`)}</nav>
${groups}<h2 id="${anchorOf('Types')}">Types</h2>${types}</main></html>\n`;
}
