// Writes the Dockerfile of a Python project. Pure.
import { PhotonError } from '#model/core/errors.ts';
import { djangoSettingsPathOf, pythonEntries } from '#model/stacks/app-files.ts';
import {
  afterRelease,
  defaultPort,
  dockerfileOf,
  type GeneratedApp,
  lostDataWarning,
  processesOf,
  startInstruction,
  type Texts,
  writeInstruction,
} from './app.ts';

interface Server {
  description: string;
  command: string;
  /** The instructions that add what the command needs, and the project may lack. */
  setup?: string[];
}

/** The newest one for which common packages have wheels. */
const defaultMinor = 14;
const gunicorn = 'exec gunicorn --bind 0.0.0.0:$PORT --threads 4';
/** Their packages need a library that the small image lacks. */
const databaseClient = /psycopg(?!2?[-[]binary)|mysqlclient/i;

/** Django's default database is a file beside its code, so that name leads into a volume. A committed file fills it. */
const keepSqliteFile = [
  'RUN mkdir /data && { [ ! -f db.sqlite3 ] || cp db.sqlite3 /data; } && chown -R 1000:1000 /data && ln -sf /data/db.sqlite3 .',
  'VOLUME /data',
];

/** Returns the version of Python that the project pins, or else the newest one that it allows. */
function versionOf(texts: Texts): string {
  const pinned = /^3\.\d{1,2}/.exec(texts['.python-version'] ?? '')?.[0];
  if (pinned !== undefined) return pinned;

  const settings = texts['pyproject.toml'] ?? texts['Pipfile'] ?? '';
  const range = /^(?:requires-python|python|python_version) ?= ?["']([^"'\n]*)/m.exec(settings)?.[1] ?? '';
  const below = /< ?3\.(\d{1,2})/.exec(range)?.[1];
  const exact = /^(?:== ?|~)?3\.(\d{1,2})/.exec(range)?.[1];
  const atLeast = /3\.(\d{1,2})/.exec(range)?.[1] ?? 0;
  if (exact !== undefined) return `3.${exact}`;
  return `3.${Math.max(Number(atLeast), Math.min(defaultMinor, Number(below ?? Infinity) - 1))}`;
}

/** Returns the instructions that install the packages and copy the files; undefined if no file lists packages. */
function installationOf(texts: Texts): string[] | undefined {
  const requirements = texts['requirements.txt'];
  if (requirements !== undefined) {
    const install = 'RUN pip install -r requirements.txt';
    // The cache keeps the packages between commits, unless the list may name further files.
    return /^[-.]/m.test(requirements) ? ['COPY . .', install] : ['COPY requirements.txt .', install, 'COPY . .'];
  }

  // Each tool is installed outside of the app's environment.
  const withTool = (tool: string, args: string): string[] => [
    `RUN /usr/local/bin/pip install ${tool}`,
    'COPY . .',
    `RUN ${tool} ${args}`,
  ];
  const usesPoetry = 'poetry.lock' in texts || /^\[tool\.poetry[.\]]/m.test(texts['pyproject.toml'] ?? '');
  if (usesPoetry) return withTool('poetry', 'install --only main --no-root');
  if ('Pipfile' in texts) return withTool('pipenv', 'install');
  // For another patch version in .python-version, uv would download a Python that the app's image lacks.
  const sync = 'sync --active --inexact --no-dev --python /opt/venv/bin/python';
  return 'pyproject.toml' in texts ? withTool('uv', sync) : undefined;
}

/** Returns a module that serves a Django project with its static files, which Django leaves to another server. */
function moduleWithStaticFiles(project: string): string[] {
  return [
    `from ${project}.wsgi import application`,
    'from django.apps import apps',
    'from django.conf import settings',
    'from django.core.management import call_command',
    'from whitenoise import WhiteNoise',
    'if apps.is_installed("django.contrib.staticfiles") and str(settings.STATIC_URL).startswith("/"):',
    '    settings.STATIC_ROOT = "/tmp/static"',
    '    call_command("collectstatic", interactive=False)',
    '    application = WhiteNoise(application, root=settings.STATIC_ROOT, prefix=settings.STATIC_URL)',
  ];
}

/** Its tasks run at each start, because the settings may need variables. */
function djangoServerOf(texts: Texts, packages: string): Server | undefined {
  const project = /DJANGO_SETTINGS_MODULE["'],\s*["'](\w+)\./.exec(texts['manage.py'] ?? '')?.[1];
  if (project === undefined) return undefined;

  const description = 'a Django project';
  const hasWhiteNoise = /whitenoise/i.test(packages);
  const collect = hasWhiteNoise ? 'python manage.py collectstatic --noinput && ' : '';
  const procfile = processesOf(texts).get('web');
  if (procfile !== undefined) return { description, command: collect + procfile };

  const start = `python manage.py migrate --noinput && ${collect}${gunicorn}`;
  if (hasWhiteNoise) return { description, command: `${start} ${project}.wsgi`, setup: ['RUN pip install gunicorn'] };
  const module = writeInstruction('wsgi_with_static.py', moduleWithStaticFiles(project));
  return {
    description,
    command: `${start} wsgi_with_static`,
    setup: ['RUN pip install gunicorn whitenoise', ...module],
  };
}

/** Finds the file that creates the object of a known framework. */
function frameworkServerOf(texts: Texts, packages: string): Server | undefined {
  const listed = ['FastAPI', 'Flask'].find((name) => packages.toLowerCase().includes(name.toLowerCase()));
  for (const entry of pythonEntries) {
    const [, name, creator] =
      /^(\w+)(?:: ?[\w.]+)? ?= ?(?:\w+\.)?(Flask|FastAPI|Starlette|create_app)\(/m.exec(texts[entry] ?? '') ?? [];
    const framework = creator === 'create_app' ? listed : creator;
    if (framework === undefined) continue;

    const description = `a ${framework} project`;
    const target = `${entry.replace(/\.py$/, '').replaceAll('/', '.')}:${name}`;
    return framework === 'Flask'
      ? { description, command: `${gunicorn} ${target}`, setup: ['RUN pip install gunicorn'] }
      : {
          description,
          command: `exec uvicorn --host 0.0.0.0 --port $PORT ${target}`,
          setup: ['RUN pip install uvicorn'],
        };
  }
  return undefined;
}

function serverOf(texts: Texts, packages: string): Server | undefined {
  const django = djangoServerOf(texts, packages);
  if (django) return django;

  const framework = frameworkServerOf(texts, packages);
  // A project in Node.js may have a tool in Python.
  if (!framework && /"start"\s*:/.test(texts['package.json'] ?? '')) return undefined;

  const description = 'a Python project';
  const procfile = processesOf(texts).get('web');
  if (procfile !== undefined) return { description, command: procfile };

  const entry = pythonEntries.find((name) => name in texts);
  const script = entry === undefined ? undefined : { description, command: `exec python ${entry}` };
  return framework ?? script;
}

/** Returns the text of a Django project's settings; empty if it has none. */
function djangoSettingsOf(texts: Texts): string {
  return texts[djangoSettingsPathOf(texts['manage.py'] ?? '') ?? ''] ?? '';
}

/** Checks whether a project has Django and may use SQLite or `/data`. A listed driver alone does not rule that out. */
function needsVolume(texts: Texts, packages: string): boolean {
  if (!('manage.py' in texts)) return false;

  const settings = djangoSettingsOf(texts);
  const hasOwnDatabases = /^DATABASES\b/m.test(settings) && !settings.includes('import *');
  const namesFiles = /sqlite|\/data\b/i.test(`${settings}\n${texts['.env'] ?? ''}`);
  return namesFiles || !hasOwnDatabases || !/psycopg|mysql/i.test(packages);
}

function warnOfData(texts: Texts, packages: string): string[] {
  if (needsVolume(texts, packages))
    return [
      'Of the files that this Django project writes, only db.sqlite3 beside manage.py and those in /data outlast a deployment',
    ];

  const sources = [packages, ...pythonEntries.map((name) => texts[name] ?? '')].join('\n');
  const hasNoOtherDriver = /sqlalchemy|sqlmodel/i.test(sources) && !/psycopg|asyncpg|mysql/i.test(packages);
  return /sqlite/i.test(sources) || hasNoOtherDriver ? [lostDataWarning('SQLite')] : [];
}

function warnOfDebug(texts: Texts): string[] {
  const lastAssignment =
    djangoSettingsOf(texts)
      .match(/^DEBUG *=.*/gm)
      ?.at(-1) ?? '';
  if (!/^DEBUG *= *True\s*(?:#|$)/.test(lastAssignment)) return [];
  return [
    'This Django project has DEBUG = True, so its error pages show code and settings to every visitor. Set DEBUG = False and ALLOWED_HOSTS in its settings',
  ];
}

/**
 * Returns the app for a Python project; undefined if there is none, or it has nothing to start. Throws
 * `invalid_argument` if it has a server, but no list of packages.
 */
export function pythonAppOf(texts: Texts): GeneratedApp | undefined {
  const installation = installationOf(texts);
  const hasCode = ['manage.py', ...pythonEntries].some((name) => name in texts);
  // A Procfile alone may be that of a project in Node.js.
  if (!hasCode && (!installation || 'package.json' in texts)) return undefined;

  const packages = ['requirements.txt', 'pyproject.toml', 'Pipfile'].map((name) => texts[name] ?? '').join('\n');
  const server = serverOf(texts, packages);
  if (!server) return undefined;
  if (!installation && server.setup)
    throw new PhotonError('invalid_argument', `this is ${server.description}, but no file lists its packages`, {
      next: 'Add them to requirements.txt: pip freeze > requirements.txt',
    });

  const image = `python:${versionOf(texts)}`;
  const environment = 'VIRTUAL_ENV=/opt/venv PATH=/opt/venv/bin:$PATH';
  const dockerfile = dockerfileOf(
    `FROM ${image} AS build`,
    'WORKDIR /app',
    'RUN python -m venv /opt/venv',
    `ENV ${environment}`,
    installation ?? 'COPY . .',
    server.setup ?? [],
    '',
    `FROM ${databaseClient.test(packages) ? image : `${image}-slim`}`,
    'COPY --from=build /opt/venv /opt/venv',
    'COPY --from=build --chown=1000:1000 /app /app',
    'WORKDIR /app',
    needsVolume(texts, packages) ? keepSqliteFile : [],
    'USER 1000:1000',
    // Only the cluster's proxy reaches the app from outside, so its headers say whether a request used HTTPS.
    `ENV ${environment} HOME=/tmp PYTHONUNBUFFERED=1 FORWARDED_ALLOW_IPS=* PORT=${defaultPort}`,
    `EXPOSE ${defaultPort}`,
    startInstruction(afterRelease(texts, server.command)),
  );
  const warnings = [...warnOfData(texts, packages), ...warnOfDebug(texts)];
  return { description: server.description, dockerfile, ports: [defaultPort], warnings };
}
