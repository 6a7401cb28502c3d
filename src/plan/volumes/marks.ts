// Decides which apps a mark on a copy of a volume stops from starting. Pure.
// Guarantees: a mark on a directory of the machine holds for the paths below it.
import { sha256Hex } from '#model/core/digest.ts';
import type { Assignment, NodeReport } from '#model/core/generated.ts';
import { normalizePath } from '#model/core/path.ts';
import { type Reason, reasonOf } from '#model/explain/reasons.ts';
import type { MarkViews } from '#plan/core/node/snapshot.ts';
import { mountsOf, usesCopy } from './mounts.ts';

/**
 * Returns the file name of a volume's mark. It follows from the volume, so that the mark holds even if the file's
 * content is lost.
 */
export function markName(source: string): string {
  return sha256Hex(source.startsWith('/') ? normalizePath(source) : source);
}

/** Returns why an app may not start; undefined if none of its volumes has a mark. */
export function whyMarked({ marks }: { marks?: MarkViews }, assignment: Assignment): Reason | undefined {
  for (const [name, { source, state }] of marks ?? []) {
    const volume = source ?? mountsOf(assignment).find((mount) => markName(mount) === name);
    if (volume !== undefined && usesCopy(assignment, volume)) return reasonOf('copy_marked', { volume, state });
  }
  return undefined;
}

/**
 * Returns the marked volumes for the node's report. Placement only avoids these copies, so a part of them is better
 * than none.
 */
export function reportedMarks({ marks }: { marks?: MarkViews }): Pick<NodeReport, 'marked_volumes'> {
  const sources = [...(marks?.values() ?? [])].flatMap(({ source }) => source ?? []);
  return sources.length > 0 ? { marked_volumes: sources.sort().slice(0, 256) } : {};
}

/** Returns a reason for each of the first diverged copies. The others appear as an operator resolves these. */
export function divergedCopies({ marks, nodeId: node }: { marks?: MarkViews; nodeId: string }): Reason[] {
  const sources = [...(marks?.values() ?? [])].flatMap(
    ({ is_diverged: isDiverged, source }) => (isDiverged && source) || [],
  );
  return sources
    .sort()
    .slice(0, 16)
    .map((volume) => reasonOf('copy_diverged', { volume, node }));
}
