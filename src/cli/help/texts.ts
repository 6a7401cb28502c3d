// What all parts of the help share: the program's name, and the place of the documentation.
import { installPaths } from '#model/install/installation.ts';

export const programName = 'photoncloud-ctl';

/** Returns the line of an example with the program's name. */
export const exampleLine = (line: string): string => line.replace(/^(.* \| )?/, `$1${programName} `);

/** Where the documentation is after an installation from a package or a tarball. */
export const docsDirectory = `${installPaths.current}/share/doc/photoncloud/docs`;

export const guidePath = (guide: string): string => `${docsDirectory}/guides/${guide}.md`;
