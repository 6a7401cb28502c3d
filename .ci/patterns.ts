// Finds regular expressions that some text makes slower than linear: literals, those that `new RegExp` builds, and the
// `pattern` of schemas. A part that is only known at run time counts as one letter.
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { type Argument, parseSync, type TemplateLiteral, Visitor } from 'oxc-parser';
import { whySlow } from './slow-pattern.ts';

interface Found {
  source: string;
  flags: string;
  /** Its offset in the file. */
  start: number;
}

/** The initial values of a file's variables, by name. */
type Variables = ReadonlyMap<string, Argument>;

const unknown = 'x';
/** Ajv compiles the patterns of schemas with it. */
const schemaFlags = 'u';

function templateText({ expressions, quasis }: TemplateLiteral, form: 'raw' | 'cooked', variables: Variables): string {
  const inserted = expressions.map((expression) => textOf(expression, variables));
  return quasis.map(({ value }, at) => `${value[form]}${inserted[at] ?? ''}`).join('');
}

/** Returns the text that an expression adds to a pattern. */
function textOf(node: Argument | undefined, variables: Variables): string {
  if (node?.type === 'Literal') return 'regex' in node ? node.regex.pattern : String(node.value);
  if (node?.type === 'TemplateLiteral') return templateText(node, 'cooked', variables);
  if (node?.type === 'TaggedTemplateExpression') return templateText(node.quasi, 'raw', variables);
  if (node?.type === 'Identifier') return textOf(variables.get(node.name), variables);
  if (node?.type === 'BinaryExpression' && node.left.type !== 'PrivateIdentifier')
    return textOf(node.left, variables) + textOf(node.right, variables);
  if (node?.type === 'MemberExpression' && node.property.type === 'Identifier' && node.property.name === 'source')
    return textOf(node.object, variables);
  return unknown;
}

function patternsInCode(file: string, text: string): Found[] {
  const { program } = parseSync(file, text);
  const variables = new Map<string, Argument>();
  new Visitor({
    VariableDeclarator({ id, init }) {
      if (id.type === 'Identifier' && init) variables.set(id.name, init);
    },
  }).visit(program);

  const found: Found[] = [];
  new Visitor({
    Literal(node) {
      if ('regex' in node) found.push({ source: node.regex.pattern, flags: node.regex.flags, start: node.start });
    },
    NewExpression({ arguments: [source, flags], callee, start }) {
      if (callee.type === 'Identifier' && callee.name === 'RegExp')
        found.push({ source: textOf(source, variables), flags: flags ? textOf(flags, variables) : '', start });
    },
    Property({ key, start, value }) {
      const isText = value.type === 'TemplateLiteral' || (value.type === 'Literal' && !('regex' in value));
      if (key.type !== 'Identifier' || key.name !== 'pattern' || !isText) return;
      const source = textOf(value, variables);
      // A browser anchors the pattern of a field.
      found.push({ source: file.endsWith('.tsx') ? `^(?:${source})$` : source, flags: schemaFlags, start });
    },
  }).visit(program);
  return found;
}

function patternsInSchema(text: string): Found[] {
  return [...text.matchAll(/"pattern": ("(?:[^"\\]|\\.)*")/g)].map(({ 1: quoted = '', index }) => ({
    source: JSON.parse(quoted) as string,
    flags: schemaFlags,
    start: index,
  }));
}

const folders = ['src', 'agent', 'controller', 'mesh-agent', 'schemas/generators/api', ':(glob)schemas/*.json'];
const listed = execFileSync('git', ['ls-files', '-co', '--exclude-standard', ...folders], { encoding: 'utf8' });
const files = listed.split('\n').filter((file) => /\.(tsx?|json)$/.test(file) && !/\.test\.ts$|\/testing\//.test(file));

for (const file of files.filter(existsSync)) {
  const text = readFileSync(file, 'utf8');
  for (const { flags, source, start } of file.endsWith('.json') ? patternsInSchema(text) : patternsInCode(file, text)) {
    const why = whySlow(source, flags);
    if (why === undefined) continue;
    const line = text.slice(0, start).split('\n').length;
    process.stdout.write(`${file}:${line}: /${source}/${flags} is slower than linear: ${why}\n`);
    process.exitCode = 1;
  }
}
