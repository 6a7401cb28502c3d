// The ports that a service publishes on its machine: the key `ports`.
import { commandName } from '#model/core/advice.ts';
import { isLoopback, normalizedIp } from '#model/core/address.ts';
import type { Publication } from '#model/core/generated.ts';
import { type Fields, fieldsOf, itemsOf, type Part, textOf } from './file/part.ts';
import { isInternal } from './networks.ts';
import type { Rule, Scope } from './scope.ts';

/** Both ends are included. */
interface Range {
  first: number;
  last: number;
}

/** One entry of `ports`, as written. */
interface Mapping {
  part: Part;
  address: string;
  hosts: string;
  targets: string;
  protocol: string;
  app: string;
}

/** As in the schema of `run.publish`: Docker starts processes for each port. */
const maxPorts = 1024;

/** Parses an item of Compose's `ports`, in its short or its long form. */
function mappingOf(part: Part): Mapping {
  const fields = fieldsOf(part);
  const text = (name: string): string => textOf(fields.get(name));
  const [mapping = '', suffix = ''] = textOf(part).split('/');
  const [targets = '', hosts = '', ...address] = mapping.split(':').reverse();
  return {
    part,
    address: (text('host_ip') || address.reverse().join(':')).replace(/^\[(.*)\]$/, '$1'),
    hosts: (text('published') || hosts).replace(/^0$/, ''),
    targets: text('target') || targets,
    protocol: (text('protocol') || suffix || 'tcp').toLowerCase(),
    app: text('app_protocol'),
  };
}

/** Parses `80` or `80-89`; undefined for any other text. */
function parsePortRange(text: string): Range | undefined {
  const [, first = 0, last = first] = /^(\d+)(?:-(\d+))?$/.exec(text) ?? [];
  const range = { first: Number(first), last: Number(last) };
  return range.first > 0 && range.first <= range.last && range.last <= 65_535 ? range : undefined;
}

const sizeOf = ({ first, last }: Range): number => last - first + 1;
const portsIn = (range: Range): number[] => Array.from({ length: sizeOf(range) }, (_, at) => range.first + at);

/**
 * Lists the container ports in `ports`, each with its `app_protocol` as `app`. Skips ranges that are too long to
 * publish.
 */
export function publishedPorts(keys: Fields): { target: number; protocol: string; app: string }[] {
  let room = maxPorts;
  return itemsOf(keys.get('ports')).flatMap((part) => {
    const { app, protocol, targets } = mappingOf(part);
    const range = parsePortRange(targets);
    if (!range || sizeOf(range) > room) return [];
    room -= sizeOf(range);
    return portsIn(range).map((target) => ({ target, protocol, app }));
  });
}

/** Converts one entry of `ports` to published ports. `room`: how many more ports the service can publish. */
function publicationsOf(
  { address, app, hosts, part, protocol, targets }: Mapping,
  room: number,
  { keys, report }: Scope,
): Publication[] {
  const containerRange = parsePortRange(targets);
  const hostRange = parsePortRange(hosts);
  const ip = normalizedIp(address);
  const what = `the published port ${hosts || targets}`;
  const reportAndSkip = (effect: 'ignored' | 'refused', why: string): [] => {
    report(effect, part, what, why);
    return [];
  };
  if (!containerRange || (hosts !== '' && !hostRange))
    return reportAndSkip('refused', 'a port is a number from 1 to 65535, and a range is like 8000-8009');
  if (address !== '' && ip === undefined)
    return reportAndSkip('refused', `${JSON.stringify(address)} is not an IP address`);
  if (textOf(keys.get('network_mode')) === 'host')
    return hosts === '' || hosts === targets
      ? []
      : reportAndSkip('ignored', 'on the host network, the app listens at its own port');
  if (protocol !== 'tcp' && protocol !== 'udp')
    return reportAndSkip('refused', `its protocol is ${protocol}; use tcp or udp`);
  if (sizeOf(containerRange) > room)
    return reportAndSkip('refused', `a service publishes at most ${maxPorts} ports; use network_mode: host`);
  if (hostRange && sizeOf(hostRange) !== sizeOf(containerRange)) {
    if (sizeOf(containerRange) > 1) return reportAndSkip('refused', `it must have as many ports as ${targets}`);
    report('ignored', part, `the range ${hosts}`, 'only its first port counts');
  }
  if (!hostRange && ip !== undefined && isLoopback(ip)) {
    // This form declares a port for routes, or its protocol, without publishing it.
    const isDeclaration = app !== '' || fieldsOf(keys.get('x-photoncloud')).has('routes');
    return isDeclaration
      ? []
      : reportAndSkip(
          'ignored',
          `on a loopback address it needs a number; add one, or use ${commandName('portForward').text}`,
        );
  }
  return portsIn(containerRange).map((port, at) => ({
    ...(ip !== undefined && { address: ip }),
    ...(hostRange && { host_port: hostRange.first + at }),
    port,
    ...(protocol === 'udp' && { protocol }),
  }));
}

/** Converts `ports`. A port that is listed twice counts once. */
export const ports: Rule = (part, scope) => {
  if (scope.project.jobs.has(scope.service) || textOf(scope.keys.get('network_mode')) === 'none') return {};
  if (isInternal(scope)) {
    scope.report('note', part, 'ports', 'as with Docker, a service publishes nothing if all its networks are internal');
    return {};
  }
  const found = new Map<string, Publication>();
  for (const item of itemsOf(part))
    for (const publication of publicationsOf(mappingOf(item), maxPorts - found.size, scope))
      found.set(JSON.stringify(publication), publication);
  return found.size > 0 ? { run: { publish: [...found.values()] } } : {};
};
