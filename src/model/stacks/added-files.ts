// The compose files that the cluster adds to those of a stack, and how a finding names its place.
// Guarantees: no place is in a file that the user has not written.

/** Has the routes of `--host`, and those of a template. */
export const routesFile = 'compose.photoncloud-routes.yaml';
/** Keeps the apps of a catalog apart. */
export const isolationFile = 'compose.isolation.yaml';
/** In place of a file's name, for a line that the user has from a template. */
export const templatePlace = 'the template';

/** Returns the place of a finding, such as `compose.yaml:12`; undefined if it is in no file of the user. */
export function placeOf({ file, line }: { file: string; line: number }): string | undefined {
  if (file === '') return undefined;
  return file === templatePlace ? `line ${line} of ${templatePlace}` : `${file}:${line}`;
}
