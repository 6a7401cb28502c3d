// Rules for a service's health check and rollouts, and for fields that need `run`.
import { abilitiesOf } from '#model/core/drivers.ts';
import type { Service } from '#model/core/generated.ts';
import { type Refuse, show } from '#model/core/problem.ts';
import { healthOf, updateSettingsOf } from './defaults.ts';
import { calledProtocolOf, claimedPortsOf } from '#model/network/ports.ts';
import { dataVolumes } from '#model/volumes/mounts.ts';
import { hasExternalAddress } from './run.ts';

/** Returns why two revisions of a service can't run side by side and share its calls; undefined if they can. */
function canaryObstacle(service: Service): string | undefined {
  const { mode, run, update } = service;
  const [volume] = dataVolumes(run);
  const [port] = claimedPortsOf(service);
  if (mode === 'global') return 'a global service has one instance on each node';
  if (volume) return `only one can write to the volume ${volume.source}`;
  if (port !== undefined) return `only one can have port ${port} of a machine (a route has no such limit)`;
  if (hasExternalAddress(run)) return 'only one can have its address on an external network';
  if (run?.unit !== undefined) return `a machine has only one unit ${run.unit}`;
  if (run?.join) return `each shares the namespaces of an instance of ${run.join.service}`;
  if (service.subsets) return 'with subsets, the name of a slot leads to one instance';
  if (update?.max_surge === 0) return 'max_surge is 0';
  return update?.order === 'stop-first' ? 'the order is stop-first' : undefined;
}

/** Refuses update settings that contradict each other or the service. */
export function checkUpdate(service: Service, refuse: Refuse): void {
  const { update } = service;
  if (!update) return;
  if (update.follow && !/^(?!sha256:)[^@]+$/.test(service.run?.image ?? ''))
    refuse('$.update.follow', update.follow, 'follow', 'needs a tag in run.image, without a digest; leave it out');
  if (update.follow && service.run?.build)
    refuse('$.update.follow', update.follow, 'follow', 'does not work with run.build; leave it out');
  const obstacle = update.canary ? canaryObstacle(service) : undefined;
  if (obstacle)
    refuse(
      '$.update.canary',
      update.canary,
      'rollout',
      `needs instances beside the old ones, but ${obstacle}; leave it out`,
    );
  const { order, max_surge, max_unavailable, min_ready_s, deadline_s } = updateSettingsOf(service);
  if (update.max_surge === 0 && update.max_unavailable === 0) {
    refuse(
      '$.update',
      update,
      'rollout',
      'max_surge and max_unavailable must not both be 0, because no instance could be replaced; raise one of them',
    );
  } else if (order === 'start-first' && max_surge === 0) {
    refuse(
      '$.update.max_surge',
      max_surge,
      'rollout',
      'must be at least 1 with order start-first: the new instance starts while the old one still runs',
    );
  } else if (order === 'stop-first' && max_unavailable === 0) {
    const why = update.order
      ? 'with order stop-first'
      : 'because a fixed host port, a writable volume or subsets need stop-first';
    refuse(
      '$.update.max_unavailable',
      max_unavailable,
      'rollout',
      `must be at least 1 ${why}: the old instance stops before the new one is ready`,
    );
  }
  if (min_ready_s >= deadline_s) {
    refuse(
      '$.update.min_ready_s',
      min_ready_s,
      'rollout',
      `must be less than deadline_s (${deadline_s}), or every rollout exceeds its deadline; found ${min_ready_s}`,
    );
  }
}

/**
 * Refuses fields that have no effect if the service has no `run`, as the agent then does not start its app. Also
 * refuses `recover`, `pre_stop` and `health.restart_after_s` without the settings that they need.
 */
export function checkManagedOnly(service: Service, refuse: Refuse): void {
  const { after, after_started, disconnect, health, pre_stop, run } = service;
  const protocol = calledProtocolOf(service);
  const fieldsThatNeedRun = {
    $after: after,
    $after_started: after_started,
    $disconnect: disconnect,
    $pre_stop: pre_stop,
    $backup: service.backup,
    $databases: service.databases,
    '$health.restart_after_s': health?.restart_after_s,
  };
  for (const [path, value] of Object.entries(fieldsThatNeedRun)) {
    if (value === undefined || run) continue;
    refuse(
      path.replace('$', '$.'),
      value,
      'run',
      'has no effect without run, because the agent does not start this app; leave it out',
    );
  }
  if (service.recover && disconnect?.stop_after_s === undefined)
    refuse(
      '$.recover',
      service.recover,
      'disconnect',
      'needs disconnect.stop_after_s, so that the instance on a lost node stops first',
    );
  if (pre_stop && service.protocol !== 'http')
    refuse(
      '$.pre_stop',
      pre_stop,
      'protocol',
      `is called over HTTP and needs protocol http; found ${protocol ?? 'no ports'}`,
    );
  if (health?.restart_after_s !== undefined && healthOf({ health, protocol }).type === 'none')
    refuse('$.health.restart_after_s', health.restart_after_s, 'probe', 'needs a probe; found type none');
}

/** Refuses a health check whose fields do not fit its type, or whose type does not fit the app. */
export function checkHealth(service: Service, refuse: Refuse): void {
  const { health, run } = service;
  if (!health) return;
  const { type, healthy_after } = healthOf({ health, protocol: calledProtocolOf(service) });
  const runsInsideApp = type === 'command' || type === 'image';
  const { hasImage, schedulesChecks } = abilitiesOf(run ?? {});
  if (runsInsideApp && !run)
    refuse('$.health.type', type, 'run', 'needs an app that the agent starts; use http, tcp or grpc');
  if (type === 'image' && !hasImage)
    refuse('$.health.type', type, 'docker_only', 'needs an image; use command, http, tcp or grpc');
  if (type === 'command' && !health.command)
    refuse('$.health.command', undefined, 'required', 'is missing: type command needs a program');
  if (type !== 'command' && health.command)
    refuse('$.health.command', health.command, 'health_type', `is for type command; found type ${type}`);
  if (runsInsideApp && schedulesChecks && healthy_after > 1)
    refuse(
      '$.health.healthy_after',
      healthy_after,
      'health_type',
      `must be 1 with type ${type}: Docker needs only one pass`,
    );
  if (health.path !== undefined && type === 'http' && !health.path.startsWith('/')) {
    refuse(
      '$.health.path',
      health.path,
      'pattern',
      `of an http probe must start with a slash; found ${show(health.path)}`,
    );
  }
}
