// Decides which test files share a process, and in which order the processes start.
// Guarantees: each file is in exactly one group.
import { needsRealParts } from '#testing/real-parts.ts';
import { hasOwnMachines, hasTag, needsVm } from './tiers.ts';

/** Test files that run in one process. */
export interface Group {
  /** The file, or the folder of the files. */
  name: string;
  files: string[];
  /** The tests never wait for real time, so they can use the processor time that others leave. */
  isBackground: boolean;
  /** The tests run a cluster, which needs processor time even while it waits. */
  hasCluster: boolean;
  /** The tests keep all processors busy, so no other group runs beside them. */
  isHeavy: boolean;
  /** The tests run a database with failover, whose timeouts two such groups would exceed on few processors. */
  hasFailover: boolean;
  /** The runner kills the process after this time. The slowest file needs less than a third of it. */
  limitMs: number;
}

const background = ['src/plan/', 'src/compose/', 'src/model/', 'e2e/sim/'];

/** The files below each of these folders share a process. The first match counts. */
export const shared = [
  ...background,
  ...['api', 'drivers/process', 'processes'].map((name) => `agent/${name}/`),
  ...['http2', 'inbound', 'names', 'processes'].map((name) => `mesh-agent/${name}/`),
  ...['chainfire', 'cli', 'ops', 'platform', 'testing'].map((name) => `src/${name}/`),
  'agent/',
  'controller/',
  'mesh-agent/',
  'schemas/generators/',
  'src/',
];

/** After this call, the process hides exceptions in callbacks, also those of other files. */
const hidesExceptions = 'continueAfterExceptions(';

/** Returns the name of the group of a file: its own path, or the folder whose process it shares. */
function groupNameOf(file: string, source: string): string {
  if (needsRealParts(file) || source.includes(hidesExceptions)) return file;

  // Other integration tests mostly wait for programs and timers, which they can do at the same time.
  const folders = hasTag(file, 'integration') ? background : shared;
  return folders.find((folder) => file.startsWith(folder)) ?? file;
}

/** The kinds of groups that take longest start first, so that the run does not wait for one of them at its end. */
const startOrder: ((group: Group) => boolean)[] = [
  ({ isHeavy }) => isHeavy,
  ({ hasFailover }) => hasFailover,
  ({ name }) => hasOwnMachines(name),
  ({ hasCluster }) => hasCluster,
  () => true,
];

/** Returns the groups in the order of their start. `files`: paths from the root of the repository. */
export function groupsOf(files: readonly string[], readSource: (file: string) => string): Group[] {
  const byName = Map.groupBy(files.toSorted(), (file) => groupNameOf(file, readSource(file)));
  const groups = [...byName].map(([name, members]) => ({
    name,
    files: members,
    isBackground: background.includes(name),
    hasCluster: /^e2e\/(apps|scenarios|machines|load)\//.test(name),
    isHeavy: hasTag(name, 'heavy') || needsVm(name),
    hasFailover: hasTag(name, 'failover'),
    limitMs: (needsVm(name) || hasTag(name, 'failover') ? 90 : 30) * 60_000,
  }));

  const rank = (group: Group): number => startOrder.findIndex((isOfKind) => isOfKind(group));
  // Within a kind, the length of the source is the best guess at the duration.
  const lengths = new Map(groups.map((group) => [group, group.files.map(readSource).join('').length]));
  return groups.sort(
    (group, other) => rank(group) - rank(other) || (lengths.get(other) ?? 0) - (lengths.get(group) ?? 0),
  );
}

/** Groups at the same time, for each processor: `least` even on a busy machine, `most` on an idle one. */
const atOnce = { least: 1.5, clusters: 1, most: 4 };

/** The group that may start now, if any. `isIdle`: whether processor time is left. */
export function nextGroup(
  waiting: readonly Group[],
  running: readonly Group[],
  { processors, isIdle }: { processors: number; isIdle: boolean },
): Group | undefined {
  // Heavy groups are the first in the list.
  if ([...running, ...waiting].some(({ isHeavy }) => isHeavy)) return running.length === 0 ? waiting[0] : undefined;
  if (running.length >= processors * (isIdle ? atOnce.most : atOnce.least)) return undefined;
  // Clusters that slow each other down run longer, and so need even more processor time.
  const mayStartCluster = running.filter(({ hasCluster }) => hasCluster).length < processors * atOnce.clusters;
  const mayStartFailover = !running.some(({ hasFailover }) => hasFailover);
  return waiting.find(
    ({ hasCluster, hasFailover }) => (mayStartCluster || !hasCluster) && (mayStartFailover || !hasFailover),
  );
}
