// What all parts of the help share: the program's name, and the place of the documentation.
import { programName } from '#model/core/command-table.ts';
import { docsDirectory } from '#model/install/installation.ts';

/** Returns the line of an example with the program's name. */
export const exampleLine = (line: string): string => line.replace(/^(.* \| )?/, `$1${programName} `);

export const guidePath = (guide: string): string => `${docsDirectory}/guides/${guide}.md`;
