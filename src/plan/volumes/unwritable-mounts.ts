// Bind mounts to which an app can't write, because Docker has userns-remap and they belong to a user of the machine.
// Guarantees: pure. Suggests no other owner for a path of the system, or above the bind mount of another service.
import { desiredOf } from '#model/apps/defaults.ts';
import { abilitiesOf } from '#model/core/drivers.ts';
import type { Assignment, ServiceInstance, UnwritableMounts } from '#model/core/generated.ts';
import { isWithin, normalizePath } from '#model/core/path.ts';
import { type Explained, explain } from '#model/explain/reasons.ts';
import { isMachineFile, runOfSlot } from '#model/volumes/mounts.ts';
import type { UnwritablePath } from '#plan/core/unit.ts';
import { escapeInvisible, givesFullControl } from '#plan/grants/describe-access.ts';
import { harmlessFiles } from '#plan/grants/host-access.ts';
import { remappedOwner } from './id-remap.ts';

type App = Pick<Assignment, 'run' | 'service' | 'slot'>;

const maxMounts = 16;

/** The parents of all disks and projects, the disks of pools, and the files of the machine's own services. */
const systemPaths = /^\/(media|mnt|srv)$|^\/(mnt\/photoncloud-disks|nix|snap|var(?!\/www(\/|$)))(\/|$)/;

/** Returns the paths of the machine that a container mounts for writing, without sockets, `/proc` and the like. */
export function writableBindMounts({ run, slot }: App): string[] {
  if (!run || !abilitiesOf(run).isContainer) return [];
  const sources = (runOfSlot(run, slot).volumes ?? []).flatMap((volume) => (volume.read_only ? [] : volume.source));
  return sources.filter(
    (source) => source.startsWith('/') && !isMachineFile(source) && !harmlessFiles.includes(source),
  );
}

/** Returns what the agent reports for an instance; undefined while the paths of its node are unknown. */
export function unwritableMountsOf(
  app: App,
  appsOfNode: readonly App[],
  paths: readonly UnwritablePath[] | undefined,
): UnwritableMounts | undefined {
  const own = paths?.filter(({ source }) => writableBindMounts(app).includes(source));
  const appUid = Number.parseInt(app.run?.user ?? '', 10);

  return own?.slice(0, maxMounts).map(({ keepsOwner, owner, path, remap, source }) => {
    const others = appsOfNode.filter(({ service }) => service !== app.service);
    const hasOtherMount = others.some((other) => mountsBelow(other, path) || mountsBelow(other, normalizePath(source)));
    if (keepsOwner || hasOtherMount || isOfSystem(path)) return { path, uid: owner.uid };
    // An app that starts as root can write whatever the owner is, or becomes that owner.
    const { gid, uid } = remappedOwner(remap, { uid: appUid || owner.uid, gid: owner.gid });
    return { path, uid: owner.uid, new_owner: `${uid}:${gid}` };
  });
}

/** Checks whether an app has a bind mount below a directory. Apps that share the directory itself need the same fix. */
function mountsBelow({ run, slot }: App, directory: string): boolean {
  const sources = (runOfSlot(run, slot)?.volumes ?? []).map(({ source }) => source);
  const paths = sources.filter((source) => source.startsWith('/')).map(normalizePath);
  return paths.some((path) => path !== directory && isWithin(path, directory));
}

function isOfSystem(path: string): boolean {
  return givesFullControl(path) || systemPaths.test(path);
}

/** Explains the mounts to which an instance can't write, once it has started and until it ends. */
export function explainUnwritableMounts(instance: ServiceInstance): Explained[] {
  const { node_id: node, started, state, unwritable_mounts: mounts = [] } = instance;
  const hasEnded = desiredOf(instance) !== 'running' || state === 'completed' || state === 'gone';
  if (!started || hasEnded) return [];
  return mounts.map((mount) => explain('mount_unwritable', { ...mount, path: escapeInvisible(mount.path), node }));
}
