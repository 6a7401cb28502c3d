// Parses manifests: YAML or JSON with any number of documents such as `{kind: Service, ...the record's fields}`.
// Guarantees: returns manifests only if all documents are valid. The error lists the problems of all documents, each
// with file, line, JSON path, the value found and the allowed values.
import { type Document, isCollection, isNode, LineCounter, parseAllDocuments } from 'yaml';
import { type Advice, commandLine, textOf } from '#model/core/advice.ts';
import { idsOf } from '#model/store/entry.ts';
import { idProblems } from '#model/validation/parse-entry.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { MTLSPolicy, Service } from '#model/core/generated.ts';
import { idFields, keyOf } from '#model/core/keys.ts';
import { type AnyRecord, type Kind, kinds } from '#model/core/kinds.ts';
import { type SecretContent, secretTitle, type SecretVersionId } from '#model/secrets/secrets.ts';
import { describeProblem } from '#model/core/problem.ts';
import { validateInput } from '#model/validation/input.ts';
import { completed } from './field-ownership.ts';
import { describeForeign } from './foreign-manifest.ts';
import { findKind, isJobName, isOperatorKind, kindOf, nameOf, writerOf } from '#ops/store/kinds.ts';
import { parseSecretDocument } from './secret-document.ts';
import { scheduleProblems } from './schedule-check.ts';
import { isObject } from '#model/core/json.ts';

/** A text with documents. */
export interface Source {
  /** Its name in messages. */
  file: string;
  text: string;
}

/** The desired record of one document. */
export interface Manifest {
  kind: Kind;
  ids: string[];
  key: string;
  /** `service/creditservice`. */
  name: string;
  /** As written in the document; `completed` adds the required fields that it omits. */
  record: AnyRecord;
  /** The mod_revision in the document, if any: the version that the operator edited. */
  readAt?: number;
  /** `file:line`. */
  where: string;
  /** The versions of secrets that the same operation stores. */
  supplied?: readonly SecretVersionId[];
  /**
   * The user has not seen the record: it is from the store, or another deployer may have written a part of it. So its
   * grant needs a confirmation.
   */
  isUnreviewed?: boolean;
  /** A deployer, a commit or a template has decided the record, even if an operator writes it. */
  isByDeployer?: boolean;
  /** Why an operator's own document has `isByDeployer`, and how to change that. */
  deployerInput?: string | Advice | undefined;
  /**
   * `planDatabases` has made it. A marker in the record would not do: a deployer could hide its own records with it.
   */
  isInternal?: boolean;
}

/** Returns the manifest of a service or a policy that an operation has made. */
export function manifestOf(
  { clusterId }: { clusterId: string },
  record: Service | MTLSPolicy,
  where: string,
): Manifest {
  const [kind, id] =
    'policy_id' in record ? (['policy', record.policy_id] as const) : (['service', record.name] as const);
  return { kind, ids: [id], key: keyOf(clusterId, kind, id), name: nameOf(kind, [id]), record, where };
}

/** What `parseManifests` accepts. */
export interface ReadOptions {
  clusterId: string;
  /** The kind and ids from the command line. Documents may omit them, but must not contradict them. */
  expected?: { kind: Kind; ids?: string[] };
  /** Also accepts kinds that only programs write. */
  anyKind?: boolean;
}

/** A document of the kind Secret, which is no record: a controller decrypts it. */
interface SecretManifest extends Pick<Manifest, 'key' | 'name' | 'where'> {
  content: SecretContent;
}

/** Returns the records among the documents. Throws as `parseDocuments`. */
export function parseManifests(sources: readonly Source[], options: ReadOptions): Manifest[] {
  return parseDocuments(sources, options).manifests;
}

/**
 * Parses all documents; there are no secrets with `expected`. Throws one `invalid_record` error that lists the problems
 * of all.
 */
export function parseDocuments(
  sources: readonly Source[],
  options: ReadOptions,
): { manifests: Manifest[]; contents: SecretContent[] } {
  if (
    !Array.isArray(sources) ||
    !sources.every(
      (source) => isObject(source) && typeof source['file'] === 'string' && typeof source['text'] === 'string',
    )
  )
    throw new PhotonError('invalid_argument', 'the documents are invalid', {
      expected: 'texts with names: {file, text}',
    });
  const problems: string[] = [];
  const manifests = sources.flatMap((source) => parseSource(source, options, problems));
  const seen = new Map<string, Manifest | SecretManifest>();
  for (const manifest of manifests) {
    const first = seen.get(manifest.key);
    if (first) problems.push(`${manifest.where}: ${manifest.name} is already defined at ${first.where}`);
    else seen.set(manifest.key, manifest);
  }
  if (problems.length > 0) {
    const count = problems.length === 1 ? 'invalid input' : `${problems.length} problems`;
    throw new PhotonError('invalid_record', `${count}; nothing was written\n  ${problems.join('\n  ')}`);
  }
  if (manifests.length === 0) {
    throw new PhotonError('invalid_record', 'contains no document', {
      where: sources.map(({ file }) => file).join(', '),
      expected: 'documents such as {kind: Service, …}',
    });
  }
  return {
    manifests: manifests.filter((manifest) => 'record' in manifest),
    contents: manifests.flatMap((manifest) => ('content' in manifest ? manifest.content : [])),
  };
}

/** One document, or one entry if the document is a list. */
interface Piece {
  value: unknown;
  label: string;
  lineOf: (path: readonly (string | number)[]) => number;
}

/** Parses the manifests in a YAML or JSON file, and adds what is wrong with them to `problems`. */
function parseSource(source: Source, options: ReadOptions, problems: string[]): (Manifest | SecretManifest)[] {
  const lines = new LineCounter();
  const documents = parseAllDocuments(source.text, {
    lineCounter: lines,
    prettyErrors: false,
    version: '1.2',
  }) as Document.Parsed[];
  const many = documents.length > 1;
  return documents.flatMap((document, at) => {
    const label = many ? `document ${at + 1}` : '';
    const [error] = document.errors;
    if (error) {
      const { line, col } = lines.linePos(error.pos[0]);
      problems.push(
        `${source.file}:${line}:${col}: ${label ? `${label}: ` : ''}is neither YAML nor JSON: ${error.message}`,
      );
      return [];
    }
    return piecesOf(document, label, lines).flatMap((piece) => parsePiece(source.file, piece, options, problems) ?? []);
  });
}

/** Splits a YAML document into its records, of which a list has several. Each can name the line of a path. */
function piecesOf(document: Document.Parsed, label: string, lines: LineCounter): Piece[] {
  const value = toValue(document);
  const lineOf = (path: readonly (string | number)[]): number => {
    for (let length = path.length; length >= 0; length--) {
      const node = length === 0 ? document.contents : document.getIn(path.slice(0, length), true);
      if (isNode(node) && node.range) return lines.linePos(node.range[0]).line;
    }
    return 1;
  };
  if (value === null || value === undefined) return [];
  if (!Array.isArray(value)) return [{ value, label, lineOf }];
  return value.map((entry, at) => ({
    value: entry,
    label: [label, `entry ${at + 1}`].filter(Boolean).join(', '),
    lineOf: (path) => lineOf([at, ...path]),
  }));
}

/**
 * Converts a YAML document to a plain value, and limits aliases, so that a small file can't expand into a huge one. If
 * that fails, returns the error's message as the value.
 */
function toValue(document: Document.Parsed): unknown {
  try {
    return isCollection(document.contents) || isNode(document.contents)
      ? document.toJS({ maxAliasCount: 100 })
      : undefined;
  } catch (thrown) {
    return thrown instanceof Error ? `(${thrown.message})` : undefined;
  }
}

/** Converts one record of a file to a manifest. If it is invalid, adds to `problems` and returns undefined. */
function parsePiece(
  file: string,
  piece: Piece,
  options: ReadOptions,
  problems: string[],
): Manifest | SecretManifest | undefined {
  const refuse = (path: readonly (string | number)[], name: string, message: string): undefined => {
    const parts = [piece.label, name].filter(Boolean).join(', ');
    problems.push(`${file}:${piece.lineOf(path)}: ${parts ? `${parts}: ` : ''}${message}`);
    return undefined;
  };
  const { value } = piece;
  const foreign = describeForeign(value);
  if (foreign !== undefined) return refuse([], '', foreign);
  if (!isObject(value)) {
    return refuse(
      [],
      '',
      `$ must be an object such as {kind: Service, …}; found ${JSON.stringify(value)?.slice(0, 80)}`,
    );
  }
  const fields = value;
  const where = `${file}:${piece.lineOf([])}`;
  if (!options.expected && typeof fields['kind'] === 'string' && findKind(fields['kind']) === 'secret') {
    const content = parseSecretDocument(fields);
    if (typeof content === 'string') return refuse([], 'Secret', content);
    return {
      content,
      key: keyOf(options.clusterId, 'secret', content.scope, content.name),
      name: secretTitle(content),
      where,
    };
  }
  const kind = kindIn(fields, options, (message) => refuse(['kind'], '', message));
  if (!kind) return undefined;
  const { mod_revision: readAt, ...withoutRevision } = fields;
  const { kind: statedKind, ...withoutKind } = withoutRevision;
  // An event has a field `kind` of its own, and `kind: Job` means a service of the kind `job`.
  const record =
    kind === 'event'
      ? withoutRevision
      : kind === 'service' && isJobName(statedKind)
        ? { ...withoutKind, kind: 'job' }
        : withoutKind;
  const title = kinds[kind].title;
  if (readAt !== undefined && !(Number.isSafeInteger(readAt) && Number(readAt) > 0)) {
    return refuse(
      ['mod_revision'],
      title,
      `$.mod_revision must be a revision of the store, as get prints it; found ${JSON.stringify(readAt)}`,
    );
  }
  // Adds defaults for this check only: the record in the store may provide the omitted fields.
  const result = validateInput(kind, completed(kind, record, 0));
  const ids = idsIn(kind, record, options);
  const name = ids ? nameOf(kind, ids) : title;
  if (!result.ok) {
    for (const problem of result.problems) refuse(segmentsOf(problem.path), name, describeProblem(problem));
    return undefined;
  }
  if (!ids) return refuse([], title, 'the record does not contain its id; add the id to the command line');
  const keyIds = Object.fromEntries(idFields(kind).map((field, at) => [field, ids[at] ?? '']));
  const candidate = record as unknown as AnyRecord;
  const invalidSchedules =
    kind === 'service' || kind === 'cluster' || kind === 'stack' ? scheduleProblems(candidate) : [];
  for (const problem of invalidSchedules) refuse(segmentsOf(problem.path), name, describeProblem(problem));
  if (invalidSchedules.length > 0) return undefined;
  const idMismatches = idProblems(options.clusterId, kind, keyIds, candidate);
  for (const problem of idMismatches) refuse(segmentsOf(problem.path), name, describeProblem(problem));
  if (idMismatches.length > 0) return undefined;
  const key = keyOf(options.clusterId, kind, ...ids);
  return { kind, ids, key, name, record: candidate, where, ...(readAt !== undefined && { readAt: Number(readAt) }) };
}

/**
 * Returns the kind of a document, from its field `kind` or from the command line. Calls `refuse` if it is missing or
 * unknown, contradicts the command line, or is not for operators to write.
 */
function kindIn(
  fields: Record<string, unknown>,
  options: ReadOptions,
  refuse: (message: string) => undefined,
): Kind | undefined {
  const { expected } = options;
  const statedKind = expected?.kind === 'event' ? undefined : fields['kind'];
  if (statedKind === undefined) {
    if (expected) return expected.kind;
    return refuse('$.kind is missing; set it to Service, Node, MTLSPolicy or another kind');
  }
  if (typeof statedKind !== 'string') return refuse(`$.kind must be a string; found ${JSON.stringify(statedKind)}`);
  const kind = findKind(statedKind);
  if (!kind) {
    try {
      return kindOf(statedKind);
    } catch (thrown) {
      return refuse(`$.kind ${thrown instanceof PhotonError ? thrown.explain() : String(thrown)}`);
    }
  }
  // Two kinds have the title CertificateBinding: the command line decides.
  if (expected && kind !== expected.kind && kinds[kind].title !== kinds[expected.kind].title) {
    return refuse(`$.kind is ${statedKind}, but the command line says ${expected.kind}`);
  }
  const chosen = expected?.kind ?? kind;
  if (!options.anyKind && !isOperatorKind(chosen)) {
    return refuse(
      `$.kind ${statedKind} is written by ${textOf(writerOf(chosen))}, not by an operator; to write it anyway: ${commandLine('apply', { kind: chosen, files: ['FILE'], force: true })}`,
    );
  }
  return chosen;
}

/** Returns the ids from the command line, else from the record. */
function idsIn(kind: Kind, record: Record<string, unknown>, { expected }: ReadOptions): string[] | undefined {
  if (expected?.ids && expected.ids.length === idFields(kind).length) return expected.ids;
  const carried = idFields(kind).every((field) => typeof record[field] === 'string' && record[field] !== '');
  return carried ? idsOf(kind, record as unknown as AnyRecord) : undefined;
}

/** Splits a JSON path such as `$.routes[0]["a b"]`. */
export function segmentsOf(path: string): (string | number)[] {
  const segments: (string | number)[] = [];
  for (const [, name, index, quoted] of path.matchAll(
    /\.([A-Za-z_][A-Za-z0-9_]*)|\[(\d+)\]|\[("(?:[^"\\]|\\.)*")\]/g,
  )) {
    if (name !== undefined) segments.push(name);
    else if (index !== undefined) segments.push(Number(index));
    else if (quoted !== undefined) segments.push(JSON.parse(quoted) as string);
  }
  return segments;
}
