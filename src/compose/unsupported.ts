// Keys of services that have no equivalent. A key is refused if the app would not work without it, or be less protected
// than requested.
import { commandName } from '#model/core/advice.ts';
import type { Effect } from './file/findings.ts';

const engine = 'the engine of the machine decides';

export const unsupported: ReadonlyMap<string, readonly [effect: Effect, why: string]> = new Map(
  Object.entries({
    annotations: ['ignored', 'only labels reach the container'],
    blkio_config: ['ignored', 'there are no limits for disks'],
    cgroup: ['ignored', engine],
    cgroup_parent: ['ignored', engine],
    cpu_rt_period: ['ignored', 'set cpus'],
    cpu_rt_runtime: ['ignored', 'set cpus'],
    credential_spec: ['ignored', 'it is for Windows'],
    external_links: ['ignored', 'services call each other by name'],
    isolation: ['ignored', 'it is for Windows'],
    mac_address: ['ignored', engine],
    mem_swappiness: ['ignored', 'containers with a memory limit do not swap'],
    models: ['refused', 'there is no model runner'],
    oom_kill_disable: ['ignored', engine],
    oom_score_adj: ['ignored', engine],
    pre_stop: ['ignored', 'the app gets its stop signal at once'],
    provider: ['refused', 'there are no providers'],
    pull_refresh_after: ['ignored', `${commandName('restartService').text} resolves a tag again`],
    storage_opt: ['ignored', engine],
    use_api_socket: ['refused', 'mount the socket of the engine as a volume'],
    userns_mode: ['ignored', engine],
    uts: ['ignored', 'each container has its own host name; set hostname'],
  } satisfies Record<string, [Effect, string]>),
);
