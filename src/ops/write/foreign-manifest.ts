// Recognizes files of Docker Compose, Kubernetes and Nomad, so that the error can show what to write instead.
import { commandLine } from '#model/core/advice.ts';
import { isObject } from '#model/core/json.ts';

type Fields = Readonly<Record<string, unknown>>;

function hasImage(value: unknown): boolean {
  return isObject(value) && ('image' in value || 'build' in value);
}

/** Checks whether a document looks like a compose file. Version 1 of the format has the services at the top level. */
function isComposeFile(fields: Fields): boolean {
  const services = Object.values(isObject(fields['services']) ? fields['services'] : fields);
  return !('kind' in fields) && services.length > 0 && services.every(hasImage);
}

/** Returns the error message for a document of another tool; undefined if the document may be a record. */
export function describeForeign(value: unknown): string | undefined {
  const explain = (what: string, part: string): string =>
    `this is ${what}, not a record. Write a document for each ${part}, such as ` +
    '{kind: Service, name: web, protocol: http, ports: {http: PORT}, run: {image: example/web:1}}';
  if (typeof value === 'string')
    return /^\s*job\s+"[^"]*"\s*\{/.test(value) ? explain('a Nomad job', 'task') : undefined;
  if (!isObject(value)) return undefined;
  if (isComposeFile(value))
    return `this is a compose file, not a record. Deploy it with: ${commandLine('deployFiles', { stack: 'STACK', files: ['FILE'] })}`;
  if ('apiVersion' in value) return explain('a Kubernetes manifest', 'workload');
  return isObject(value['Job']) ? explain('a Nomad job', 'task') : undefined;
}
