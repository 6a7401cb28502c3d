// Decides which files of a directory a builder gets, for the CLI and the dashboard.
import { unlessThrown } from '#model/core/unless-thrown.ts';
import { staysLocal } from './app-files.ts';

/** Returns the text of a file by its relative path; undefined if there is none. */
type ReadText = (path: string) => string | undefined;

/** One line of `.dockerignore` or `.gitignore`. */
interface Rule {
  pattern: RegExp;
  /** The line begins with `!`. */
  isException: boolean;
  isForDirectories?: boolean;
}

/** Both take a relative path. */
export interface FileFilter {
  sends: (path: string, isDirectory?: boolean) => boolean;
  /** Whether anything below a directory can be sent. */
  enters: (path: string) => boolean;
}

const wildcards: Readonly<Record<string, string>> = { '**/': '(?:.*/)?', '**': '.*', '*': '[^/]*', '?': '[^/]' };

/** As in git, a glob with an invalid range of characters matches no path. */
function patternOf(glob: string): RegExp {
  const tokens = glob.replaceAll(/\*{3,}/g, '**').match(/\*\*\/?|\[[^[\]]+\]|\\?./gs) ?? [];
  const parts = tokens.map((token) => {
    if (/^\[./s.test(token)) return token.replace(/^\[!/, '[^');
    return wildcards[token] ?? token.slice(-1).replace(/[$()*+.?[\\\]^{|}]/, '\\$&');
  });
  return unlessThrown(() => new RegExp(`^${parts.join('')}$`, 's')) ?? /^$/;
}

function linesOf(text = ''): { glob: string; isException: boolean }[] {
  const lines = text.split('\n').map((line) => line.trim());
  return lines
    .filter((line) => line !== '' && !line.startsWith('#'))
    .map((line) => ({ glob: line.replace(/^! */, ''), isException: line.startsWith('!') }));
}

/** Docker's patterns all begin at the top. */
function dockerRulesOf(text: string | undefined): Rule[] {
  return linesOf(text).map(({ glob, isException }) => {
    const parts = glob.split('/').filter((part) => part !== '' && part !== '.');
    return { pattern: patternOf(parts.join('/')), isException };
  });
}

/** A pattern of git matches at any depth, unless it has a slash before its end. */
function gitRulesOf(text: string | undefined): Rule[] {
  return linesOf(text).map(({ glob, isException }) => {
    const name = glob.replace(/\/$/, '');
    const pattern = patternOf(name.includes('/') ? name.replace(/^\//, '') : `**/${name}`);
    return { pattern, isException, isForDirectories: name !== glob };
  });
}

/** Returns `a`, `a/b` and `a/b/c` for `a/b/c`. */
function stepsTo(path: string): string[] {
  return path.split('/').map((_, at, parts) => parts.slice(0, at + 1).join('/'));
}

/** The last rule that matches a path or one of its directories decides. */
function dockerIgnores(rules: readonly Rule[], path: string): boolean {
  const steps = stepsTo(path);
  return rules.findLast(({ pattern }) => steps.some((step) => pattern.test(step)))?.isException === false;
}

/** The last matching rule of the nearest `.gitignore` decides, and all below an ignored directory is ignored. */
function gitIgnoresWith(read: ReadText): FileFilter['sends'] {
  const rulesByPrefix = new Map<string, Rule[]>();
  const rulesIn = (prefix: string): Rule[] => {
    const rules = rulesByPrefix.get(prefix) ?? gitRulesOf(read(`${prefix}.gitignore`));
    rulesByPrefix.set(prefix, rules);
    return rules;
  };

  const isNamed = (path: string, isDirectory: boolean): boolean => {
    const directories = stepsTo(path).slice(0, -1);
    const matching = ['', ...directories.map((directory) => `${directory}/`)].flatMap((prefix) =>
      rulesIn(prefix).filter(
        ({ isForDirectories, pattern }) =>
          (isDirectory || !isForDirectories) && pattern.test(path.slice(prefix.length)),
      ),
    );
    return matching.at(-1)?.isException === false;
  };
  return (path, isDirectory = false) => stepsTo(path).some((step) => isNamed(step, isDirectory || step !== path));
}

/**
 * Returns the filter for a directory. The user's Dockerfile may copy any file, so with one, only `.dockerignore` leaves
 * some out. Without one, the builder gets no more than a commit would have.
 */
export function fileFilterOf(read: ReadText): FileFilter {
  const dockerfile = ['Dockerfile', 'dockerfile'].find((name) => read(name) !== undefined);
  const dockerRules = dockerRulesOf(read('.dockerignore'));
  const gitIgnores = gitIgnoresWith(read);

  const isLocal = (path: string, isDirectory: boolean): boolean =>
    dockerfile === undefined && (staysLocal(path) || gitIgnores(path, isDirectory));
  const sends = (path: string, isDirectory = false): boolean =>
    path === dockerfile || !(isLocal(path, isDirectory) || dockerIgnores(dockerRules, path));
  // Docker's exceptions may name a file in an ignored directory.
  const hasExceptions = dockerRules.some(({ isException }) => isException);
  return { sends, enters: (path) => (hasExceptions ? !isLocal(path, true) : sends(path, true)) };
}
