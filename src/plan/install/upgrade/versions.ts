// Finds which versions the programs of a cluster report.
import type { ParsedEntry } from '#model/store/entry.ts';
import { compareVersions } from './upgrade.ts';

/** The programs with one version, such as `node/one` and `controller/c-4b1e90aa`. */
export interface VersionInUse {
  version: string;
  programs: string[];
}

/** Returns the versions of live agents and controllers, newest first. */
export function versionsIn(all: readonly ParsedEntry[]): VersionInUse[] {
  const reports = all.flatMap((entry) => {
    if (!entry.ok || (entry.kind !== 'liveness' && entry.kind !== 'controller')) return [];
    const program = `${entry.kind === 'liveness' ? 'node' : 'controller'}/${Object.values(entry.ids).join('/')}`;
    return [{ program, version: entry.entry.record.version }];
  });
  return [...Map.groupBy(reports, ({ version }) => version)]
    .map(([version, group]) => ({ version, programs: group.map(({ program }) => program) }))
    .sort((a, b) => compareVersions(b.version, a.version));
}
