// The ports that a compose file declares for a service. In a stack, its name also leads to all others.
import { hasEveryPort } from '#model/defaults.ts';
import type { ExtraPort, Service } from '#model/generated.ts';
import { type Fields, fieldsOf, itemsOf, type Part, textOf } from './file/part.ts';
import type { Scope } from './scope.ts';

export interface PublishedPort {
  part: Part;
  target: number;
  /** 0: any. */
  host: number;
  address: string;
  protocol: string;
  app: string;
  /** Whether it is only the first of a range. */
  isCut: boolean;
}

type Mapping = Pick<PublishedPort, 'part' | 'address' | 'protocol' | 'app'> & { targets: string; hosts: string };

export function publishedPorts(keys: Fields): PublishedPort[] {
  return itemsOf(keys.get('ports')).flatMap((part) => {
    const fields = fieldsOf(part);
    if (fields.size > 0) {
      const text = (name: string): string => textOf(fields.get(name));
      const [address, protocol, app] = [text('host_ip'), text('protocol') || 'tcp', text('app_protocol')];
      return portsOf({ part, targets: text('target'), hosts: text('published'), address, protocol, app });
    }
    const [mapping = '', protocol = 'tcp'] = textOf(part).split('/');
    const [, before = '', targets = ''] = /^(?:(.*):)?([^:]*)$/.exec(mapping) ?? [];
    const [, address = '', hosts = ''] = /^(?:(.*):)?([^:]*)$/.exec(before) ?? [];
    return portsOf({ part, targets, hosts, address, protocol, app: '' });
  });
}

/** A range of ports belongs to one of the same length; of others, only the first port counts. */
function portsOf({ hosts, targets, ...rest }: Mapping): PublishedPort[] {
  const [inside, outside] = [rangeOf(targets), rangeOf(hosts)];
  const isPair = inside.length <= mostPorts && (outside.length === inside.length || outside.length === 0);
  const used = isPair ? inside : inside.slice(0, 1);
  return used.map((target, at) => ({ ...rest, target, host: outside[at] ?? 0, isCut: !isPair }));
}

/** The extra ports that a service can have, and its main one. */
const mostPorts = 33;

/** The ports of `80` or `80-89`; empty without a number. Of a range that is too long, only so many that this shows. */
function rangeOf(text: string): number[] {
  const [first = Number.NaN, last = first] = text.split('-').map((part) => Number.parseInt(part));
  return Array.from({ length: Math.min(mostPorts + 1, last - first + 1) || 0 }, (_, at) => first + at);
}

/** Adds the ports of `ports` and `expose`; the first is the main one. */
export function withPorts(record: Service, scope: Scope): Service {
  const published = publishedPorts(scope.keys);
  const tcp = published.filter(({ protocol }) => protocol === 'tcp');
  const exposed = itemsOf(scope.keys.get('expose')).map(textOf);
  const declared = [...tcp.map(({ target }) => target), ...exposed.filter((text) => !text.endsWith('/udp')).flatMap(rangeOf)];
  const [port, ...others] = new Set(declared.filter((one) => one > 0));
  for (const { isCut, part, target, protocol } of published) {
    if (isCut) scope.report('ignored', part, `the range ${textOf(part)}`, 'only its first port counts');
    if (protocol !== 'tcp' && record.run?.network !== 'host')
      scope.report(tcp.length > 0 ? 'ignored' : 'refused', part, `the port ${target}/${protocol}`, 'only TCP reaches services');
  }
  if (port === undefined) return record;
  const isOnHost = record.run?.network === 'host';
  for (const { part, target } of isOnHost ? tcp.filter((one) => one.host !== one.target) : [])
    scope.report('ignored', part, `the published port of ${target}`, "on the machine's network, the app listens at its own port");
  const hosts = hostPortsOf(isOnHost ? [] : tcp, scope);
  const protocolOf = (one: number): 'http' | 'tcp' =>
    tcp.some(({ app, target }) => target === one && app.startsWith('http') && app !== 'https') ? 'http' : 'tcp';
  const { extra_ports: given = [], name, ports: _ports, protocol: _protocol, ...rest } = record;
  const found = others.map((one): ExtraPort => ({ port: one, protocol: protocolOf(one), ...fixed(hosts.get(one)) }));
  const extra = [
    ...found.map((one) => ({ ...one, ...given.find((other) => other.port === one.port) })),
    ...given.filter((one) => !others.includes(one.port)),
  ];
  return {
    name,
    protocol: protocolOf(port),
    ports: { [protocolOf(port)]: port },
    ...(extra.length > 0 && { extra_ports: extra }),
    ...rest,
    run: { ...record.run, ...ownNameOf(record, scope), ...fixed(hosts.get(port)) },
  };
}

function fixed(port: number | undefined): Pick<ExtraPort, 'host_port'> {
  return port === undefined ? {} : { host_port: port };
}

/** The port of the machine for each published port of the app. */
function hostPortsOf(published: readonly PublishedPort[], { report }: Scope): Map<number, number> {
  const hosts = new Map<number, number>();
  for (const { address, host, part, target } of published) {
    const what = `the published port ${host || target}`;
    const other = hosts.get(target);
    if (/^(127\.|::1$|\[::1\]$|localhost$)/.test(address))
      report('ignored', part, what, 'it is for this machine only; use photoncloud-ctl port-forward, or add routes in x-photoncloud');
    else if (host === 0) report('ignored', part, what, 'it has no fixed number; use photoncloud-ctl port-forward');
    else if (other !== undefined) report('ignored', part, what, `it leads to port ${target}, which is already published at ${other}`);
    else hosts.set(target, host);
  }
  return hosts;
}

/** Outside of a stack, the name of a service leads to its ready instances, but its check must reach the app before that. */
function ownNameOf({ health, name: record, run }: Service, { project, service }: Scope): Pick<NonNullable<Service['run']>, 'extra_hosts'> {
  const words = health?.command?.join(' ').split(/[^\w.-]+/) ?? [];
  const names = project.stack === undefined ? [service.toLowerCase(), record] : [];
  const used = names.filter((name) => words.includes(name));
  if (used.length === 0) return {};
  return { extra_hosts: { ...Object.fromEntries(used.map((name) => [name, '127.0.0.1'])), ...run?.extra_hosts } };
}

/** Adds the UDP ports of `ports` and `expose`, as many as a record can have. Only a stack has them. */
export function withUdpPorts(record: Service, { at, keys, report }: Scope): Service {
  const published = publishedPorts(keys).flatMap(({ protocol, target }) => (protocol === 'udp' ? [target] : []));
  const exposed = itemsOf(keys.get('expose')).flatMap((part) => (textOf(part).endsWith('/udp') ? rangeOf(textOf(part)) : []));
  const ports = [...new Set([...exposed, ...published])].filter((port) => port > 0);
  if (ports.length === 0 || !hasEveryPort(record)) return record;
  const kept = ports.slice(0, mostPorts - 1);
  if (kept.length < ports.length) report('note', at, 'UDP', `services on other machines reach only the first ${kept.length} ports`);
  return { ...record, udp_ports: record.udp_ports ?? kept };
}
