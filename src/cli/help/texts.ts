// What all parts of the help share: the program's name, and the place of the documentation.
import { docsDirectory } from '#model/install/installation.ts';

export const programName = 'photoncloud-ctl';

/** Returns the line of an example with the program's name. */
export const exampleLine = (line: string): string => line.replace(/^(.* \| )?/, `$1${programName} `);

export const guidePath = (guide: string): string => `${docsDirectory}/guides/${guide}.md`;
