// Reads the YAML of a compose file: anchors, merge keys (<<) and tags.
// Guarantees: any text may be passed. Aliases can't make a small file large.
import {
  isAlias,
  isMap,
  isScalar,
  isSeq,
  LineCounter,
  type Node,
  parseAllDocuments,
  type Scalar,
  type YAMLMap,
} from 'yaml';
import type { Report } from './findings.ts';
import { variablesIn } from './interpolate.ts';
import { type Fields, fieldsOf, isList, type Part, type Source } from './part.ts';

const maxValues = 100_000;
/** A text counts as one more value for each so many characters. */
const charactersPerValue = 256;
const maxNested = 100;
/** `!!merge <<`, as yq writes it. */
const mergeTag = 'tag:yaml.org,2002:merge';

/** `expand` replaces the variables in a text. */
export type Expand = (text: string, at: Pick<Part, 'source' | 'line'>) => string;

/** Parses the YAML documents of a compose file. A document with an error is reported and left out. */
export function parseCompose(text: string, source: Source, expand: Expand, report: Report): Part[] {
  const lines = new LineCounter();
  const start = { source, line: 1 };
  try {
    const documents = parseAllDocuments(text, { lineCounter: lines, prettyErrors: false, version: '1.2' });
    return [...documents].flatMap((document) => {
      const [error] = document.errors;
      if (error)
        report(
          'refused',
          { source, line: lines.linePos(error.pos[0]).line },
          'the file',
          `it is not YAML: ${error.message}`,
        );
      return error || !document.contents ? [] : [new Reader(source, lines, expand).read(document.contents, 1)];
    });
  } catch (thrown) {
    if (!(thrown instanceof RangeError)) throw thrown;
    report('refused', start, 'the file', 'it has too many values, or they are nested too deeply');
    return [];
  }
}

class Reader {
  readonly #source: Source;
  readonly #lines: LineCounter;
  readonly #expand: Expand;
  readonly #anchors = new Map<string, { part: Part; size: number }>();
  #size = 0;

  constructor(source: Source, lines: LineCounter, expand: Expand) {
    this.#source = source;
    this.#lines = lines;
    this.#expand = expand;
  }

  /**
   * Converts a YAML node to a value with its source line, and resolves aliases. Throws RangeError if the file has too
   * many values, where an alias counts as all the values of its anchor, or if they are nested too deeply.
   */
  read(node: Node | null, line: number, depth = 0): Part {
    const sizeBefore = this.#size++;
    const anchored = isAlias(node) ? this.#anchors.get(node.source) : undefined;
    this.#size += anchored?.size ?? 0;
    if (this.#size > maxValues || depth > maxNested) throw new RangeError('too many values');
    if (anchored) return { ...anchored.part, line };
    const at = { source: this.#source, line };
    const variables = isScalar(node) && typeof node.value === 'string' ? variablesIn(node.value) : [];
    const facts = { ...(node?.tag?.startsWith('!') && { tag: node.tag }), ...(variables.length > 0 && { variables }) };
    const part: Part = { ...at, value: this.#valueOf(node, at, depth), ...facts };
    if (typeof part.value === 'string') this.#size += Math.floor(part.value.length / charactersPerValue);
    const anchor = isAlias(node) ? undefined : node?.anchor;
    if (anchor !== undefined) this.#anchors.set(anchor, { part, size: this.#size - sizeBefore });
    return part;
  }

  #valueOf(node: Node | null, at: Pick<Part, 'source' | 'line'>, depth: number): Part['value'] {
    if (isMap(node)) return this.#fieldsOf(node, depth);
    if (isSeq(node))
      return node.items.map((item) => this.read(item as Node | null, this.#lineOf(item, at.line), depth + 1));
    return isScalar(node) ? this.#scalarOf(node, at) : null;
  }

  /**
   * Returns the value of a scalar. Like Compose, reads numbers such as 0440 as octal, and keeps all digits of large
   * ones.
   */
  #scalarOf({ source = '', value }: Scalar, at: Pick<Part, 'source' | 'line'>): string | number | boolean | null {
    if (typeof value === 'string') return this.#expand(value, at);
    if (typeof value !== 'number') return typeof value === 'boolean' ? value : null;
    if (/^0[0-7]+$/.test(source)) return Number.parseInt(source, 8);
    return Number.isInteger(value) && !Number.isSafeInteger(value) ? source : value;
  }

  /** Converts a YAML mapping to fields. Those from a merge key `<<` count only if the mapping lacks them. */
  #fieldsOf(map: YAMLMap, depth: number): Fields {
    const fields = new Map<string, Part>();
    const merged: Part[] = [];
    for (const { key, value } of map.items) {
      const line = this.#lineOf(key, 1);
      const part = this.read(value as Node | null, line, depth + 1);
      const name = isScalar(key) ? String(key.value) : '';
      if (name === '<<' || (isScalar(key) && key.tag === mergeTag))
        merged.push(...(isList(part) ? part.value : [part]));
      else fields.set(name, part);
    }
    for (const base of merged) for (const [name, part] of fieldsOf(base)) if (!fields.has(name)) fields.set(name, part);
    return fields;
  }

  #lineOf(node: unknown, otherwise: number): number {
    const start = (node as Node | null)?.range?.[0];
    return start === undefined ? otherwise : this.#lines.linePos(start).line;
  }
}
