// Builds the command that runs a module with wasmer, as the user of its job.
// Guarantees: wasmer runs the bytes whose digest was checked, and never takes them for compiled code or for a package.
// The module's variables are in no argument list, and none of them takes effect on wasmer, as LD_PRELOAD would.
import { isIPv6 } from 'node:net';
import { basename } from 'node:path';
import { embed } from '#model/core/embed.ts';
import { moduleFailure } from '#model/core/drivers.ts';
import { normalizePath } from '#model/core/path.ts';
import type { UnitSpec } from '#platform/ports.ts';

const variablePrefix = 'MODULE_';

const launcher = embed(import.meta, './launcher.pl');

/**
 * Returns the command for a unit whose own command is a module. It needs `RUNTIME`, in `COPIES` the path of a new
 * directory, and one more argument: the `DEVICE:INODE` of each volume, separated by spaces.
 */
export function launcherCommand(spec: UnitSpec): string[] {
  const { args = [], command: [module = '', ...first] = [], digest = '', secrets, volumes } = spec;
  const directories = [
    ...volumes.map(({ readOnly, source, target }) => [
      normalizePath(source),
      normalizePath(target),
      readOnly ? 'read' : 'write',
    ]),
    ...(secrets?.mounts ?? []).map(({ source, target }) => [source, target, 'read']),
  ];
  const name = basename(module).replaceAll(/[^\w.-]/g, '_');
  return [
    'perl',
    '-e',
    launcher,
    '--',
    String(moduleFailure),
    variablePrefix,
    module,
    name,
    digest,
    spec.once ? '' : networkRulesOf(spec),
    String(directories.length),
    ...directories.flat(),
    ...first,
    ...args,
  ];
}

/**
 * Returns wasmer's rules for the module of a service: it listens only at its own ports, and its peers are on this
 * machine. wasmer checks a caller as if the module connected to it, so the firewall must narrow that to the sidecar.
 */
function networkRulesOf({ publish, publishExtra = [] }: UnitSpec): string {
  const allow = (address: string, ports: string): string =>
    isIPv6(address) ? `ipv6:allow=[${address}]:${ports}` : `ipv4:allow=${address}:${ports}`;
  const ownPorts = publish ? [publish, ...publishExtra] : [];
  // Many servers listen on all addresses, although HOST names one.
  const listeners = ownPorts.flatMap(({ addr, port }) => [addr, '0.0.0.0'].map((at) => allow(at, `${port}/in`)));
  const peers = new Set(['127.0.0.1', ...ownPorts.map(({ addr }) => addr)]);
  return [...listeners, ...[...peers].map((address) => allow(address, '*/out'))].join(',');
}

/** Returns the variables of the launcher that become these variables of the module. */
export function forModule(variables: Readonly<Record<string, string>>): Record<string, string> {
  return Object.fromEntries(Object.entries(variables).map(([name, value]) => [variablePrefix + name, value]));
}
