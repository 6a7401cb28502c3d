// Converts a bundle of compose files to records.
import type { ComposeBundle } from '#compose/bundle.ts';
import type { ComposeInput, Conversion } from '#compose/convert.ts';
import { groupFindings } from '#compose/file/findings.ts';
import type { ImageVolumes } from '#compose/implied-volumes.ts';
import { advise, commandFor, messageFields } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Service } from '#model/core/generated.ts';
import { ownField } from '#model/core/json.ts';
import { checkStackName } from '#model/stacks/rules.ts';
import { checkCount } from '#ops/write/admission.ts';
import type { OpContext } from '#ops/core/context.ts';
import { parse } from '#ops/write/parsers.ts';
import { documentOf } from '#ops/store/read.ts';
import { builtImagesOf, withBuiltImage } from '#plan/stacks/built-images.ts';
import { awaitedOf } from '#plan/stacks/deploy.ts';
import type { FindingEvent } from './events.ts';
import type { MessageEvent } from '#ops/core/stream.ts';

/** The input of `convertBundle`. */
export interface ConvertInput {
  bundle: ComposeBundle;
  /** The stack that all services belong to. */
  stack?: string | undefined;
}

type ParseContext = Pick<OpContext, 'parse' | 'principal'>;

/** The input of `beginConversion`. `known`: deployed services, whose notes about jobs are not repeated. */
type ConversionInput = ConvertInput &
  Pick<ComposeInput, 'backupOverrides' | 'clusterVariables' | 'isDeployment' | 'overrides' | 'ownSecrets'> & {
    known?: readonly Service[];
  };

/** What the nodes have for the services of a deployment. */
export type Placement = Pick<ComposeInput, 'attached' | 'built' | 'places' | 'routedLabels' | 'taken'>;

/** A conversion without a placement, and what is needed to repeat it with one. */
export interface Unplaced {
  conversion: Conversion;
  convertWith: (placement: Placement) => Promise<Conversion>;
  /** The ids of built images, by name. */
  built: ReadonlyMap<string, string>;
}

/**
 * Yields the findings and returns the records. Throws `invalid_argument` for an invalid name or bundle, and
 * `invalid_record` after the findings if a key is refused.
 */
export async function* convertRecords(
  context: ParseContext,
  { bundle, stack }: ConvertInput,
): AsyncGenerator<FindingEvent, Conversion> {
  const unplaced = yield* beginConversion(context, { bundle, stack }, []);
  return yield* finishConversion(unplaced);
}

/**
 * Converts compose files without facts from the nodes, and returns the result with a function that repeats it with
 * them. `running`: the stack's deployed services. If a key is refused, it yields the findings and throws as
 * `convertRecords`.
 */
export async function* beginConversion(
  context: ParseContext,
  {
    backupOverrides,
    bundle,
    clusterVariables = {},
    isDeployment = false,
    known = [],
    overrides,
    ownSecrets = [],
    stack,
  }: ConversionInput,
  running: readonly Service[],
): AsyncGenerator<FindingEvent, Unplaced> {
  if (stack !== undefined) checkStackName(stack);
  // Loaded on demand: the schema of compose files is large.
  const { checkBundle, imagesOf, hasRefusedKey } = await import('#compose/bundle.ts');
  checkBundle(bundle);

  const built = new Map([...builtImagesOf(running), ...Object.entries(bundle.built ?? {})]);
  const input = {
    built: new Set(built.keys()),
    isDeployment,
    knownJobs: new Set(known.filter((service) => awaitedOf(service) === 'run').map(({ name }) => name)),
    clusterVariables,
    backupOverrides,
    overrides,
    ownSecrets,
    ...(stack !== undefined && { stack }),
  };
  // This pass only finds the images: the conversion needs the volumes that they declare.
  const first = await parse(context, 'compose', bundle, input);
  checkCount(context, first.services.length);

  const imageVolumes = volumesByImage(bundle, imagesOf(first), running);
  const convertWith = (placement: Placement) =>
    parse(context, 'compose', bundle, { ...input, imageVolumes, ...placement });
  const conversion = await convertWith({});
  if (hasRefusedKey(conversion)) yield* checkFindings(conversion);
  return { conversion, convertWith, built };
}

/**
 * Repeats the conversion with the facts from the nodes, if there are any, and yields its findings. Returns the records,
 * with ids in place of the names of built images. Throws as `convertRecords`.
 */
export async function* finishConversion(
  unplaced: Unplaced,
  placement?: Placement,
): AsyncGenerator<FindingEvent, Conversion> {
  const conversion = placement ? await unplaced.convertWith(placement) : unplaced.conversion;
  yield* checkFindings(conversion);

  // Only images that the files build get an id: a deployer could have planted others in the running services.
  const ids = new Map([...unplaced.built].filter(([name]) => conversion.builds.some(({ image }) => image === name)));
  return { ...conversion, services: conversion.services.map((service) => withBuiltImage(service, ids)) };
}

async function* checkFindings(conversion: Conversion): AsyncGenerator<FindingEvent> {
  const { hasRefusedKey } = await import('#compose/bundle.ts');
  for (const finding of groupFindings(conversion.findings)) yield { type: 'finding', ...finding };
  if (hasRefusedKey(conversion))
    throw new PhotonError('invalid_record', 'the compose files have keys that are refused; nothing was written');
}

/** Returns, for each image, the volumes that it declares, and the running services that keep such volumes. */
function volumesByImage(
  bundle: ComposeBundle,
  images: readonly string[],
  running: readonly Service[],
): Map<string, ImageVolumes> {
  const keptBy = running.filter(({ run }) => run?.image_volumes !== undefined).map(({ name }) => name);
  const volumesOfImage = (image: string): ImageVolumes => ({
    paths: ownField(bundle.image_volumes ?? {}, image) as string[] | undefined,
    keptBy,
  });
  return new Map(images.map((image) => [image, volumesOfImage(image)]));
}

/**
 * Converts a compose file. Returns documents for `applyDocuments`. Needs no cluster, so the context may be empty.
 * Throws as `convertRecords`.
 * @role viewer for stacks
 */
export async function* convertBundle(
  context: Partial<OpContext>,
  input: ConvertInput,
): AsyncGenerator<FindingEvent | MessageEvent, Record<string, unknown>[]> {
  const { secrets, services } = yield* convertRecords(context, input);
  if (services.some(({ run }) => Object.keys(run?.env ?? {}).length > 0))
    yield {
      type: 'warning',
      message: 'Every reader of the store sees run.env of these records; stack deploy encrypts the variables instead',
    };
  if (secrets.length > 0) yield { type: 'warning', message: 'Before you apply the records, create their secrets:' };
  for (const { name, path = '-' } of secrets)
    yield {
      type: 'warning',
      ...messageFields(advise`  ${commandFor('createSecret', { name, stack: input.stack, file: path })}`),
    };
  if (input.stack === undefined && services.length > 1)
    yield {
      type: 'warning',
      message: 'These services share no network, so their calls may need policies; to avoid that, add --stack NAME',
    };
  return services.map(serviceDocument).map(({ mod_revision: _none, ...document }) => document);
}

/** Returns the document of a service. One without ports needs no protocol either. */
function serviceDocument(record: Service): Record<string, unknown> {
  const document = documentOf('service', { record, modRevision: 0 });
  const { ports: _ports, protocol: _protocol, ...portless } = document;
  return Object.keys(record.ports).length === 0 ? portless : document;
}
