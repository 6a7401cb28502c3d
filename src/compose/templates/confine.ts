// Keeps the compose file of a template within its stack. A user with a role for the whole cluster installs it without
// reading it.
// Guarantees: it names no network and no volume of another stack, and sets no field of a record, such as a route.
import { fieldsOf, isList, itemsOf, type Part, textOf } from '#compose/file/part.ts';
import { invalidTemplate } from './template.ts';

const servicesOf = (document: Part): Part[] => [...fieldsOf(fieldsOf(document).get('services')).values()];

function hasPhotoncloudKey(part: Part): boolean {
  return isList(part)
    ? part.value.some(hasPhotoncloudKey)
    : [...fieldsOf(part)].some(([key, part]) => key.startsWith('x-photoncloud') || hasPhotoncloudKey(part));
}

/** Throws `invalid_argument` for keys that a template may not have. */
export function refuseUnconfined(documents: readonly Part[]): void {
  const services = documents.flatMap(servicesOf).map(fieldsOf);
  if (documents.some(hasPhotoncloudKey)) throw invalidTemplate('its compose file has x-photoncloud');
  if (
    documents.some((document) => fieldsOf(document).has('include')) ||
    services.some((keys) => fieldsOf(keys.get('extends')).has('file'))
  )
    throw invalidTemplate('its compose file includes another one');
  if (services.some((keys) => keys.has('build') && !keys.has('image') && !keys.has('extends')))
    throw invalidTemplate('it builds an image, and only stacks from files or git can');
}

/**
 * Returns a compose file that gives the stack its own networks and volumes in place of named ones; undefined if there
 * are none.
 */
export function isolationOf(documents: readonly Part[]): string | undefined {
  const lines = ['networks', 'volumes'].flatMap((section) => {
    const all = documents.flatMap((document) => [...fieldsOf(fieldsOf(document).get(section))]);
    const named = new Set(
      all.flatMap(([name, part]) => (fieldsOf(part).has('name') || fieldsOf(part).has('external') ? name : [])),
    );
    const resets = [...named].map(
      (name) => `  ${JSON.stringify(name)}: { name: !reset null, external: !reset null }\n`,
    );
    return resets.length > 0 ? [`${section}:\n`, ...resets] : [];
  });
  return lines.length > 0
    ? `# The app shares no network and no volume with other stacks.\n${lines.join('')}`
    : undefined;
}

/**
 * Turns `ports: [3000]` into `expose`. Templates declare their ports that way, which would publish them beside the
 * route.
 */
export function withoutRandomPorts(text: string, documents: readonly Part[]): string {
  const lines = text.split('\n');
  for (const keys of documents.flatMap(servicesOf).map(fieldsOf)) {
    const ports = keys.get('ports');
    if (!ports || !itemsOf(ports).every((port) => /^\d+(\/tcp)?$/.test(textOf(port)))) continue;
    // Routes declare their ports, and the stack reaches all others.
    const key = keys.has('expose') ? 'x-ports' : 'expose';
    lines[ports.line - 1] = lines[ports.line - 1]?.replace(/^( +)ports:/, `$1${key}:`) ?? '';
  }
  return lines.join('\n');
}
