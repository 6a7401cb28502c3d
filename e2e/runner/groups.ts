// Decides which test files share a process, and in which order the processes start.
// Guarantees: each file is in exactly one group.
import { needsRealParts } from '#e2e/harness/real-parts.ts';
import { needsVm } from './tiers.ts';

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

/** Each of these files has the machine to itself. */
export const heavy = [
  'controller/dashboard/pages.real.test.ts',
  'e2e/load/load.real.test.ts',
  'e2e/machines/cables.real.test.ts',
  'e2e/machines/moves.real.test.ts',
  ...['faults', 'floods', 'grpc', 'large', 'soak'].map((name) => `mesh-agent/${name}.real.test.ts`),
  'src/package/package.real.test.ts',
];

/** Only one of these files runs at a time. */
export const failovers = [
  ...['availability', 'availability-network', 'availability-restores', 'replicas'].map(
    (name) => `e2e/machines/${name}.real.test.ts`,
  ),
  'e2e/scenarios/apps/members.real.test.ts',
];

/**
 * These start first, so that the run does not wait for one of them at its end. A file in this list has its own process.
 */
export const longest = [
  ...heavy,
  ...failovers,
  'e2e/scenarios/faults/kills.real.test.ts',
  'e2e/scenarios/faults/steps.real.test.ts',
  'agent/drivers/docker/mounts.real.test.ts',
  'e2e/scenarios/apps/placing.real.test.ts',
  'e2e/machines/',
  'e2e/scenarios/security/access.test.ts',
  'e2e/scenarios/security/',
  'e2e/scenarios/',
  'mesh-agent/responses.test.ts',
  'controller/api/floods.test.ts',
  'src/chainfire/alone.test.ts',
  'src/store/',
  'src/chainfire/',
  'agent/',
  'mesh-agent/',
  'e2e/build.test.ts',
  'controller/',
  'src/',
];

const background = ['src/plan/', 'src/compose/', 'src/model/', 'e2e/sim/'];

/** The files below each of these folders share a process, unless they need real parts. The first match counts. */
export const shared = [
  ...background,
  ...['api', 'drivers/process', 'processes'].map((name) => `agent/${name}/`),
  ...['http2', 'inbound', 'names', 'processes'].map((name) => `mesh-agent/${name}/`),
  ...['chainfire', 'cli', 'ops', 'platform'].map((name) => `src/${name}/`),
  'agent/',
  'controller/',
  'mesh-agent/',
  'schemas/generators/',
  'src/',
];

/** After this call, the process hides exceptions in callbacks, also those of other files. */
const hidesExceptions = 'continueAfterExceptions(';

/** `files`: paths from the root of the repository. `read` returns the source of one. */
export function groupsOf(files: readonly string[], read: (file: string) => string): Group[] {
  const isAlone = (file: string): boolean =>
    needsRealParts(file) || longest.includes(file) || read(file).includes(hidesExceptions);
  const nameOf = (file: string): string =>
    (isAlone(file) ? undefined : shared.find((folder) => file.startsWith(folder))) ?? file;
  const rank = ({ name }: Group): number => [...longest, ''].findIndex((start) => name.startsWith(start));
  return [...Map.groupBy(files.toSorted(), nameOf)]
    .map(([name, members]) => ({
      name,
      files: members,
      isBackground: background.includes(name),
      hasCluster: /^e2e\/(scenarios|machines|load)\//.test(name),
      isHeavy: heavy.includes(name) || needsVm(name),
      hasFailover: failovers.includes(name),
      limitMs: (needsVm(name) || failovers.includes(name) ? 90 : 30) * 60_000,
    }))
    .sort((one, other) => Number(other.isHeavy) - Number(one.isHeavy) || rank(one) - rank(other));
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
