// Deploys a kept deployment of one stack to a clone, with its files, variables and images.
// Guarantees: reads only the original. No path of a machine is mounted: the clone has volumes in their place.
import type { Service } from '#model/core/generated.ts';
import { ownField } from '#model/core/json.ts';
import type { AgentsContext } from '#ops/core/agents.ts';
import type { SecretsContext } from '#ops/core/secret-values.ts';
import { readRecords } from '#ops/store/read.ts';
import type { Written } from '#ops/store/written.ts';
import { parse } from '#ops/write/parsers.ts';
import { requestedRecordOf, withPin } from '#plan/databases/kept-image.ts';
import { pinnedDigestOf } from '#plan/images/reference.ts';
import { renamedSettings } from '#plan/stacks/clones.ts';
import { servicesIn } from '#plan/stacks/deployment-records.ts';
import type { RelativePath } from '#plan/stacks/paths.ts';
import { cloneRefused, confine } from './confine.ts';
import { deployBundle } from './deploy.ts';
import { findDeployedArchive, type FoundArchive } from './deployed-files.ts';
import { keptDirectories, type LocalDirectories } from './directories.ts';
import type { StackEvent } from './events.ts';
import { readContent, recordOrEmpty } from './record.ts';

type CopyContext = AgentsContext & SecretsContext;

/** A deployment of the stack `from`, for the clone `name`. */
interface Copy {
  from: string;
  deployment: number;
  name: string;
}

/**
 * Reads a deployment as a clone gets it. Writes nothing. Throws as `readContent`, and `invalid_argument` for what a
 * clone cannot have.
 */
export async function readCopy(context: CopyContext, { deployment: number, from, name }: Copy) {
  const record = await recordOrEmpty(context, from);
  const kept = await readContent(context, record, number);
  const { bundle, directories: hashes, overrides = {}, variables } = kept.content;
  const convertFor = (stack: string) =>
    parse(context, 'compose', bundle, {
      stack,
      clusterVariables: variables,
      isDeployment: true,
      built: new Set(Object.keys(bundle.built ?? {})),
    });
  const [original, converted] = [await convertFor(from), await convertFor(name)];

  const recordNames = new Map([...converted.project.services].map(([inClone, service]) => [service, inClone]));
  const names = new Map([...original.project.services].map(([own, service]) => [own, recordNames.get(service) ?? own]));

  const reader = { ...context, directories: keptDirectories(hashes) };
  const archives = new Map<string, FoundArchive>();
  for (const [path, sha256] of Object.entries(hashes)) {
    const archive = await findDeployedArchive(reader, record, kept, sha256);
    if (archive) archives.set(path, archive);
  }

  // The backup has the content of a directory to which the app writes.
  const lacking = converted.relative.filter(
    ({ kind, mayBeCopied, path }) => kind && !mayBeCopied && !archives.has(path),
  );
  const { data = [], lost = [] } = Object.groupBy(lacking, ({ isWritten, kind }) =>
    isWritten && kind === 'directory' ? 'data' : 'lost',
  );
  if (lost.length > 0)
    throw cloneRefused(
      name,
      lost.map((path) => `the files of ${path.name} are only on a node`),
    );
  const services = converted.services.map((service) => withoutMounts(service, converted.relative));
  await confine(context, { stack: name, clone: { of: from } }, services);

  const files = Object.entries(bundle.files).filter(([path]) => !data.some((relative) => relative.path === path));
  // A built image without a name of its own is named after its stack.
  const imageNames = new Map(original.builds.map(({ image }, index) => [image, converted.builds[index]?.image]));
  const withImageNames = <T>(byImage: Record<string, T> = {}): Record<string, T> =>
    Object.fromEntries(Object.entries(byImage).map(([image, value]) => [imageNames.get(image) ?? image, value]));
  return {
    ...renamedSettings({ from, to: name, names }, { overrides, variables }),
    bundle: {
      ...bundle,
      files: Object.fromEntries(files),
      built: withImageNames(bundle.built),
      image_volumes: withImageNames(bundle.image_volumes),
    },
    directories: directoriesOf(hashes, archives),
    images: await readImages(context, servicesIn(kept.deployment.services), names),
  };
}

/** Leaves out the mounts of relative paths, which become volumes. */
function withoutMounts(service: Service, relative: readonly RelativePath[]): Service {
  const volumes = service.run?.volumes?.filter(({ source }) => !relative.some(({ path }) => path === source)) ?? [];
  return { ...service, run: { ...service.run, volumes } };
}

function directoriesOf(hashes: Record<string, string>, archives: ReadonlyMap<string, FoundArchive>): LocalDirectories {
  const kept = keptDirectories(hashes);
  return {
    ...kept,
    measure: async (path) => ({ ...(await kept.measure(path)), bytes: archives.get(path)?.bytes ?? 0 }),
    read: (path) => archives.get(path)?.read() ?? kept.read(path),
  };
}

/** Returns the images of a deployment's services as `TAG@DIGEST`, by the names that they have in the clone. */
async function readImages(context: CopyContext, services: Map<string, Service>, names: ReadonlyMap<string, string>) {
  const images = new Map<string, string>();
  for (const service of services.values()) {
    // An automatic update has changed only the revision.
    const revision = requestedRecordOf(service, await readRecords(context, 'revision', [service.name]));
    const pin = withPin(service, revision?.image_digest ?? pinnedDigestOf(service.run ?? {})).run?.pinned_image;
    const name = names.get(service.name);
    if (pin !== undefined && name !== undefined) images.set(name, pin);
  }
  return images;
}

/**
 * Deploys a deployment of another stack to an existing clone, in place of its files and variables. Returns as
 * `deployStack`, and throws as it and `readCopy`.
 */
export async function* deployCopy(context: CopyContext, copy: Copy): AsyncGenerator<StackEvent, Written[]> {
  const { bundle, directories, images, overrides, variables } = await readCopy(context, copy);
  const record = await recordOrEmpty(context, copy.name);
  const removed = (record.variables?.names ?? []).filter((name) => ownField(variables, name) === undefined);
  // The clone would take any other host name from the original.
  const ownOverrides = Object.entries(overrides).map(([service, { routes, ...others }]) => {
    const replaced = routes?.filter(({ host }) => record.clone?.replaced_hosts?.includes(host)) ?? [];
    return [service, replaced.length > 0 ? { ...others, routes: replaced } : others] as const;
  });

  const input = {
    stack: copy.name,
    bundle,
    keepImages: true,
    prune: true,
    origin: { type: 'clone', subject: `deployment ${copy.deployment} of ${copy.from}` } as const,
    setVariables: { ...Object.fromEntries(removed.map((name) => [name, null])), ...variables },
  };
  const basis = { type: 'rollback', images, overrides: Object.fromEntries(ownOverrides) } as const;
  const deploying = deployBundle({ ...context, directories }, input, basis);
  // The user has seen the findings and the notes with the original.
  for (let step = await deploying.next(); ; step = await deploying.next()) {
    if (step.done) return step.value;
    const event = step.value;
    if (event.type === 'finding' ? event.effect === 'refused' : event.type !== 'note') yield event;
  }
}
