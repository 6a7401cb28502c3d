// Turns the repository's Markdown into the pages of the site.
// Guarantees: each relative link leads to a page of the site, also one to a directory or to a file outside docs/.
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { basename, dirname, extname, join, relative } from 'node:path';

export const root = join(import.meta.dirname, '../..');

const files = execFileSync('git', ['ls-files', '-co', '--exclude-standard'], {
  cwd: root,
  encoding: 'utf8',
  maxBuffer: 2 ** 26,
})
  .split('\n')
  .filter((file) => file !== '' && existsSync(join(root, file)));
const directories = new Set<string>();
for (const file of files) for (let at = dirname(file); at !== '.'; at = dirname(at)) directories.add(at);

export const read = (file: string): string => readFileSync(join(root, file), 'utf8');
export const filesIn = (directory: string): string[] => files.filter((file) => file.startsWith(`${directory}/`)).sort();
export const titleOf = (page: string): string => /^# (.+)$/m.exec(read(page))?.[1] ?? basename(page);
const isImage = (file: string): boolean => ['.png', '.svg'].includes(extname(file));

/**
 * Returns the place in the site of a file or directory of the repository. docs/ is the top, and all else is below
 * repository/.
 */
export function placeOf(path: string): string {
  const place = `${path}/`.startsWith('docs/') ? relative('docs', path) : join('repository', path);
  if (directories.has(path)) return join(place, 'index.md');
  // The generator skips names that begin with a dot.
  return (place.endsWith('.md') || isImage(place) ? place : `${place}.md`).replaceAll('/.', '/_');
}

/** Returns the Markdown for a path: the page itself, a list of the directory, or the file as a block of code. */
function markdownOf(path: string): string {
  if (directories.has(path)) {
    const entryOf = (file: string): string =>
      `- [${file.endsWith('.md') ? titleOf(file) : relative(path, file)}](${relative(path, file)})`;
    return `# ${path}\n\n${filesIn(path).map(entryOf).join('\n')}\n`;
  }
  const language = /\.(ya?ml|json|toml|ts|m?js|sh)$/.exec(path)?.[1] ?? 'text';
  return path.endsWith('.md') ? read(path) : `# ${path}\n\n~~~~${language}\n${read(path).trimEnd()}\n~~~~\n`;
}

/** A block of code, which stays as it is, or the target of a link or an image. */
const targets = /^ *(```|~~~~)[^]*?^ *\1|(?<=\]\(|<img src=")[\w@./-]+/gm;

/** Returns the content of each file of the site, by its place: all of docs/, and all that it links to. */
export function sitePages(): Map<string, string | Buffer> {
  const pages = new Map<string, string | Buffer>();
  const paths = new Set(filesIn('docs').filter((file) => !file.startsWith('docs/.site/')));
  for (const path of paths) {
    const place = placeOf(path);
    const rewrite = (target: string, fence?: string): string => {
      const linked = join(directories.has(path) ? path : dirname(path), target).replace(/\/$/, '');
      if (fence !== undefined || !(files.includes(linked) || directories.has(linked))) return target;
      paths.add(linked);
      return `./${relative(dirname(place), placeOf(linked))}`;
    };
    // A directory with an index.md of its own keeps that.
    if (!pages.has(place))
      pages.set(place, isImage(path) ? readFileSync(join(root, path)) : markdownOf(path).replaceAll(targets, rewrite));
  }
  return pages;
}
