// Decides which test files each target of make runs. Only the path of a file counts, as docs/testing.md describes it.
// Guarantees: each file is in exactly one of the tiers fast, integration, real, apps and vm. Smoke tests are also in
// one of those.
import { globSync, statSync } from 'node:fs';
import { basename, dirname, relative, resolve } from 'node:path';
import { needsRealParts } from '#testing/real-parts.ts';

/** The words that may stand between the name of a file and `.test.ts`, as in `moves.heavy.real.test.ts`. */
export const tags = ['integration', 'real', 'smoke', 'heavy', 'failover'] as const;

/** Returns all words between the name of a file and `.test.ts`. */
export const tagsOf = (file: string): string[] => basename(file).split('.').slice(1, -2);

export const hasTag = (file: string, tag: (typeof tags)[number]): boolean => tagsOf(file).includes(tag);

/** Whether a file runs on emulated machines. */
export const needsVm = (file: string): boolean => file.startsWith('e2e/vm/');

const isAppStory = (file: string): boolean => file.startsWith('e2e/apps/') && needsRealParts(file);

/** Whether a file runs its programs on booted or emulated machines, which have their own Docker. */
export const hasOwnMachines = (file: string): boolean =>
  file.startsWith('e2e/machines/') || isAppStory(file) || needsVm(file);

/** Whether a file, given by its path from the root of the repository, belongs to a tier. */
const tiers = new Map<string, (file: string) => boolean>([
  ['fast', (file) => !needsRealParts(file) && !hasTag(file, 'integration')],
  ['integration', (file) => !needsRealParts(file) && hasTag(file, 'integration')],
  ['smoke', (file) => hasTag(file, 'smoke')],
  ['real', (file) => needsRealParts(file) && !isAppStory(file) && !needsVm(file)],
  ['apps', isAppStory],
  ['vm', (file) => needsRealParts(file) && needsVm(file)],
]);

export const isTier = (name: string): boolean => tiers.has(name);

/** Returns the test files of tiers, directories and files, as paths from `root`. Throws for a name that has none. */
export function filesOf(names: readonly string[], root: string): string[] {
  const patterns = ['src', 'agent', 'controller', 'mesh-agent', 'schemas', 'e2e'].map((dir) => `${dir}/**/*.test.ts`);
  const all = globSync(patterns, { cwd: root });

  const find = (name: string): string[] => {
    const isInTier = tiers.get(name);
    if (isInTier) return all.filter(isInTier);

    const path = resolve(root, name);
    const found = statSync(path, { throwIfNoEntry: false });
    if (!found) {
      const tierNames = [...tiers.keys()].join(', ');
      throw new Error(`${name} does not exist. Name test files, directories, or a tier: ${tierNames}`);
    }
    if (!found.isDirectory()) return [relative(root, path)];
    return all.filter((file) => resolve(root, file).startsWith(`${path}/`));
  };

  const files = names.flatMap((name) => {
    const found = find(name);
    if (found.length === 0) throw new Error(`${name} has no files named *.test.ts`);
    return found;
  });
  return [...new Set(files)].sort();
}

const foldersOf = (file: string): string[] => dirname(file).split('/');

/** Libraries and programs have names of their own. These serve one subject of docs/architecture.md. */
const otherNames = new Map([
  ['access', ['users', 'team']],
  ['backups', ['restic', 'restores', 'recovery']],
  ['certificates', ['pki', 'ca']],
  ['images', ['registry', 'build', 'builds']],
  ['install', ['systems', 'package']],
  ['network', ['mesh-agent', 'networks']],
  ['stacks', ['stack', 'compose', 'git']],
  ['store', ['chainfire']],
  ['volumes', ['mounts', 'fill']],
]);

/** Whether a name of the subject is one of the file's folders, its name, or a part of its name between hyphens. */
function isAbout(file: string, subject: string): boolean {
  const [fileName] = basename(file).split('.');
  const names = [subject, ...(otherNames.get(subject) ?? [])];
  return names.some((name) => foldersOf(file).includes(name) || `-${fileName}-`.includes(`-${name}-`));
}

/** Returns the files that are about at least one of the subjects. Throws for a subject that has none. */
export function selectSubjects(files: readonly string[], subjects: readonly string[]): string[] {
  const folders = [...new Set(files.flatMap(foldersOf))].sort();
  for (const subject of subjects) {
    // A few names have the singular, and would pass for the whole subject.
    if (folders.includes(`${subject}s`)) throw new Error(`${subject} is no subject. Did you mean ${subject}s?`);
    if (!files.some((file) => isAbout(file, subject)))
      throw new Error(`no file is about ${subject}. Name one of these folders: ${folders.join(', ')}`);
  }
  return files.filter((file) => subjects.some((subject) => isAbout(file, subject)));
}

/** Returns one share of the files, such as `2/8`. All shares together have each file once. Throws for another text. */
export function selectShard(files: readonly string[], shard: string): string[] {
  const [number = 0, count = 0] = /^\d+\/\d+$/.test(shard) ? shard.split('/').map(Number) : [];
  if (number < 1 || number > count) throw new Error(`${shard} is no shard. Name one such as 2/8, the second of eight`);

  const share = files.filter((_file, index) => index % count === number - 1);
  if (share.length === 0) throw new Error(`the shard ${shard} is empty: there are only ${files.length} files`);
  return share;
}
