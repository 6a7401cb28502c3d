// Derives the JSON Schemas and the rules of operations from their types and docstrings, as the compiler sees them.
// Guarantees: an operation has exactly one role, and an input has no unknown field and no unbounded value. Results
// refer to the schemas of records, and may gain fields.
import { readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import {
  API,
  type Project,
  SignatureKind,
  type Symbol as Declared,
  SymbolFlags,
  type Type,
  TypeFlags,
} from 'typescript/sync';
import { boundsOf, maxEntries } from './bounds.ts';

type Json = Record<string, unknown>;

const root = join(import.meta.dirname, '../../..');
const index = 'src/ops/index.ts';
/** Types of the protocol that no operation names. */
const protocol = {
  'src/api/user-protocol.ts': ['Account', 'ApiError', 'ChangeNotice', 'DeviceLogin', 'DeviceSession', 'LoginMethods'],
  'src/plan/grants/request.ts': ['AccessRequest'],
};

const pascal = (name: string): string => name.replaceAll(/(?:^|[-_])(.)/g, (_, letter: string) => letter.toUpperCase());
const sorted = (entries: Iterable<[string, unknown]>): Json =>
  Object.fromEntries([...entries].sort(([a], [b]) => (a < b ? -1 : 1)));

function found<T>(value: T | undefined): T {
  if (value === undefined) throw new Error('the compiler could not resolve the type of an operation: run `tsc`');
  return value;
}

class Describer {
  readonly defs = new Map<string, Json>();
  readonly #names = new Map<number, string>();
  readonly #project: Project;
  /** References to the schemas of records and their parts, by the name of the generated type. */
  readonly #records: ReadonlyMap<string, string>;

  constructor(project: Project, records: ReadonlyMap<string, string>) {
    this.#project = project;
    this.#records = records;
  }

  exportsOf(file: string): readonly Declared[] {
    const { checker, program } = this.#project;
    return checker.getExportsOfModule(
      found(checker.getSymbolAtLocation(found(program.getSourceFile(join(root, file))))),
    );
  }

  /** Reads the tag `@role` of an operation. Throws if it is missing or malformed. */
  rule(symbol: Declared): Json {
    const { checker } = this.#project;
    const tags = checker.getAliasedSymbol(symbol).getJsDocTags(checker);
    const text = tags.flatMap((tag) => (tag.name === 'role' ? [tag.text?.trim()] : [])).join();
    const [, role, forStacks, changes, isSecret] =
      /^(viewer|deployer|operator|admin)( for stacks)?(, changes)?(, secret)?$/.exec(text) ?? [];
    if (!role)
      throw new Error(
        `the operation ${symbol.name} has no valid role: end its docstring with @role ROLE[ for stacks][, changes][, secret]`,
      );
    return {
      role,
      ...(forStacks && { forStacks: true }),
      ...(changes && { changes: true }),
      ...(isSecret && { isSecret: true }),
    };
  }

  operation(symbol: Declared): Json & { properties: Json } {
    const { checker } = this.#project;
    const signature = found(checker.getSignaturesOfType(found(checker.getTypeOfSymbol(symbol)), SignatureKind.Call)[0]);
    const parameter = signature.getParameters()[1];
    const input = parameter && checker.getNonNullableType(found(checker.getTypeOfSymbol(parameter)));
    const returned = found(checker.getReturnTypeOfSignature(signature));
    const [first, second] = returned.isTypeReference() ? checker.getTypeArguments(returned) : [];
    const hasProgress = returned.getSymbol()?.name === 'AsyncGenerator';
    return {
      ...this.#description(checker.getAliasedSymbol(symbol)),
      properties: {
        input: input
          ? this.schema(input, symbol.name)
          : { type: 'object', properties: {}, additionalProperties: false },
        ...(hasProgress && { progress: this.schema(found(first)) }),
        result: this.schema(found(hasProgress ? second : first)),
      },
    };
  }

  /** `field` is given for input only: its name selects the bounds. */
  schema(type: Type, field?: string): Json {
    const symbol = type.getAliasSymbol() ?? type.getSymbol();
    const path = symbol?.declarations[0]?.path ?? '';
    const isNamed =
      /^[A-Z]/.test(symbol?.name ?? '') &&
      !path.includes('/node_modules/') &&
      type.getAliasTypeArguments().length === 0;
    if (!symbol || !isNamed) return this.#shape(type, field);
    const record = path.endsWith('/model/core/generated.ts')
      ? this.#records.get(symbol.name.replace(/(?<!\d)\d+$/, ''))
      : undefined;
    // The operation validates a whole record, and has better messages.
    if (record)
      return field !== undefined && !record.includes('#')
        ? { type: 'object', maxProperties: maxEntries }
        : { $ref: record };
    if (field !== undefined) return this.#shape(type, field);
    let name = this.#names.get(type.id);
    if (name === undefined) {
      name = symbol.name;
      while (this.defs.has(name) || this.#records.has(name)) name = pascal(basename(path, '.ts')) + name;
      this.#names.set(type.id, name);
      this.defs.set(name, {});
      this.defs.set(name, { ...this.#description(symbol), ...this.#shape(type) });
    }
    return { $ref: `#/$defs/${name}` };
  }

  #shape(type: Type, field?: string): Json {
    const { checker } = this.#project;
    if (type.isErrorType()) return found<Json>(undefined);
    if (type.flags & (TypeFlags.Any | TypeFlags.Unknown | TypeFlags.TypeParameter)) return {};
    if (type.flags & TypeFlags.Never) return { not: {} };
    if (type.flags & (TypeFlags.Null | TypeFlags.VoidLike)) return { type: 'null' };
    if (type.isLiteralType()) return { type: typeof type.value, enum: [type.value] };
    if (type.isUnionType()) return this.#union(type.getTypes(), field);
    const scalar =
      type.flags & TypeFlags.StringLike ? 'string' : type.flags & TypeFlags.NumberLike ? 'number' : undefined;
    if (scalar) return field === undefined ? { type: scalar } : boundsOf(scalar, field);
    if (!type.isTypeReference() || !checker.isArrayLikeType(type)) return this.#object(type, field);
    const items = this.#union(checker.getTypeArguments(type), field);
    return { type: 'array', items, ...(field !== undefined && { maxItems: maxEntries }) };
  }

  #union(types: readonly Type[], field?: string): Json {
    const literals = types.filter((type) => type.isLiteralType());
    const enums = [...Map.groupBy(literals, ({ value }) => typeof value)].map(([type, all]): Json => {
      const values = [...new Set(all.map(({ value }) => value))];
      return type === 'boolean' && values.length === 2 ? { type } : { type, enum: values };
    });
    const all = [...enums, ...types.filter((type) => !type.isLiteralType()).map((type) => this.schema(type, field))];
    const anyOf = [...new Map(all.map((schema) => [JSON.stringify(schema), schema])).values()];
    return anyOf.length > 1 ? { anyOf } : (anyOf[0] ?? { not: {} });
  }

  #object(type: Type, field?: string): Json {
    const { checker } = this.#project;
    const isInput = field !== undefined;
    const properties: Json = {};
    const required: string[] = [];
    for (const property of checker.getPropertiesOfType(type)) {
      const whole = found(checker.getTypeOfSymbol(property));
      const parts = whole.isUnionType() ? whole.getTypes() : [whole];
      const defined = parts.filter((part) => !(part.flags & TypeFlags.Undefined));
      // Only a caller in the same process can pass a function.
      if (
        defined.every((type) => type.isObjectType() && checker.getSignaturesOfType(type, SignatureKind.Call).length > 0)
      )
        continue;
      const name = isInput ? property.name : undefined;
      const isWhole = defined.length === parts.length;
      properties[property.name] = {
        ...this.#description(property),
        ...(isWhole ? this.schema(whole, name) : this.#union(defined, name)),
      };
      if (isWhole && !(property.flags & SymbolFlags.Optional)) required.push(property.name);
    }
    const values = checker.getIndexInfosOfType(type)[0]?.valueType;
    const keys = { ...boundsOf('string', `${field}.key`), not: { const: '__proto__' } };
    return {
      type: 'object',
      ...((!values || Object.keys(properties).length > 0) && { properties }),
      ...(required.length > 0 && { required }),
      ...(values && { additionalProperties: this.schema(values, isInput ? `${field}.*` : undefined) }),
      ...(isInput && (values ? { propertyNames: keys, maxProperties: maxEntries } : { additionalProperties: false })),
    };
  }

  #description(symbol: Declared): Json {
    const description = symbol.getDocumentationComment(this.#project.checker).replaceAll(/\s+/g, ' ');
    return description === '' ? {} : { description };
  }
}

/** JSON with one line for each small object, so that a change of an operation is a small difference. */
function print(value: unknown, indent = ''): string {
  const line = JSON.stringify(value);
  if (typeof value !== 'object' || value === null || line.length < 200) return line;
  const isList = Array.isArray(value);
  const lines = Object.entries(value).map(
    ([name, schema]) => `${indent}  ${isList ? '' : `"${name}": `}${print(schema, `${indent}  `)}`,
  );
  return `${isList ? '[' : '{'}\n${lines.join(',\n')}\n${indent}${isList ? ']' : '}'}`;
}

/**
 * Returns the texts of operations.json and rules.json. `titles`: the files of records by their title; `shared`: the
 * definitions of common.json.
 */
export function describeOperations(
  titles: Readonly<Record<string, string>>,
  shared: readonly string[],
): { schemas: string; rules: string } {
  const records = new Map([
    ...Object.entries(titles).map(([title, file]): [string, string] => [title, `../${file}`]),
    ...shared.map((name): [string, string] => [pascal(name), `../common.json#/$defs/${name}`]),
  ]);
  const api = new API({ cwd: root });
  try {
    const project = found(
      api.createSnapshot({ openProjects: [join(import.meta.dirname, 'tsconfig.json')] }).getProjects()[0],
    );
    const describer = new Describer(project, records);
    for (const [file, names] of Object.entries(protocol))
      for (const symbol of describer.exportsOf(file))
        if (names.includes(symbol.name)) describer.schema(project.checker.getDeclaredTypeOfSymbol(symbol));
    const groups = [...readFileSync(join(root, index), 'utf8').matchAll(/^\/\/ (.+)\n(export.*(?:\n.+)*)/gm)];
    const rules: Json = {};
    const operations = describer
      .exportsOf(index)
      .toSorted((a, b) => (a.name < b.name ? -1 : 1))
      .map((symbol): [string, Json] => {
        const title = groups.find(
          (group) => group[2]?.includes(` ${symbol.name},`) || group[2]?.includes(` ${symbol.name} }`),
        )?.[1];
        if (title === undefined)
          throw new Error(`${index} exports ${symbol.name} outside a group: put it below a comment`);
        const operation = describer.operation(symbol);
        rules[symbol.name] = {
          ...describer.rule(symbol),
          ...('progress' in operation.properties && { hasProgress: true }),
        };
        return [symbol.name, { title, ...operation }];
      });
    const schemas = print({
      $schema: 'https://json-schema.org/draft/2020-12/schema',
      $id: 'api/operations.json',
      description: 'Generated from src/ops by `make generate`. Do not edit. The title of an operation is its group.',
      properties: Object.fromEntries(operations),
      $defs: sorted(describer.defs),
    });
    return { schemas: `${schemas}\n`, rules: `${print(rules)}\n` };
  } finally {
    api.close();
  }
}
