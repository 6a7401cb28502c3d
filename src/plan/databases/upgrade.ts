// The records of an upgrade: one job dumps the stopped server, another loads the dump into a new volume, and the server
// waits for it. Pure.
// Guarantees: no client reaches the server of a job. A job that runs a second time fails before it changes a file.
import type { Run, Service } from '#model/core/generated.ts';
import { initDirectory, type LoadRights, scriptFor } from '#plan/backups/dumps.ts';
import { dataVolumeOf, type Server, volumeNameOf } from './records.ts';
import { marker } from '#model/databases/marker.ts';
import { replicatedVolumeOf, volumeOfSlot } from '#model/volumes/mounts.ts';

/** The longest deadline of a rollout, after which the upgrade would fail. The jobs end before it. */
const rolloutS = 86_400;
const jobS = 40_000;

/** The server during an upgrade, and its jobs. */
export interface Upgrade {
  server: Service;
  dump: Service;
  load: Service;
}

/**
 * Fails unless the last checkpoint of a member is that of a primary's shutdown, which has no WAL between its start and
 * its record.
 */
const hasSeenShutdown = `[ "$(LC_ALL=C pg_controldata | sed -n 's/^Latest checkpoint.* location: *//p' | uniq | wc -l)" = 1 ] ||
  { echo 'slot 0 may lack writes: it has not seen the shutdown of the primary' >&2; exit 1; }
`;

/** Returns a script that starts a temporary server, runs `work`, and stops the server. */
function besideServer({ engine }: Server, work: string): string {
  return `(${engine.start}) &
server=$!
until (${engine.check}) 2>/dev/null; do kill -0 $server 2>/dev/null; sleep 0.2; done
trap 'code=$?; kill $server; wait $server || code=1; exit $code' EXIT
${work}`;
}

export interface UpgradeRequest extends Pick<LoadRights, 'trusted'> {
  /** Makes the names unique. */
  id: string;
}

/**
 * Plans the jobs and the server of an upgrade; undefined if the server has no volume at its data directory. `node` has
 * the data.
 */
export function planDatabaseUpgrade(
  from: Server,
  to: Server,
  { id, node, trusted }: UpgradeRequest & { node: string },
): Upgrade | undefined {
  const { engine, service } = from;
  const previous = dataVolumeOf(from);
  if (!previous) return undefined;
  const target = engine.dataPath(to.version[0] ?? 0);
  const next = { ...previous, source: volumeNameOf(service, `data-${to.version.join('.')}-${id}`), target };
  // No record binds the new volume to its node until the server has started on it.
  const here = `node.id==${node}`;
  const { by_deployer: isByDeployer, env, files, secrets, shm_bytes: shm } = service.run ?? {};
  const jobOf = (step: string, script: string, run: Run): Service => ({
    name: `${service.name}-${step}-${id}`,
    kind: 'job',
    ...(service.stack !== undefined && { stack: service.stack }),
    ...(service.resources && { resources: service.resources }),
    metadata: { [marker]: 'upgrade' },
    ports: {},
    protocol: 'tcp',
    mesh_mode: 'none',
    placement: { constraints: [here] },
    job: { retries: 0, deadline_s: jobS },
    run: {
      ...(isByDeployer && { by_deployer: true }),
      ...(env && { env }),
      ...(files && { files }),
      ...(secrets && { secrets }),
      ...(shm !== undefined && { shm_bytes: shm }),
      ...run,
      network: 'none',
      command: ['sh', '-ec', script],
    },
  });
  const { dumps: kind } = engine;
  const copy = kind ? besideServer(from, scriptFor(kind, 'dump', '/upgrade/dump')) : `cp -a ${previous.target}/. .`;
  const dump = jobOf(
    'dump',
    `${previous.replicated ? hasSeenShutdown : ''}cd /upgrade; [ -z "$(ls -A)" ]; mkdir dump; cd dump\n${copy}`,
    {
      image: from.image,
      volumes: [previous, { ...next, target: '/upgrade' }],
    },
  );
  // A server initializes only an empty directory.
  const fill = kind
    ? besideServer(to, scriptFor(kind, 'load', '/tmp/dump', { trusted }))
    : `cp -a /tmp/dump/. ${target}\n${besideServer(to, '')}`;
  const load = jobOf('load', `mv ${target}/dump /tmp/\n${fill}`, {
    image: to.image,
    volumes: [next],
    tmpfs: [{ path: initDirectory }],
  });
  const { stopped: _stopped, ...running } = service;
  const server: Service = {
    ...running,
    after: [...(service.after ?? []), load.name],
    placement: { ...service.placement, constraints: [...(service.placement?.constraints ?? []), here] },
    update: { ...service.update, deadline_s: rolloutS },
    run: {
      ...service.run,
      image: to.image,
      volumes: (service.run?.volumes ?? []).map((volume) => (volume === previous ? next : volume)),
    },
  };
  return { server, dump, load: { ...load, after: [dump.name] } };
}

/** Returns the upgrade that is in progress for a server, if any. */
export function upgradeOf(server: Service, services: readonly Service[]): Upgrade | undefined {
  const before = ({ after }: Service): Service | undefined =>
    services.find(
      (job) => job.metadata?.[marker] === 'upgrade' && job.stack === server.stack && after?.includes(job.name),
    );
  const load = before(server);
  const dump = load && before(load);
  return dump && { server, dump, load };
}

/** Says which volumes keep the data from before an upgrade: one for each member. */
export function describePreviousData(volume: string, members = 1): string {
  const names = Array.from({ length: members }, (_, slot) => volumeOfSlot(volume, slot));
  return members > 1
    ? `the volumes ${names.join(', ')} keep its previous data`
    : `the volume ${volume} keeps its previous data`;
}

/**
 * Returns the server's record after its upgrade. If the upgrade has failed, it has the image and the volume that were
 * dumped.
 */
export function afterUpgrade({ dump, load, server }: Upgrade, hasFailed: boolean): Service {
  const {
    after = [],
    placement: { constraints = [], ...placed } = {},
    update: { deadline_s: deadline, ...settings } = {},
    ...rest
  } = server;
  // Its standbys still have to clone it.
  const update = { ...settings, ...(replicatedVolumeOf(server.run) && deadline && { deadline_s: deadline }) };
  const others = after.filter((name) => name !== load.name);
  const added = constraints.lastIndexOf(load.placement?.constraints?.[0] ?? '');
  const own = constraints.filter((_one, at) => at !== added);
  const placement = { ...placed, ...(own.length > 0 && { constraints: own }) };
  const [previous, next] = dump.run?.volumes ?? [];
  const volumes = (server.run?.volumes ?? []).map((volume) =>
    previous && volume.source === next?.source ? previous : volume,
  );
  return {
    ...rest,
    ...(others.length > 0 && { after: others }),
    ...(Object.keys(placement).length > 0 && { placement }),
    ...(Object.keys(update).length > 0 && { update }),
    ...(hasFailed && { run: { ...server.run, image: dump.run?.image ?? '', volumes } }),
  };
}
