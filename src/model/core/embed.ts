// Loads the programs in other languages that we run: shell, awk, SQL, Python and Perl (ADR 59).
// Guarantees: a program has the same text in a checkout and in the built executables, where build.ts has replaced each
// call of `embed` by its result. A change of a comment line changes no such text.
// oxlint-disable-next-line no-restricted-imports -- As with `import`, the file is part of the code, and is no input.
import { readFileSync } from 'node:fs';
import { shellWord } from './shell-word.ts';

/** A line that runs another file of ours: `. ./login.sh`. */
const sourcedFile = /^ *\. (\.\.?\/[\w./-]+)$/gm;
/** A word that is the text of another file of ours: `"$(cat ./divide.awk)"`. */
const quotedFile = /"\$\(cat (\.\.?\/[\w./-]+)\)"/g;

/**
 * Returns the text of a program beside the calling module, without its comment lines. A shell script gets the text of
 * each file that it names by a relative path, so that it runs on any machine. Call it at the top level of a module, as
 * `embed(import.meta, './name.sh')`.
 */
export function embed(importer: Pick<ImportMeta, 'url'>, path: string): string {
  const url = new URL(path, importer.url);
  const commentLine = path.endsWith('.sql') ? /^ *--( .*)?\n/gm : /^ *#([ !].*)?\n/gm;
  const code = readFileSync(url, 'utf8').replaceAll(commentLine, '').trim();
  if (!path.endsWith('.sh')) return code;

  const embedOther = (other: string): string => embed({ url: url.href }, other);
  return code
    .replaceAll(quotedFile, (_, other: string) => shellWord(embedOther(other)))
    .replaceAll(sourcedFile, (_, other: string) => embedOther(other));
}
