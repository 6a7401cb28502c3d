// Gives the routes at the top of a compose file to their services.
import type { Report } from './file/findings.ts';
import { type Fields, fieldsOf, itemsOf, type Part, textOf, withFields, without } from './file/part.ts';

/** Not below `x-photoncloud`: a later file replaces that key as a whole. */
export const routesKey = 'x-photoncloud-routes';

/**
 * Moves each route of the top-level key to `x-photoncloud` of its service. Refuses a route whose service is unknown.
 */
export function withRoutesAtServices(model: Part, report: Report): Part {
  const servicesPart = fieldsOf(model).get('services');
  const added = itemsOf(fieldsOf(model).get(routesKey));
  if (!servicesPart || fieldsOf(servicesPart).size === 0 || added.length === 0) return model;
  const services = new Map(fieldsOf(servicesPart));
  const existingAddresses = new Set([...services.values()].flatMap(routesOf).map(addressOf));
  for (const route of added.filter((part) => !existingAddresses.has(addressOf(part)))) {
    const name = textOf(fieldsOf(route).get('service')) || usualService(services);
    const service = services.get(name ?? '');
    if (name === undefined || !service) {
      const host = textOf(fieldsOf(route).get('host'));
      const why = name === undefined ? 'it names no service' : `there is no service ${name}`;
      const names = [...services.keys()].join(', ');
      report(
        'refused',
        route,
        `the route of ${host}`,
        `${why}; choose one of ${names}, as in --host ${host}=SERVICE:PORT`,
      );
      continue;
    }
    const fields = fieldsOf(service).get('x-photoncloud') ?? withFields(route, []);
    const routes = {
      ...(fieldsOf(fields).get('routes') ?? route),
      value: [...routesOf(service), without(route, 'service')],
    };
    // The rule for the key refuses any other value.
    if (fields.value instanceof Map)
      services.set(name, withField(service, 'x-photoncloud', withField(fields, 'routes', routes)));
  }
  return withField(model, 'services', withFields(servicesPart, services));
}

const withField = (part: Part, name: string, value: Part): Part => withFields(part, [...fieldsOf(part), [name, value]]);
const routesOf = (service: Part): readonly Part[] =>
  itemsOf(fieldsOf(fieldsOf(service).get('x-photoncloud')).get('routes'));
const addressOf = (route: Part): string =>
  textOf(fieldsOf(route).get('host')) + (textOf(fieldsOf(route).get('path')) || '/');

/** Returns the service for a route that names none; undefined instead of a guess, which could publish a database. */
function usualService(services: Fields): string | undefined {
  const having = (names: readonly string[], ...keys: string[]): string[] =>
    names.filter((name) => keys.some((key) => fieldsOf(services.get(name)).has(key)));
  const all = [...services.keys()];
  const built = having(all, 'build');
  const listening = having(built.length > 0 ? built : all, 'ports', 'expose');
  const published = having(all, 'ports');
  // A proxy in front of a built app is the one that publishes a port, and so is a database for development.
  if (built.length > 0 && published.length > 0 && having(built, 'ports').length === 0) return undefined;
  // The first of these lists that has exactly one service decides.
  return [all, having(listening, 'ports'), listening, built].find((names) => names.length === 1)?.[0];
}
