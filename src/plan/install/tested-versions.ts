// The versions of other programs with which PhotonCloud was tested. Pure.
import { isAtLeast } from '#plan/apps/instances/engine-api.ts';

/** The oldest and the newest series, with all their patch releases: those of Debian 12 and of Debian testing. */
export const testedVersions = {
  Docker: { oldest: '20.10', newest: '28.5' },
  Podman: { oldest: '4.3', newest: '5.8' },
  Caddy: { oldest: '2.6', newest: '2.11' },
} as const;

export type TestedProgram = keyof typeof testedVersions;

/** Checks whether a version, such as `26.1.5+dfsg1`, is in the tested range. False for a text that is no version. */
export function isTested(program: TestedProgram, version: string): boolean {
  const { oldest, newest } = testedVersions[program];
  const [series] = /^\d+\.\d+/.exec(version) ?? [];
  return series !== undefined && isAtLeast(series, oldest) && isAtLeast(newest, series);
}
