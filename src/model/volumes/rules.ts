// Rules for each entry of `run.volumes`.
import { dataVolumes, replicatedVolumeOf, slotSuffix } from './mounts.ts';
import { whyUnsafeOptions } from './network-volumes.ts';
import { abilitiesOf } from '#model/core/drivers.ts';
import type { Run, Service } from '#model/core/generated.ts';
import { isRuntimePath } from '#model/core/path.ts';
import { type Refuse, show } from '#model/core/problem.ts';

/** Refuses volumes whose source, target or options are invalid, or do not fit the driver. */
export function checkVolumes(run: Run, refuse: Refuse): void {
  for (const [at, volume] of (run.volumes ?? []).entries()) {
    if (!abilitiesOf(run).isContainer && !abilitiesOf(run).isModule && volume.source !== volume.target)
      refuse(
        `$.run.volumes[${at}].source`,
        volume.source,
        'same_path',
        'must be the same as target: a process sees a path of its node at the same place',
      );
    if (!volume.source.startsWith('/') && isRuntimePath(volume.target))
      refuse(
        `$.run.volumes[${at}].target`,
        volume.target,
        'runtime',
        'must not put a named volume at /dev, /proc or /sys; choose another path',
      );
    if (volume.external && volume.source.startsWith('/'))
      refuse(`$.run.volumes[${at}].external`, true, 'external', 'is for named volumes; leave it out for a path');
    checkNetworkVolume(run, volume, `$.run.volumes[${at}].driver_opts`, refuse);
    if (volume.relabel && !(volume.source.startsWith('/') && abilitiesOf(run).isContainer))
      refuse(`$.run.volumes[${at}].relabel`, volume.relabel, 'relabel', 'is for a path in a container; leave it out');
    for (const field of ['content', 'file', 'per_slot', 'pool', 'size_bytes'] as const)
      if (
        volume[field] &&
        (volume.external || volume.driver_opts || (volume.source.startsWith('/') && field !== 'file'))
      )
        refuse(`$.run.volumes[${at}].${field}`, volume[field], field, "is for the cluster's own volumes; leave it out");
    // Otherwise a deployer could prepare the volume that a later deployment of an operator will use.
    const [, hash] = /^[^/]*\.sha-([0-9a-f]{32})$/.exec(volume.source) ?? [];
    if (hash !== undefined && !(volume.read_only && volume.content?.startsWith(hash)))
      refuse(
        `$.run.volumes[${at}].source`,
        volume.source,
        'content',
        'is named after its content, so it needs that content and read_only',
      );
    // A grant reserves the volumes of all slots by one name.
    if (!volume.source.startsWith('/') && slotSuffix.test(volume.source))
      refuse(
        `$.run.volumes[${at}].source`,
        volume.source,
        'slot',
        'must not end in .slot-N: such volumes belong to one slot',
      );
    if (/^(\/.*|[a-zA-Z0-9][a-zA-Z0-9_.-]*)$/s.test(volume.source)) continue;
    refuse(
      `$.run.volumes[${at}].source`,
      volume.source,
      'pattern',
      `must be an absolute path or the name of a volume; found ${show(volume.source)}`,
    );
  }
}

/** Refuses the `driver_opts` of a volume if they are unsafe, or contradict its other fields. No message has a value. */
function checkNetworkVolume(run: Run, volume: NonNullable<Run['volumes']>[number], path: string, refuse: Refuse): void {
  if (!volume.driver_opts) return;
  const { o: options, password_env: passwordEnv } = volume.driver_opts;
  if (volume.local !== false || volume.external || volume.source.startsWith('/') || !abilitiesOf(run).isContainer)
    refuse(
      path,
      undefined,
      'driver_opts',
      'is for a named volume of a container, with local: false and without external',
    );

  const problem = whyUnsafeOptions(options);
  if (problem !== undefined) refuse(`${path}.o`, undefined, 'driver_opts', problem);
  if (passwordEnv !== undefined && !run.secrets?.some(({ env }) => env === passwordEnv))
    refuse(`${path}.password_env`, undefined, 'driver_opts', 'must be the env of an entry of run.secrets');
}

/**
 * Refuses a service with a replicated volume that lacks what replication needs. A job may mount the volume as its
 * service does.
 */
export function checkReplicated({ kind, recover, run, subsets }: Service, refuse: Refuse): void {
  const volume = replicatedVolumeOf(run);
  if (!volume || kind === 'job') return;
  // Each key words a requirement, and its value is truthy if that is met.
  const requirements = {
    'per_slot, and a volume that is local and writable': volume.per_slot && dataVolumes(run).includes(volume),
    'subsets, of which the first has the primary': subsets,
    'a service without other data, as a slot may start empty':
      dataVolumes(run).length === 1 && run?.image_volumes === undefined,
    'a service without recover, which would replace newer data by a backup': !recover,
  };
  const [firstUnmet] = Object.entries(requirements).find(([, holds]) => !holds) ?? [];
  if (firstUnmet)
    refuse(`$.run.volumes[${run?.volumes?.indexOf(volume)}].replicated`, true, 'replicated', `needs ${firstUnmet}`);
}
