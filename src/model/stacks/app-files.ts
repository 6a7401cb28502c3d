// The files of a directory without a compose file: those that say what it is, and those that stay on the user's machine.

/** The names that Docker Compose looks for, in its order. */
export const composeFileNames = ['compose.yaml', 'compose.yml', 'docker-compose.yml', 'docker-compose.yaml'];
const overrideFileNames = composeFileNames.map((name) => name.replace('.', '.override.'));

/** The languages that need a Dockerfile, by a file that their projects have. */
export const otherLanguages: Readonly<Record<string, string>> = {
  'go.mod': 'Go',
  'Cargo.toml': 'Rust',
  'composer.json': 'PHP',
  'index.php': 'PHP',
  Gemfile: 'Ruby',
  'pom.xml': 'Java',
  'build.gradle': 'Java',
  'build.gradle.kts': 'Kotlin',
  'mix.exs': 'Elixir',
  'deno.json': 'Deno',
};

export const nodeEntries = ['server.js', 'server.mjs', 'app.js', 'app.mjs', 'index.js', 'index.mjs', 'src/index.js'];
export const nextConfigs = ['next.config.js', 'next.config.mjs', 'next.config.ts'];
export const pythonEntries = ['main.py', 'app.py', 'server.py', 'wsgi.py', 'app/main.py', 'src/main.py'];

/** All files that decide whether a compose file is generated, and which. */
export const decidingFiles = [
  ...composeFileNames,
  ...overrideFileNames,
  'Dockerfile',
  'dockerfile',
  'Procfile',
  '.env',
  'index.html',
  'public/index.html',
  'package.json',
  '.npmrc',
  '.nvmrc',
  '.node-version',
  'package-lock.json',
  'pnpm-lock.yaml',
  'yarn.lock',
  '.yarnrc.yml',
  'bun.lock',
  'bun.lockb',
  'requirements.txt',
  'pyproject.toml',
  'poetry.lock',
  'Pipfile',
  '.python-version',
  'manage.py',
  ...Object.keys(otherLanguages),
  ...nodeEntries,
  ...nextConfigs,
  ...pythonEntries,
];

/** Returns the path of the settings that the text of a `manage.py` names. That file decides too. */
export function djangoSettingsPathOf(manage: string): string | undefined {
  const module = /DJANGO_SETTINGS_MODULE["'],\s*["'](\w{1,50}(?:\.\w{1,50}){0,3})["']/.exec(manage)?.[1];
  return module && `${module.replaceAll('.', '/')}.py`;
}

/** The cluster reads these even if the builder does not get them. */
export const settingFiles = [...composeFileNames, ...overrideFileNames, '.env'];

const installedNames = ['.git', 'node_modules', '.next', '.venv', 'venv', '__pycache__'];
const localNames = new Set([...installedNames, '.env', '.ssh', '.aws', '.gnupg', 'db.sqlite3']);

/**
 * Checks whether a relative path is of no use in a build from a generated Dockerfile: installed packages, caches, and
 * the secrets and data of development.
 */
export function staysLocal(path: string): boolean {
  return path.split('/').some((name) => localNames.has(name) || (name.startsWith('.env.') && name.endsWith('.local')));
}

/** Checks whether frameworks write a variable with this name into the files of a site, so that its build needs it. */
export function isBuildVariable(name: string): boolean {
  return /^(VITE|NEXT_PUBLIC|NUXT_PUBLIC|PUBLIC|REACT_APP|VUE_APP|GATSBY)_\w+$/.test(name);
}
