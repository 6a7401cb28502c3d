// Checks that each relative link and #anchor in the Markdown files exists, and each page of docs/ that a message or a
// comment names.
// Also checks that docs/index.md, the navigation of the site, lists every page.
// Anchors are those that GitHub derives from headings. Links to other sites are not followed.
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import GithubSlugger from 'github-slugger';
import MarkdownIt from 'markdown-it';

interface Link {
  readonly file: string;
  readonly line: number;
  /** As it is written. */
  readonly target: string;
  /** The directory to which `target` is relative. */
  readonly base: string;
}

const git = (...args: string[]): string[] =>
  execFileSync('git', args, { encoding: 'utf8', maxBuffer: 2 ** 26 }).split('\n');

// An ignored file, such as one in dist/, is missing in a fresh clone.
const files = git('ls-files', '-co', '--exclude-standard').filter((file) => existsSync(file));
const paths = new Set(files);
for (const path of paths) paths.add(dirname(path));

const markdown = new MarkdownIt({ html: true });
const anchors = new Map<string, Set<string>>();
const links: Link[] = [];

for (const file of files.filter((file) => file.endsWith('.md'))) {
  const slugger = new GithubSlugger();
  const own = new Set<string>();
  anchors.set(file, own);
  const tokens = markdown.parse(readFileSync(file, 'utf8'), {});
  let line = 0;
  for (const [at, block] of tokens.entries()) {
    // A cell of a table has no position of its own, but its row has.
    line = (block.map?.[0] ?? line - 1) + 1;
    const inline = block.children ?? [block];
    if (tokens[at - 1]?.type === 'heading_open')
      own.add(
        slugger.slug(
          inline.map(({ type, content }) => (type === 'text' || type === 'code_inline' ? content : '')).join(''),
        ),
      );
    for (const token of inline) {
      const targets = token.type.startsWith('html_')
        ? [...token.content.matchAll(/\b(?:href|src)="([^"]*)"/g)].map(([, target]) => target)
        : [token.attrGet('href') ?? token.attrGet('src')];
      for (const target of targets)
        if (typeof target === 'string' && !/^[a-z]+:/.test(target))
          links.push({ file, line, target, base: dirname(file) });
    }
  }
}

// Also in pages, whose sample output quotes messages.
const mention = String.raw`(https?://[^ ]*)?docs/[A-Za-z0-9_/-]+\.md(#[A-Za-z0-9_-]+)?`;
for (const found of git('grep', '--untracked', '-InoE', mention, '--', ':!e2e/links.test.ts')) {
  const [, file = '', line = '', target] = /^(.*?):(\d+):(docs\/.*)$/.exec(found) ?? [];
  if (target !== undefined) links.push({ file, line: Number(line), target, base: '.' });
}

/** Returns what is wrong with a link, or undefined. */
function problemOf({ file, target, base }: Link): string | undefined {
  const [name = '', anchor] = decodeURIComponent(target).split('#');
  const path = name === '' ? file : join(base, name).replace(/\/$/, '');
  if (!paths.has(path)) return `${path} does not exist`;
  return anchor === undefined || anchors.get(path)?.has(anchor) ? undefined : `${path} has no heading for #${anchor}`;
}

const problems = new Set(
  links.flatMap((link) => [problemOf(link) ?? []].flat().map((problem) => `${link.file}:${link.line}: ${problem}`)),
);

const index = 'docs/index.md';
const listed = [...readFileSync(index, 'utf8').matchAll(/^- \[.+?\]\((.+?)\)/gm)].map(([, target = '']) =>
  join('docs', target),
);
for (const page of anchors.keys()) {
  // A link to a directory, or to its index.md, lists all pages there.
  const names = [page, `${dirname(page)}/`, `${dirname(page)}/index.md`];
  if (page.startsWith('docs/') && page !== index && !names.some((name) => listed.includes(name)))
    problems.add(`${index}: add a line for ${page}`);
}

for (const problem of problems) process.stdout.write(`${problem}\n`);
if (problems.size > 0) process.exitCode = 1;
