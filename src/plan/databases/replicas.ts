// The record of a PostgreSQL server with failover: each slot runs Patroni, and a member of an etcd of the server's own
// (ADR 33). Pure.
import { embed } from '#model/core/embed.ts';
import type { Service } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { partHost } from '#model/network/subsets.ts';
import { replicatedVolumeOf } from '#model/volumes/mounts.ts';
import { memberFiles, memberPorts, memberScripts } from './members.ts';
import type { Server } from './records.ts';

/** An even number survives no more losses than the odd one below it. */
export const memberCounts: readonly number[] = [3, 5];

export const memberBuild = embed(import.meta, './scripts/member-build.sh');
const memberStart = embed(import.meta, './scripts/member-start.sh');

/** Checks whether the members of a server have the scripts of another release. `withReplicas` replaces them. */
export function hasOutdatedScripts({ service }: Server): boolean {
  const files = service.run?.files ?? [];
  return memberScripts.some((script) =>
    files.some(({ content, path }) => path === script.path && content !== script.content),
  );
}

/** Returns why a server can't have replicas; undefined if it can. */
export function whyNoReplicas({ engine, image, service, version: [major = 0] }: Server): string | undefined {
  const { extra_ports: ports = [], health, run = {}, subsets } = service;
  if (engine.dumps !== 'postgres') return 'only PostgreSQL has failover; MariaDB, Valkey and Redis have one instance';
  if (major < 14) return 'failover needs PostgreSQL 14 or newer';
  if (/:[^/:]*alpine/.test(image)) return 'Patroni is installed with apt, which an Alpine image lacks';
  if (replicatedVolumeOf(run)) return undefined;
  if (run.command ?? run.args ?? run.env?.['PGDATA'] ?? run.build)
    return 'it has its own command, args, build or PGDATA. Set parameters with ALTER SYSTEM, and remove these fields';
  if (health && !sameJson(health.command, ['sh', '-c', engine.check]))
    return 'it has its own health check, and members need one that follows their replication. Remove the field health';
  if (ports.length > 0 || subsets)
    return 'it has its own extra_ports or subsets, which other services would no longer reach. Remove these fields';
  if (service.disconnect?.stop_after_s !== undefined)
    return 'with disconnect.stop_after_s, all members would stop while the store is down. Remove the fields stop_after_s and recover';
  if (run.publish ?? run.host_port)
    return 'its published port would lead to one member, and not to the primary. Use a TCP route';
  if (run.sandbox?.read_only_root) return 'a member writes to /tmp, which sandbox.read_only_root forbids';
  return run.volumes?.some(({ target }) => target === engine.dataPath(major))
    ? undefined
    : 'it has no volume at its data directory';
}

/**
 * Returns the service of a PostgreSQL server with this many members. A single server is converted to run Patroni and
 * etcd, and slot 0 keeps its volume. A server that is already replicated gets only the new count and the current
 * scripts.
 */
export function withReplicas({ engine, service, version: [major = 0] }: Server, replicas: number): Service {
  const { env, files: oldFiles = [], stop_timeout_s: stopS = 0, volumes = [] } = service.run ?? {};
  const files = [
    ...oldFiles.filter(({ path }) => !memberScripts.some((script) => script.path === path)),
    ...memberScripts,
  ];
  if (replicatedVolumeOf(service.run)) return { ...service, replicas, run: { ...service.run, files } };

  const target = engine.dataPath(major);
  const hosts = Array.from({ length: Math.max(...memberCounts) }, (_, slot) => partHost(service.name, slot));
  return {
    ...service,
    replicas,
    extra_ports: Object.values(memberPorts).map((port) => ({ port })),
    subsets: [
      { name: 'primary', port: memberPorts.patroni, path: '/primary' },
      { name: 'standby', port: memberPorts.patroni, path: '/replica' },
    ],
    placement: { ...service.placement, max_per_node: 1 },
    // A clone may take hours.
    update: { deadline_s: 86_400, ...service.update },
    // A machine that reboots keeps its member.
    disconnect: { replace_after_s: 300, ...service.disconnect },
    health: {
      interval_s: 3,
      ...service.health,
      type: 'command',
      command: ['sh', memberFiles.check],
      start_period_s: Math.max(300, service.health?.start_period_s ?? 0),
    },
    run: {
      ...service.run,
      build: { script: memberBuild },
      command: ['sh', '-ec', memberStart],
      env: {
        // The files of etcd must be beside the data directory, as they are since PostgreSQL 18.
        ...(major < 18 && { PGDATA: `${target}/pgdata` }),
        ...env,
        MEMBER_HOSTS: hosts.join(' '),
        PATRONICTL_CONFIG_FILE: memberFiles.patroni,
      },
      files,
      volumes: volumes.map((volume) =>
        volume.target === target ? { ...volume, per_slot: true, replicated: true } : volume,
      ),
      // A switchover comes first.
      stop_timeout_s: Math.max(90, stopS),
    },
  };
}
