// Finds the discouraged words of docs/words.md in everything that users read: documentation, schema descriptions,
// comments and strings, those of its second table only in what users read, and those of its last line in identifiers
// and JSON keys.
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';

const list = 'docs/words.md';

const [inAll = new Map(), forUsers = new Map()] = readFileSync(list, 'utf8')
  .split('| not | but |')
  .slice(1)
  .map(adviceOf);
const advice = new Map([...inAll, ...forUsers]);
const pattern = patternOf(inAll);
const usersPattern = patternOf(forUsers);

const inNames = new Set(
  /^Not in identifiers or JSON keys: (.+)\.$/m.exec(readFileSync(list, 'utf8'))?.[1]?.split(', '),
);

const files = execFileSync(
  'git',
  ['ls-files', '-co', '--exclude-standard', '*.md', '*.ts', '*.tsx', '*.sh', 'schemas/*.json', 'Makefile'],
  {
    encoding: 'utf8',
  },
);
let found = 0;
for (const file of files.split('\n')) {
  if (file === '' || file === list) continue;
  const text = file.endsWith('.md') ? withoutCodeBlocks(readFileSync(file, 'utf8')) : readFileSync(file, 'utf8');
  if (text.includes('Do not edit.')) continue;
  text.split('\n').forEach((line, at) => {
    for (const [word] of [
      ...proseOf(file, line).matchAll(pattern),
      ...usersTextOf(file, line).matchAll(usersPattern),
    ]) {
      found++;
      process.stdout.write(`${file}:${at + 1}: "${word}": write ${advice.get(word.toLowerCase())}\n`);
    }
    for (const name of namesOf(file, line)) {
      if (!name.split(/_|(?<=[a-z])(?=[A-Z])/).some((word) => inNames.has(word.toLowerCase()))) continue;
      found++;
      process.stdout.write(`${file}:${at + 1}: "${name}": use another name\n`);
    }
  });
}
if (found > 0) {
  process.stdout.write(`${found} discouraged words; ${list} has the list\n`);
  process.exitCode = 1;
}

/** Returns the advice of a table, by discouraged word. */
function adviceOf(table: string): Map<string, string> {
  const rows = [...table.matchAll(/^\| (.+?) \| (.+?) \|$/gm)];
  return new Map(
    rows.flatMap(([, words = '', instead = '']) => words.split(', ').map((word) => [word, instead] as const)),
  );
}

function patternOf(words: ReadonlyMap<string, string>): RegExp {
  return new RegExp(`\\b(${[...words.keys()].sort((a, b) => b.length - a.length).join('|')})\\b`, 'gi');
}

/** Returns the part of a line that users read: their pages, descriptions in schemas, and the texts of the programs. */
function usersTextOf(file: string, line: string): string {
  if (/^(README|docs\/(getting-started|concepts|guides|reference)\/|schemas\/[\w-]+\.json)/.test(file))
    return proseOf(file, line);
  if (!/^(src|agent|controller|mesh-agent)\/.*\.ts$/.test(file) || /\.(test|conformance)\.|\/testing\//.test(file))
    return '';
  if (/^\s*(\/\/|\/?\*)/.test(line)) return '';
  const [_comment, ...texts] = proseOf(file, line).split('\n');
  return texts.join('\n').replaceAll(/\$\{.*?\}/g, '');
}

/** Code blocks show the output of programs, whose texts are checked in the code. Line numbers stay the same. */
function withoutCodeBlocks(text: string): string {
  return text.replaceAll(/^ *```[^]*?^ *```/gm, (block) => block.replaceAll(/[^\n]/g, ''));
}

/**
 * The part of a line that users read. In code these are comments, and strings of several words; in schemas,
 * descriptions.
 */
function proseOf(file: string, line: string): string {
  if (file.endsWith('.json')) return /^\s*"description": (.*)$/.exec(line)?.[1] ?? '';
  // In a .tsx file, text also lies between tags.
  if (!file.endsWith('.ts')) return line;
  const comment = /(?:^|\s)(?:\/\/|\/\*\*|\*)\s(.*)$/.exec(line)?.[1] ?? '';
  const texts = [...line.matchAll(/'(?:[^'\\]|\\.)*'|`(?:[^`\\]|\\.)*`?|"(?:[^"\\]|\\.)*"/g)].map(([text]) => text);
  return [comment, ...texts.filter((text) => text.includes(' '))].join('\n');
}

/** The identifiers and keys of a line: its words outside of comments and of strings with several words. */
function namesOf(file: string, line: string): string[] {
  if (!/\.(ts|json)$/.test(file)) return [];
  const prose = proseOf(file, line).split('\n');
  const names = prose.reduce((rest, text) => rest.replace(text, ''), line).match(/\w+/g) ?? [];
  // A setting of systemd.
  return names.filter((name) => name !== 'WantedBy');
}
