// Saves the current deployment of a stack as a project of Docker Compose, in a zip file.
import { type ZipOptions, zipSync } from 'fflate';
import { commandLine } from '#model/core/advice.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { Notice } from '#dashboard/ui/layout.tsx';
import { Paragraph } from '#dashboard/ui/text.tsx';
import { saveFile } from '#dashboard/ui/values.ts';

type Project = ResultOf<'exportStack'>;

/**
 * Checks whether a path is unsafe in an archive: git executes the settings of a repository, and on Windows a backslash
 * can lead out of the directory.
 */
const isUnsafe = ({ path }: { path: string }): boolean => /(^|\/)(\.git|HEAD)(\/|$)|\\/i.test(path);

const entriesOf = ({ archives, files }: Project) => [
  ...archives.map((archive) => ({ ...archive, path: `${archive.path}.tar`, mode: '0600' })),
  ...files,
];

/** Downloads an exported project as a zip file, with the modes of its files and without unsafe paths. */
function save(stack: string, project: Project): void {
  const entries = entriesOf(project)
    .filter((entry) => !isUnsafe(entry))
    .map(({ base64, mode, path }): [string, [Uint8Array, ZipOptions]] => [
      `${stack}/${path}`,
      // The system 3 is Unix, whose mode of a file is in the upper half.
      [
        Uint8Array.from(atob(base64), (character) => character.charCodeAt(0)),
        { os: 3, attrs: (0o100000 | (parseInt(mode, 8) & 0o777)) * 2 ** 16 },
      ],
    ]);
  saveFile(`${stack}.zip`, new Blob([zipSync(Object.fromEntries(entries))]));
}

function warningsOf(project: Project): string[] {
  return [
    ...project.warnings,
    ...project.archives.map(({ path }) => `${path} is in the archive ${path}.tar: unpack it there`),
    ...entriesOf(project)
      .filter(isUnsafe)
      .map(({ path }) => `The export lacks ${path}, which is not safe to unpack`),
  ];
}

/** Shows the button that downloads a stack's files as a zip file for Docker Compose. */
export function Export({ stack }: { stack: string }) {
  return (
    <Action
      label="Export"
      look="quiet"
      title={`Export the files of ${stack}`}
      operation="exportStack"
      input={{ stack }}
      stack={stack}
      command={commandLine('exportStack', { stack })}
      onDone={(project) => save(stack, project)}
      showResult={(project) => (
        <Notice
          tone={warningsOf(project).length > 0 ? 'warn' : 'good'}
          title={`${stack}.zip has deployment ${project.number}`}
        >
          <p>Any deployer of the stack may have written these files: read them before you run or deploy them.</p>
          {warningsOf(project).map((text) => (
            <Paragraph key={text} text={text} />
          ))}
        </Notice>
      )}
    >
      <p>
        You get a zip file for Docker Compose, with the passwords and without the data of volumes. The audit log records
        it.
      </p>
    </Action>
  );
}
