// Reads the site's navigation from docs/index.md: `##` is a part, `###` a group, and a list item that begins with a
// link is a page.
import { basename, dirname, join } from 'node:path';
import { filesIn, placeOf, read, titleOf } from './pages.ts';

/** An entry of VitePress's sidebar. */
interface Entry {
  text: string;
  link?: string;
  collapsed?: boolean;
  items?: Entry[];
}

const urlOf = (path: string): string =>
  `/${placeOf(path).replace(/(index)?\.md$/, (_, index?: string) => (index ? '' : '.html'))}`;

/** An item that links to a directory, or to its index.md, represents all pages there. */
const directoryOf = (path: string): string | undefined => /^(.*)\/(index\.md)?$/.exec(path)?.[1];

const lines = [...read('docs/index.md').matchAll(/^(?:(###?) (.+)|- \[(.+?)\]\((.+?)\))/gm)].map(
  ([, level, title, label, target]) => ({
    level,
    text: title ?? label ?? '',
    path: join('docs', target ?? ''),
  }),
);

function pagesIn(directory: string): Entry[] {
  const pages = filesIn(directory).filter((file) => dirname(file) === directory && basename(file) !== 'index.md');
  return pages.map((page) => ({
    text: titleOf(page).replaceAll('`', '').replace('photoncloud-ctl ', ''),
    link: urlOf(page),
  }));
}

/** Returns the sidebar, with the pages of one directory if it is `open`. */
function sidebarWith(open?: string): Entry[] {
  const parts: Entry[] = [];
  let current = parts;
  for (const { level, text, path } of lines) {
    if (level === undefined) {
      const directory = directoryOf(path);
      current.push({
        text,
        link: urlOf(directory ?? path),
        ...(open !== undefined && directory === open && { items: pagesIn(open) }),
      });
      continue;
    }
    current = [];
    const isPart = level === '##';
    // VitePress opens the group of the current page.
    (isPart ? parts : parts.at(-1)?.items)?.push({
      text,
      items: current,
      collapsed: !isPart || text === 'Development',
    });
  }
  return parts;
}

/** The sidebars by the beginning of a page's address. */
export const sidebars: Record<string, Entry[]> = Object.fromEntries([
  ['/', sidebarWith()],
  ...lines
    .flatMap(({ path }) => directoryOf(path) ?? [])
    .map((directory) => [urlOf(directory), sidebarWith(directory)]),
]);

/** The top bar: each part, as a link to its list on the first page. */
export const parts = lines.filter(({ level }) => level === '##').map(({ text }) => text);
