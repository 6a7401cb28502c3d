// Decides what a directory without a compose file is. Pure: it reads a few texts, and executes nothing.
import { contentOf } from '#compose/bundle.ts';
import { PhotonError } from '#model/core/errors.ts';
import { isBuildVariable, nodeEntries, otherLanguages, pythonEntries } from '#model/stacks/app-files.ts';
import { type GeneratedApp, processesOf, type Texts } from './app.ts';
import { nodeAppOf } from './node.ts';
import { pythonAppOf } from './python.ts';
import { staticSiteOf } from './site.ts';

/** The `decidingFiles` that exist. A large one has no content. */
export type AppFiles = Readonly<Record<string, { base64?: string }>>;

export function textsOf(files: AppFiles): Texts {
  return Object.fromEntries(
    Object.entries(files).map(([name, { base64 = '' }]) => [name, contentOf(Buffer.from(base64, 'base64')).text ?? '']),
  );
}

const maxProcesses = 10;
const pythonProjectFiles = ['requirements.txt', 'pyproject.toml', 'Pipfile', 'manage.py'];
/** Beside a Dockerfile, each shows that it builds a program. */
const sourceFiles = [
  'index.html',
  'package.json',
  ...pythonProjectFiles,
  ...nodeEntries,
  ...pythonEntries,
  ...Object.keys(otherLanguages),
];

/**
 * Returns the app that these files are. `variables`: the names of the stack's variables. Throws `invalid_argument` if
 * it needs a Dockerfile.
 */
export function detectApp(texts: Texts, variables: readonly string[]): GeneratedApp {
  const app = appOf(texts, variables);
  return { ...app, warnings: [...(app.warnings ?? []), ...warnOfProcesses(texts, app)] };
}

/** Returns a warning for each process of a Procfile that the app does not run. */
function warnOfProcesses(texts: Texts, { dockerfile, isStatic }: GeneratedApp): string[] {
  const running = dockerfile === undefined || isStatic ? ['web'] : ['web', 'release'];
  const omitted = [...processesOf(texts).keys()].filter((name) => !running.includes(name)).slice(0, maxProcesses);
  return omitted.map(
    (name) => `The process ${name} of the Procfile does not run: it needs a service in a compose file`,
  );
}

function appOf(texts: Texts, variables: readonly string[]): GeneratedApp {
  const dockerfile = texts['Dockerfile'] ?? texts['dockerfile'];
  if (dockerfile !== undefined) return appWithDockerfile(dockerfile, texts);

  // First, because such a project may have a package.json for its styles, and its source must not be served as a site.
  const [file, language] = Object.entries(otherLanguages).find(([name]) => name in texts) ?? [];
  if (language !== undefined)
    throw new PhotonError(
      'invalid_argument',
      `this is a ${language} project (it has ${file}), which needs a Dockerfile`,
      {
        next: 'Add one, with EXPOSE for its port. Only Node.js, Python and static sites need none',
      },
    );

  const inEnvFile = [...(texts['.env'] ?? '').matchAll(/^(?:export )?(\w+)=/gm)].map(([, name = '']) => name);
  const buildVariables = [...new Set([...variables, ...inEnvFile])].filter(isBuildVariable).sort();
  // Beside an index.html, the sources of a Python project would be served.
  const site = 'index.html' in texts && isPythonProject(texts) ? undefined : staticSiteOf(texts);
  const app = pythonAppOf(texts) ?? nodeAppOf(texts, buildVariables) ?? site;
  if (app) return app;
  throw nothingToStart(texts);
}

function appWithDockerfile(text: string, texts: Texts): GeneratedApp {
  const lastStage = text.split(/^FROM /im).at(-1) ?? '';
  const exposed = [...lastStage.matchAll(/^EXPOSE (.*)/gim)].flatMap(([, ports = '']) => ports.split(/\s/));
  const declared = [...text.matchAll(/^ARG ([A-Za-z_]\w*)/gim)].map(([, name = '']) => name);
  return {
    description: 'an app with a Dockerfile',
    buildArguments: [...new Set(declared)],
    ports: exposed.filter((port) => /^\d{1,5}(\/tcp)?$/.test(port)).map((port) => Number.parseInt(port)),
    isOwnProgram: sourceFiles.some((name) => name in texts),
  };
}

function isPythonProject(texts: Texts): boolean {
  return pythonProjectFiles.some((name) => name in texts);
}

function nothingToStart(texts: Texts): PhotonError {
  if ('package.json' in texts)
    return new PhotonError('invalid_argument', 'package.json has neither the script "start" nor "build"', {
      next: 'Add "start" for a server, or "build" for a site. Or add a Dockerfile',
    });
  if (isPythonProject(texts))
    return new PhotonError('invalid_argument', 'could not find out how this Python project starts', {
      next: 'Add a file named Procfile with the line "web: COMMAND", where the command listens at $PORT. Or add a Dockerfile',
    });
  return new PhotonError(
    'invalid_argument',
    'there is no compose file, Dockerfile, package.json, Python project or index.html',
    {
      next: 'Choose the directory that has the app, or name its compose file with -f. An app in another language needs a Dockerfile',
    },
  );
}
