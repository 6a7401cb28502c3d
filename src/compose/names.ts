// Names of compose services as names of records. The mesh finds `my_db` and `My-DB` at the service `my-db`, and within
// a stack also the aliases of a service.
import { nameInStack } from '#model/stacks/names.ts';
import type { Report } from './file/findings.ts';
import { type Fields, fieldsOf, isList, itemsOf, type Part, textOf, withFields } from './file/part.ts';

export interface ServiceName {
  /** Of the record. */
  record: string;
  /** More names that only its stack knows. */
  aliases: readonly string[];
  /** The name of the record without that of its stack. */
  short?: string;
}

function recordName(name: string): string {
  return name
    .toLowerCase()
    .replaceAll(/[._]/g, '-')
    .replaceAll(/^-+|(?<!-)-+$/g, '');
}

function hostOf(name: string): string {
  return name.toLowerCase().replaceAll('_', '-');
}

/** Checks whether `name` is one of the names under which containers reach the service. */
export function isReachedAs({ aliases, record, short }: ServiceName, name: string): boolean {
  return [record, short, ...aliases].includes(hostOf(name));
}

/**
 * Returns the record name and aliases of each service. `all` includes other profiles, so that enabling one renames
 * nothing.
 */
export function serviceNamesOf(
  services: Fields,
  { all, stack }: { all: Fields; stack: string | undefined },
  report: Report,
): ReadonlyMap<string, ServiceName> {
  const names = new Map<string, ServiceName>();
  const serviceByShortName = new Map<string, string>();
  const hosts = new Set([...services.keys()].map(hostOf));
  for (const [name, part] of services) {
    const short = recordName(name);
    const clashing = serviceByShortName.get(short);
    if (clashing !== undefined)
      report('refused', part, name, `it gets the same name as ${clashing}: ${short}; rename one of them`);
    serviceByShortName.set(short, name);
    if (stack !== undefined) {
      const record = recordInStack(stack, name, all);
      // The name of a service has precedence over an alias of another one.
      const usableAliases = aliasesOf(name, services).filter((alias) => !hosts.has(hostOf(alias)));
      names.set(name, inStack(stack, record, [name, ...usableAliases]));
      continue;
    }
    if (short !== name) {
      const calls = short === hostOf(name) ? 'calls to both names work' : `calls must use ${short}`;
      report('note', part, name, `the service is named ${short}; ${calls}`);
    }
    names.set(name, { record: short, aliases: [] });
  }
  return names;
}

/**
 * Returns the record name `STACK-NAME`. `immich-server` of the stack `immich` keeps its name, unless a service `server`
 * exists.
 */
export function recordInStack(stack: string, name: string, all: Fields): string {
  const short = recordName(name);
  const rest = short.startsWith(`${stack}-`) ? short.slice(stack.length + 1) : '';
  return nameInStack(stack, rest !== '' && ![...all.keys()].some((other) => recordName(other) === rest) ? rest : short);
}

function inStack(stack: string, record: string, aliases: readonly string[]): ServiceName {
  const short = record.slice(stack.length + 1);
  const known = [record, short];
  const isHost = /^[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$/;
  return {
    record,
    short,
    aliases: [...new Set(aliases.map(hostOf))].filter((host) => !known.includes(host) && isHost.test(host)),
  };
}

/** Returns the networks that the service joins. */
export function composeNetworksOf(keys: Fields): string[] {
  const names = [...fieldsOf(keys.get('networks')).keys()];
  return names.length > 0 ? names : ['default'];
}

/** Returns the other names under which containers reach the service with Docker. */
export function aliasesOf(service: string, services: Fields): string[] {
  const keys = fieldsOf(services.get(service));
  const inNetworks = [...fieldsOf(keys.get('networks')).values()].flatMap((network) =>
    itemsOf(fieldsOf(network).get('aliases')),
  );
  const links = [...services.values()].flatMap((other) =>
    itemsOf(fieldsOf(other).get('links')).map((link) => textOf(link).split(':')),
  );
  const linked = links.flatMap(([name, alias]) => (name === service && alias ? [alias] : []));
  return [
    ...['container_name', 'hostname'].map((key) => textOf(keys.get(key))),
    ...inNetworks.map(textOf),
    ...linked,
  ].filter(Boolean);
}

/**
 * Replaces the compose file's service names by record names in the fields of a record, such as `after` and `upstreams`.
 */
export function withRecordNames(fields: Part, names: ReadonlyMap<string, ServiceName>): Part {
  const renamed = (part: Part): Part => ({ ...part, value: names.get(textOf(part))?.record ?? part.value });
  const inUpstream = (part: Part): Part => mapField(part, 'service', renamed);
  const waits = mapField(mapField(fields, 'after', eachOf(renamed)), 'after_started', eachOf(renamed));
  const inRoute = (part: Part): Part => mapField(part, 'forward_auth', inUpstream);
  const inConstraint = (part: Part): Part => {
    const [, words, service = ''] = /^((?:not )?beside )(\S+)$/.exec(textOf(part)) ?? [];
    const other = names.get(service)?.record;
    return other === undefined ? part : { ...part, value: `${words}${other}` };
  };
  const inPreference = (part: Part): Part => mapField(part, 'constraint', inConstraint);
  const placed = mapField(waits, 'placement', (part) =>
    mapField(mapField(part, 'constraints', eachOf(inConstraint)), 'preferences', eachOf(inPreference)),
  );
  return mapField(mapField(placed, 'upstreams', eachOf(inUpstream)), 'routes', eachOf(inRoute));
}

function eachOf(change: (item: Part) => Part): (list: Part) => Part {
  return (list) => (isList(list) ? { ...list, value: list.value.map(change) } : list);
}

function mapField(part: Part, name: string, change: (value: Part) => Part): Part {
  const value = fieldsOf(part).get(name);
  return value ? withFields(part, [...fieldsOf(part), [name, change(value)]]) : part;
}
