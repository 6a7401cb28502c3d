// The digests of what a service runs: its revision, and the id of its run spec.
import { canonicalJson, sha256Hex } from '#model/core/digest.ts';
import type { Run, Service } from '#model/core/generated.ts';
import { oncePer } from '#model/core/once-per.ts';
import { inRevision } from '#model/secrets/secrets.ts';
import { healthOf } from './defaults.ts';
import { extraPortsOf } from '#model/network/ports.ts';
import { resolveRun } from './run.ts';

/**
 * Computes a service's revision: 16 hex digits over run, ports, protocol, extra ports, subsets, resources, restart and
 * a health check by command; undefined if unmanaged. Explicit defaults, unknown fields, the content of env_file, and
 * order (except in `command`, `args` and `subsets`) do not change it. A field that is added later must be absent here
 * by default, or an upgrade would replace all instances.
 */
export function revisionOf(
  service: Pick<Service, 'run' | 'ports' | 'protocol' | 'extra_ports' | 'subsets' | 'resources' | 'restart' | 'health'>,
): string | undefined {
  if (!service.run) return undefined;
  const { http, grpc, tcp } = service.ports;
  const { cpu_millicores, memory_bytes } = service.resources ?? {};
  const spec = {
    run: canonicalRun({ ...service.run, secrets: (service.run.secrets ?? []).map(inRevision) }),
    ports: { http, grpc, tcp },
    protocol: service.protocol,
    resources: { cpu_millicores, memory_bytes },
    extra_ports: extraPortsOf(service),
    subsets: service.subsets?.map(({ expect, name, path, port, send }) => ({ expect, name, path, port, send })),
    restart: service.restart ?? 0,
    check: commandCheck(service),
  };
  return sha256Hex(canonicalJson(spec)).slice(0, 16);
}

/** Returns the revision of a service's record, which the caller must not change later. */
export const revisionOfStored = oncePer((service: Service) => revisionOf(service));

/** The id of the RunSpec with this `run`, which the caller must not change later. */
export const specIdOf = oncePer((run: Run) => sha256Hex(canonicalJson(run)).slice(0, 32));

/** Normalizes a run spec, so that equivalent specs are equal: it fills in defaults and sorts lists. */
export function canonicalRun(spec: Run): Run {
  const { by_deployer: _author, ...run } = resolveRun(spec);
  return {
    ...run,
    volumes: byTarget(run.volumes),
    sandbox: { ...run.sandbox, cap_add: [...new Set(run.sandbox.cap_add)].sort() },
  };
}

/** Returns the settings of a health check that are part of the container; undefined without a command. */
function commandCheck(service: Pick<Service, 'health' | 'protocol'>): object | undefined {
  const { command, interval_s, timeout_s, unhealthy_after, start_period_s, start_interval_s } = healthOf(service);
  return command && { command, interval_s, timeout_s, unhealthy_after, start_period_s, start_interval_s };
}

function byTarget<T extends { target: string }>(mounts: readonly T[]): T[] {
  return [...mounts].sort((a, b) => (a.target < b.target ? -1 : a.target > b.target ? 1 : 0));
}
