// Reads image references. Pure.
import type { Run, ServiceRevision } from '#model/core/generated.ts';

/** Host of Docker Hub in image references. Images without a registry come from there. */
export const hubHost = 'docker.io';

/** Returns the host of an image's registry. */
export function registryHostOf(image: string): string {
  const host = hostIn(image);
  return host === undefined || host === `index.${hubHost}` ? hubHost : host;
}

function hostIn(image: string): string | undefined {
  const [first = '', ...path] = image.split('/');
  return path.length > 0 && (/[.:A-Z]/.test(first) || first === 'localhost') ? first : undefined;
}

/** The result of `referenceOf`. */
export interface ImageReference {
  /** The image without its tag and digest. */
  name: string;
  /** Path of the repository in its registry. */
  path: string;
  /** The default is `latest`. */
  tag: string;
  digest: string | undefined;
}

/** Splits a reference as Docker does: the tag is `latest` by default, and official images are below `library/`. */
export function referenceOf(image: string): ImageReference {
  const [tagged = '', digest] = image.split('@');
  const colon = tagged.lastIndexOf(':');
  const hasTag = colon > tagged.lastIndexOf('/');
  const name = hasTag ? tagged.slice(0, colon) : tagged;
  const host = hostIn(name);
  const path = host === undefined ? name : name.slice(host.length + 1);
  const isOfficial = registryHostOf(name) === hubHost && !path.includes('/');
  return {
    name,
    path: isOfficial ? `library/${path}` : path,
    tag: hasTag ? tagged.slice(colon + 1) : 'latest',
    digest,
  };
}

/** Checks whether a reference is an image id: no registry has such an image, and a user pushes it to nodes. */
export function isImageId(image: string): boolean {
  return /^sha256:[0-9a-f]{64}$/.test(image);
}

/** Checks whether an image has no fixed content: it is neither a digest nor the id of an image that a node has. */
export function isTagged(image: string): boolean {
  return !image.includes('@') && !image.startsWith('sha256:');
}

/**
 * Returns the digest to which the tag of a run spec is pinned, as `NAME@sha256:…`. The pin of another tag does not
 * count.
 */
export function pinnedDigestOf({
  image,
  pinned_image: pin = '',
}: Pick<Run, 'image' | 'pinned_image'>): string | undefined {
  const [tag = '', digest] = pin.split('@');
  return tag === image && isTagged(tag) ? `${referenceOf(tag).name}@${digest}` : undefined;
}

/**
 * Returns the `image_digest` of a revision's assignments and orders; undefined if each node chooses the image for the
 * tag.
 */
export function imageToRun(
  revision: Pick<ServiceRevision, 'built_image' | 'image_digest'> | undefined,
): string | undefined {
  return revision?.built_image ?? revision?.image_digest;
}

/**
 * Returns the canonical reference of an image: with registry, full path, and either digest or tag. An image id stays as
 * it is.
 */
export function fullReference(image: string): string {
  if (image.startsWith('sha256:')) return image;
  const { digest, path, tag } = referenceOf(image);
  return `${registryHostOf(image)}/${path}${digest === undefined ? `:${tag}` : `@${digest}`}`;
}

/** Returns a name that is the same for all tags and digests of a repository. */
export function repositoryOf(image: string): string {
  return fullReference(referenceOf(image).name);
}
