// Tiny projects for each package manager but npm and pip, with the lock files that these write.
import { execFile } from 'node:child_process';
import { globSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import type { FrameworkStage } from './stage.ts';

/** Texts by relative path. */
type Files = Record<string, string>;
type Packages = Pick<FrameworkStage, 'mirror' | 'prepared' | 'projects'>;

function readDirectory(directory: string): Files {
  const names = globSync('**', { cwd: directory }).filter((name) => statSync(join(directory, name)).isFile());
  return Object.fromEntries(names.map((name) => [name, readFileSync(join(directory, name), 'utf8')]));
}

/**
 * Returns a server whose page is `built in 1m`. Its build and its start need the dependency, and its script `start`
 * needs the package manager. `locks`: a directory of prepare.sh.
 */
export function nodeProject({ prepared }: Packages, locks: string, manager: string): Files {
  const files = readDirectory(join(prepared, 'locks', locks));
  const scripts = { build: 'node build.js', start: `${manager} run serve`, serve: 'node server.js' };
  return {
    ...files,
    'package.json': JSON.stringify({ ...(JSON.parse(files['package.json'] ?? '') as object), scripts }),
    'build.js': `require('fs').writeFileSync('built.json', String(require('ms')('1m')));`,
    'server.js': `const page = 'built in ' + require('ms')(require('./built.json'));
      require('http').createServer((_, response) => response.end(page)).listen(process.env.PORT, process.env.HOST);`,
  };
}

/** Returns the files with the lock file that a tool for Python writes. That has the mirror's address or depends on it. */
async function withLock({ mirror, prepared }: Packages, tool: string, files: Files): Promise<Files> {
  await using home = await mkdtempDisposable(join(tmpdir(), 'project-'));
  const cwd = join(home.path, 'app');
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(cwd, name)), { recursive: true });
    writeFileSync(join(cwd, name), text);
  }

  const bin = join(prepared, 'python/bin');
  // The scripts of that Python name the directory in which it was created.
  const command = tool === 'uv' ? [tool] : ['python', '-m', tool];
  const variables = [`HOME=${home.path}`, `PATH=${bin}:/usr/bin:/bin`, 'LANG=C.UTF-8', ...mirror.env];
  await promisify(execFile)('env', ['-i', ...variables, ...command, 'lock'], { cwd });
  return readDirectory(cwd);
}

const pyproject = (dependency: string): string =>
  `[project]\nname = "app"\nversion = "0.1.0"\nrequires-python = ">=3.14,<4"\ndependencies = ["${dependency}"]\n`;

export function fastApiWithUv(packages: Packages): Promise<Files> {
  return withLock(packages, 'uv', {
    'pyproject.toml': pyproject('fastapi'),
    'main.py': 'from fastapi import FastAPI\napp = FastAPI()\n@app.get("/")\ndef page():\n    return "FastAPI"\n',
  });
}

/** Its page is the file that the process `release` writes. */
export function flaskWithPoetry(packages: Packages): Promise<Files> {
  const source = `[[tool.poetry.source]]\nname = "mirror"\nurl = "${packages.mirror.pythonIndex}"\n`;
  return withLock(packages, 'poetry', {
    'pyproject.toml': pyproject('flask') + source,
    'app.py':
      'from flask import Flask\napp = Flask(__name__)\n@app.get("/")\ndef page():\n    return open("page").read()\n',
    Procfile: 'release: printf released >page\n',
  });
}

/** It has WhiteNoise and a Procfile, as a project for Heroku does. */
export function djangoWithPipenv(packages: Packages): Promise<Files> {
  const files = readDirectory(join(packages.projects, 'django'));
  const { 'requirements.txt': _requirements, 'mysite/settings.py': settings, ...sources } = files;
  const source = `[[source]]\nname = "mirror"\nurl = "${packages.mirror.pythonIndex}"\nverify_ssl = false\n`;
  return withLock(packages, 'pipenv', {
    ...sources,
    'mysite/settings.py': `${settings}STATIC_ROOT = BASE_DIR / "collected"
MIDDLEWARE.insert(1, "whitenoise.middleware.WhiteNoiseMiddleware")\n`,
    Pipfile: `${source}[packages]\ndjango = "*"\ngunicorn = "*"\nwhitenoise = "*"\n`,
    Procfile: 'web: gunicorn mysite.wsgi\n',
  });
}
