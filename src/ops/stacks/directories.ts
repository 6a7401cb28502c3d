// Finds a place for each relative path of a stack, and sends local directories to the nodes.
// Guarantees: reads no directory for a new writable volume while a local container may write to it. Sends only to nodes
// that may run a service with the directory.
import PQueue from 'p-queue';
import { archiveRoot, singleFile, type VolumeArchive } from '#api/agent-protocol.ts';
import type { ComposeBundle } from '#compose/bundle.ts';
import type { Conversion } from '#compose/convert.ts';
import { type Advice, advise, commandFor, messageFields } from '#model/core/advice.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { ownField } from '#model/core/json.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { type AgentsContext, withAgents } from '#ops/core/agents.ts';
import { compute } from '#ops/core/context.ts';
import type { GrantChange } from '#ops/write/grants.ts';
import { GrantRecords } from '#ops/write/grant-records.ts';
import { nameOf } from '#ops/store/kinds.ts';
import { listKind, readOne } from '#ops/store/read.ts';
import type { SecretsContext } from '#ops/core/secret-values.ts';
import { escapeInvisible } from '#plan/grants/describe-access.ts';
import { listed } from '#model/core/phrases.ts';
import { isWithin } from '#model/core/path.ts';
import { repositoryRoot } from '#model/stacks/git.ts';
import {
  decidePlace,
  type Decision,
  homesOf,
  newlyGranted,
  nodesFor,
  type Place,
  type PlaceFacts,
  type RelativePath,
  withContent,
} from '#plan/stacks/paths.ts';
import { isKept } from '#plan/stacks/deployment-request.ts';
import type { MessageEvent } from '#ops/core/stream.ts';
import { recordsIn } from '#plan/core/entries.ts';
import { isTurnedOff } from './existing.ts';
import type { Basis } from './stored-input.ts';

/** The directories and files of the machine with the compose files, by absolute path. */
export interface LocalDirectories {
  /** Measures the archive of a directory. Throws `invalid_argument` if it is unreadable or too large. */
  measure(path: string): Promise<Omit<VolumeArchive, 'volume'>>;
  /** Reads the archive that `measure` describes, unless the files have changed. */
  read(path: string): AsyncIterable<Uint8Array>;
  /** Checks whether a path is missing; false if that is unknown, as on a disk that is not mounted. */
  isMissing(path: string): Promise<boolean>;
  /** Returns the names of the running containers that may write to a path. */
  writers(path: string): Promise<string[]>;
}

/** The context of operations that deploy. */
export interface StackContext extends AgentsContext, SecretsContext {
  directories: LocalDirectories;
}

/** Checks whether a bundle is from a template or a repository, whose changes replace the files of volumes. */
export function hasVersionedFiles({ directory, machine_id: machineId, template_files: files }: ComposeBundle): boolean {
  return files !== undefined || (machineId === undefined && isWithin(directory, repositoryRoot));
}

/** Packs a file or directory of texts as `LocalDirectories.read` would. Equal files give equal bytes. */
async function archiveOf(files: ComposeBundle['files'], root: string): Promise<Buffer> {
  const archive = (await import('tar-stream')).default.pack();
  const paths = Object.keys(files).filter((key) => isWithin(key, root));
  for (const path of paths.sort()) {
    const { kind, text = '' } = files[path] ?? {};
    const name = archiveRoot + (path === root && kind === 'file' ? `/${singleFile}` : path.slice(root.length));
    if (kind === 'directory') archive.entry({ name: `${name}/`, type: kind, mode: 0o755, mtime: new Date(0) });
    else archive.entry({ name, type: 'file', mode: 0o644, mtime: new Date(0) }, Buffer.from(text));
  }
  archive.finalize();
  const chunks: Buffer[] = [];
  for await (const chunk of archive) chunks.push(chunk as Buffer);
  return Buffer.concat(chunks);
}

/**
 * Returns a reader of directories that prefers the bundle's own content, a template's files or kept archives, and reads
 * all other paths from `local`.
 */
export function withArchives(
  local: LocalDirectories,
  { archives = {}, files, template_files: templateFiles }: Pick<ComposeBundle, 'archives' | 'files' | 'template_files'>,
): LocalDirectories {
  // A template's directory is packed from its files, so that edits count. The limit on depth bounds how many nested
  // archives can repeat one file.
  const isTemplatePath = (path: string): boolean =>
    templateFiles !== undefined && Object.hasOwn(files, path) && path.split('/').length < 16;
  const bytesOf = async (path: string) =>
    isTemplatePath(path)
      ? archiveOf(files, path)
      : Object.hasOwn(archives, path)
        ? Buffer.from(archives[path] ?? '', 'base64')
        : undefined;
  return {
    measure: async (path) => {
      const bytes = await bytesOf(path);
      return bytes ? { sha256: sha256Hex(bytes), bytes: bytes.length } : local.measure(path);
    },
    async *read(path) {
      const bytes = await bytesOf(path);
      yield* bytes ? [bytes] : local.read(path);
    },
    isMissing: (path) => local.isMissing(path),
    writers: async (path) => (isTemplatePath(path) || Object.hasOwn(archives, path) ? [] : local.writers(path)),
  };
}

/**
 * Returns directories of which only the hashes were kept. They measure 0 bytes, so they keep their volumes, and are not
 * sent.
 */
export function keptDirectories(hashes: Readonly<Record<string, string>>): LocalDirectories {
  const refuse = (path: string): never => {
    throw new PhotonError(
      'invalid_argument',
      `the directory ${path.split('/').at(-1)} has no volume, and its files were not kept; nothing was written`,
      {
        next: 'Run stack deploy on the machine that has them',
      },
    );
  };
  return {
    measure: async (path) => ({ sha256: (ownField(hashes, path) as string | undefined) ?? refuse(path), bytes: 0 }),
    read: refuse,
    isMissing: () => Promise.resolve(false),
    writers: () => Promise.resolve([]),
  };
}

/**
 * Reads the smallest archives, up to `maxBytes` in all, in base64 by path. Leaves out those that have changed since
 * they were measured.
 */
export async function readArchives(
  directories: LocalDirectories,
  transfers: readonly Transfer[],
  maxBytes: number,
): Promise<Record<string, string>> {
  const archives: Record<string, string> = {};
  let remainingBytes = maxBytes;
  for (const { archive, path } of transfers.toSorted((a, b) => a.archive.bytes - b.archive.bytes)) {
    if (archive.bytes === 0 || (remainingBytes -= archive.bytes) < 0) continue;
    const read = async (): Promise<Buffer> => {
      const bytes = Buffer.alloc(archive.bytes);
      let at = 0;
      for await (const chunk of directories.read(path)) {
        // Throws if there is more than was measured.
        bytes.set(chunk, at);
        at += chunk.length;
      }
      return bytes;
    };
    const bytes = await read().catch(() => undefined);
    if (bytes && sha256Hex(bytes) === archive.sha256) archives[path] = bytes.toString('base64');
  }
  return archives;
}

/** A local directory, and the nodes that get it. */
interface Transfer extends Pick<RelativePath, 'isWritten' | 'name' | 'path'> {
  archive: VolumeArchive;
  nodes: string[];
}

/** Changed files for a writable volume that has data. */
export interface FileChange extends Transfer {
  isFile: boolean;
  /** The hash of the files that the volume has got. */
  previous: string;
  /** The nodes that are known to have the volume. */
  homes: string[];
}

export interface Placed {
  /** By absolute path. */
  places: Map<string, Place>;
  transfers: Transfer[];
  changes: FileChange[];
  /** Read-only paths whose volume does not have the local files: the name of each path, by its volume. */
  unsent: Map<string, string>;
}

const nodesAtOnce = 8;

/** What decides where the paths of a deployment go. `wasCommit`: the previous files are those of a git commit. */
type PathFacts = PlaceFacts & { basis: Basis; wasCommit: boolean };

/**
 * Chooses a volume or a directory for each relative mount path that was not `found` on a node, and yields messages
 * about that. Returns these places, and the local directories to send. Writes nothing. Throws `invalid_argument` if a
 * directory or its change can't be sent.
 */
export async function* placePaths(
  context: StackContext,
  relative: readonly RelativePath[],
  facts: PathFacts,
  found: ReadonlyMap<string, Place>,
): AsyncGenerator<MessageEvent, Placed> {
  const placed: Placed = { places: new Map(found), transfers: [], changes: [], unsent: new Map() };
  const copied: RelativePath[] = [];
  for (const relativePath of relative.filter(({ path }) => !found.has(path))) {
    const { isWritten, name, path } = relativePath;
    // `copied`: containers get the files without a mount. `filled`: the volume has data already.
    const decision = await compute(context, () => decidePlace(relativePath, facts));
    if (decision.state === 'copied') copied.push(relativePath);
    if (!('place' in decision)) continue;

    if (decision.moved && (await context.directories.isMissing(decision.place.source))) {
      placed.places.set(path, decision.moved);
      yield { type: 'warning', message: `${name} is now ${path}, because ${decision.place.source} no longer exists` };
      continue;
    }

    const comparison = await compareWithLocal(context.directories, relativePath, decision, facts);
    const { isCurrent, local, place, previous } = comparison;
    placed.places.set(path, place);
    if (decision.state === 'filled' && !isWritten) placed.unsent.set(place.source, name);
    if (local && isCurrent) {
      const archive = { volume: place.source, ...local };
      const transfer = { isWritten, name, path, archive, nodes: nodesFor(relativePath, facts) };
      if (previous === undefined) placed.transfers.push(transfer);
      else placed.changes.push({ ...transfer, isFile: place.file === true, previous, homes: homesOf(place, facts) });
    }

    const message = describePlace(relativePath, comparison, facts);
    if (message) yield message;
  }

  if (copied.length > 0 && facts.basis.type !== 'commit') {
    const names = listed(copied.map(({ name }) => name));
    yield { type: 'note', message: `Containers get a copy of ${names}; after an edit, deploy again` };
  }
  const mounted = [...new Set(relative).difference(new Set(copied))];
  yield* await compute(context, () => [...warnOfNested(mounted, placed.places)]);
  return placed;
}

/** The place of a path, and how its content compares with the local files. */
interface Comparison {
  state: Extract<Decision, { place: Place }>['state'];
  place: Place;
  /** The size and hash of the local files; undefined if the place is no volume, or there are none. */
  local: Awaited<ReturnType<typeof measure>>;
  /** Whether the place has the hash of the local files. */
  isCurrent: boolean;
  /** Whether the volume has data without a comparable hash. It then gets that of the local files, for later changes. */
  isBaseline: boolean;
  /** If the local files update those of a volume with data: the hash that the volume had. */
  previous: string | undefined;
}

/** Measures the local files of a path that goes to a volume, and gives the volume their hash if it needs one. */
async function compareWithLocal(
  directories: LocalDirectories,
  path: RelativePath,
  { place: decided, state }: Extract<Decision, { place: Place }>,
  facts: PathFacts,
): Promise<Comparison> {
  const isCommit = facts.basis.type === 'commit';
  const isVolume = state === 'new' || state === 'filled';
  const local = isVolume ? await measure(directories, path, state, isCommit) : undefined;

  // A volume loses its hash when its service is deleted. And the hash of a commit is not comparable with that of an
  // upload, as git packs equal files differently.
  const isComparable = decided.content !== undefined && (!isCommit || facts.wasCommit);
  const isBaseline = state === 'filled' && facts.isVersioned === true && !isComparable && !isKept(facts.basis);
  const isSameKind = (decided.file === true) === (path.kind === 'file');
  const isUpdatable = state === 'filled' && facts.isVersioned === true && isComparable && isSameKind;
  const getsLocalFiles = state === 'new' || isBaseline || isUpdatable;
  const filled = local && getsLocalFiles ? withContent(decided, path, local.sha256) : decided;

  const previous = isUpdatable && filled.content !== decided.content ? decided.content : undefined;
  const isRequired = previous !== undefined && requiresChange(facts.basis, path.path);
  const place = isRequired ? { ...filled, previous_content: previous } : filled;
  return { state, place, local, isCurrent: local?.sha256 === place.content, isBaseline, previous };
}

/** Checks whether a change of a path is the deployment's own, and so must take effect. */
export function requiresChange(basis: Basis, path: string): boolean {
  return basis.type === 'commit' || (basis.type === 'edit' && basis.changed.some((changed) => isWithin(changed, path)));
}

/** Returns what the user should know about the place of a path, if anything. Throws as `warnAboutUnsentChanges`. */
function describePlace(path: RelativePath, comparison: Comparison, facts: PathFacts): MessageEvent | undefined {
  const { isBaseline, isCurrent, local, place, previous, state } = comparison;
  const { isWritten, name } = path;
  const existsLocally = path.kind !== undefined;
  const where =
    state === 'elsewhere' ? `${place.source} (${place.constraint ?? 'on any node'})` : `the volume ${place.source}`;

  if (local && isBaseline)
    return { type: 'warning', message: `${name} is ${where}, which keeps its content. It may differ from these files` };
  if (local && !isCurrent && facts.isVersioned) return warnAboutUnsentChanges(path, facts);
  if (previous !== undefined)
    return { type: 'note', message: `${name} gets the changed files, unless the app has changed its copy` };

  if (facts.basis.type === 'commit') {
    if (!existsLocally || state === 'new' || isCurrent) return undefined;
    const next = 'For files that commits update, add :ro to its mounts';
    return { type: 'warning', message: `${name} is ${where}, which keeps the files of its first deployment. ${next}` };
  }

  if (state === 'new') {
    if (!local) return { type: 'note', message: `${name} is ${where}, which starts empty` };
    const from = facts.isVersioned ? "the stack's files" : 'this machine';
    const filled =
      isWritten && !facts.isVersioned
        ? `filled once from ${from}; later local changes are not sent`
        : `filled from ${from}`;
    return { type: 'note', message: `${name} is ${where}, ${filled}` };
  }

  const mayDiffer = state === 'elsewhere' || (state === 'filled' && !isCurrent);
  if (!existsLocally || !mayDiffer) return undefined;
  return { type: 'note', message: `${name} is ${where} since its first deployment; local changes were not sent` };
}

/**
 * Returns the warning for a writable volume whose files can't be compared with the local ones. Throws
 * `invalid_argument` if the deployment changes them.
 */
function warnAboutUnsentChanges(
  { name, path }: RelativePath,
  { basis, stack }: { basis: Basis; stack: string },
): MessageEvent {
  const problem = `${name} keeps its content: it has changed between a file and a directory, or its first files are unknown`;
  const next = 'To replace that content, add :ro to its mounts';
  const ofApp = advise`${next}: ${commandFor('editStackFile', { stack })}`;
  const refusal = (advice: string | Advice) =>
    new PhotonError('invalid_argument', `${problem}; nothing was written`, { next: advice });
  if (basis.type === 'commit')
    throw refusal(`${next}. To keep it, restore its files in the repository, or remove them`);
  if (requiresChange(basis, path))
    throw refusal(advise`${ofApp}. To keep it in an update of the app, add --prefer own`);
  return { type: 'warning', ...messageFields(advise`${problem}. ${ofApp}`) };
}

/**
 * Reads the nodes, volumes and grants, and whether the caller may grant. Throws `invalid_record` if a volume record of
 * one of the stack's services is invalid: the place of its data is then unknown.
 */
export async function readFacts(
  context: StackContext,
  { services: desired }: Conversion,
): Promise<Pick<PlaceFacts, 'grants' | 'mayGrant' | 'nodes' | 'volumes'>> {
  const records = new GrantRecords(context);
  const volumes = await listKind(context, 'volume');
  const invalid = volumes
    .flatMap((found) => (found.ok ? [] : found.invalid))
    .find(({ ids }) => desired.some(({ name }) => Object.values(ids)[0] === name));
  if (invalid)
    throw new PhotonError(
      'invalid_record',
      `${invalid.key} is invalid, so the place of the stack's data is unknown; nothing was written`,
      {
        next: advise`Fix this record, or start without the data: ${commandFor('releaseVolumes', { slots: ['SERVICE/SLOT'] })}`,
      },
    );
  return {
    nodes: await records.valid('node'),
    volumes: recordsIn(volumes),
    grants: await records.valid('grant'),
    mayGrant: await records.mayGrant(),
  };
}

/**
 * Returns the size and hash of a local file or directory; undefined if there is none. Throws if a local container
 * writes to it. For a volume that is `filled` already, errors are ignored, except in the deployment of a commit.
 */
async function measure(
  directories: LocalDirectories,
  { isWritten, kind, name, path }: RelativePath,
  state: 'new' | 'filled',
  isCommit: boolean,
) {
  if (kind !== 'directory' && kind !== 'file') return undefined;
  // These files are only compared with the volume, not sent. For a commit, that comparison is required.
  if (state === 'filled' && !isCommit) return directories.measure(path).catch(() => undefined);
  const writers = isWritten ? await directories.writers(path) : [];
  if (writers.length === 0) return directories.measure(path);
  throw new PhotonError(
    'invalid_argument',
    `could not send ${name}: a container of this machine writes to it; nothing was written`,
    {
      next: `Stop it, and deploy again: docker stop ${writers.join(' ')}`,
    },
  );
}

/** Throws `invalid_argument` if a grant would newly cover a volume with files that the user has not seen. */
export async function refuseUnsent(
  stack: string,
  grants: readonly GrantChange[],
  placed: Placed,
  basis: Basis,
): Promise<void> {
  const readOnly = placed.transfers.filter(({ isWritten }) => !isWritten);
  const unsent = new Map([...placed.unsent, ...(await findUnseen(readOnly, basis))]);
  // A changed volume keeps its name, so the previous grant has that name too.
  const renewed = grants.map(({ after, service }) => ({ after, service }));
  const changed = await findUnseen(placed.changes, basis);
  const [found] = [...newlyGranted(unsent, grants), ...newlyGranted(changed, renewed)];
  if (!found) return;

  const { name, service, volume } = found;
  const isEdit = basis.type === 'edit';
  const problem = isEdit
    ? `its grant would cover the kept files of ${name}, which any deployer may have written`
    : `${name} is the volume ${volume}, which has other files than this machine, and any deployer may have written them`;
  throw new PhotonError('invalid_argument', `${escapeInvisible(problem)}; nothing was written`, {
    where: nameOf('service', [service]),
    next: isEdit
      ? advise`Get them with ${commandFor('exportStack', { stack })}, check and change them, and run stack deploy`
      : advise`To grant them, deploy once without :ro. To send the local files instead, delete the stack and the volume first: ${commandFor('deleteStack', { stack })}; ${commandFor('deleteVolume', { name: volume })}`,
  });
}

/** Returns the paths that an edit sends with other files than its user has seen: the name of each, by its volume. */
async function findUnseen(transfers: readonly Transfer[], basis: Basis): Promise<Map<string, string>> {
  const unseen = new Map<string, string>();
  if (basis.type !== 'edit') return unseen;
  for (const { archive, name, path } of transfers)
    if (!Object.hasOwn(basis.seen, path) || sha256Hex(await archiveOf(basis.seen, path)) !== archive.sha256)
      unseen.set(archive.volume, name);
  return unseen;
}

/** Warns of each relative path inside another one if they do not share their changes. */
function* warnOfNested(relative: readonly RelativePath[], places: ReadonlyMap<string, Place>): Generator<MessageEvent> {
  const isVolume = ({ path }: RelativePath): boolean => places.get(path)?.source.startsWith('/') === false;
  for (const inner of relative) {
    const outer = relative.find(
      (relative) =>
        relative !== inner && isWithin(inner.path, relative.path) && (relative.isWritten || inner.isWritten),
    );
    if (outer && [inner, outer].some(isVolume))
      yield {
        type: 'warning',
        message: `${inner.name} is a volume of its own: its changes do not appear in ${outer.name}, nor the reverse`,
      };
  }
}

/**
 * Sends the archives to their nodes. A node that gets none causes a warning: only instances there wait for it. For a
 * commit, which no user deploys again, a running node that may accept it later causes `api_unreachable`.
 */
export async function* sendDirectories(
  context: StackContext,
  transfers: readonly Transfer[],
  isCommit: boolean,
): AsyncGenerator<MessageEvent> {
  for (const { archive, name, nodes, path } of transfers.filter((transfer) => transfer.archive.bytes > 0)) {
    const problems = await withAgents(context, async (agents) => {
      const found = new Map<string, PhotonError>();
      const send = (node: string) => () =>
        agents
          .sendArchive(node, archive, () => context.directories.read(path), context.signal)
          .catch((thrown: unknown) => void found.set(node, asPhotonError(thrown)));
      await new PQueue({ concurrency: nodesAtOnce }).addAll(nodes.map(send));
      return [...found].sort(([a], [b]) => (a < b ? -1 : 1));
    });
    for (const [node, error] of problems) {
      const problem = `could not send ${name} to ${node}: ${error.message}`;
      if (isCommit && !isTurnedOff(error) && (await readOne(context, 'liveness', [node])))
        throw new PhotonError('api_unreachable', problem);
      yield {
        type: 'warning',
        message: `${problem}. The controller retries if an instance there needs it, unless it is too large to keep`,
      };
    }
  }
}
