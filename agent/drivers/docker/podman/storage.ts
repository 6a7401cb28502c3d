// Podman's images and volumes, as Docker describes them.
import type Docker from 'dockerode';
import { isNetworkType } from '#model/volumes/network-volumes.ts';
import { fullReference, referenceOf } from '#plan/images/reference.ts';
import { type Apis, failure, type Request } from './requests.ts';
import type { PodmanImage } from './spec.ts';

/** Without an owner, Podman gives a volume to the user of its first container, also a volume with restored data. */
const ownedByRoot = 'uid=0';

/**
 * Expands an image name, but no id. Podman takes `nginx` for any local image whose name ends like that, even from
 * another registry.
 */
const exact = (name: string): string => (/^[0-9a-f]{64}$/.test(name) ? name : fullReference(name));

export function pullImage({ docker }: Apis, request: Request): Promise<unknown> {
  const { fromImage: name } = request.options as { fromImage?: string };
  // An import has the same path.
  if (name === undefined) return docker(request);
  return docker({ ...request, options: { ...request.options, fromImage: referenceOf(exact(name)).name } });
}

/** Reads an image by both APIs: only Podman's own has all fields. */
async function readImage({ docker, libpod }: Apis, name: string): Promise<[Docker.ImageInspectInfo, PodmanImage]> {
  const found = await docker<Docker.ImageInspectInfo>({ method: 'GET', path: `/images/${exact(name)}/json` });
  return [found, await libpod({ method: 'GET', path: `/images/${found.Id.replace('sha256:', '')}/json` })];
}

export async function podmanImage(apis: Apis, name: string): Promise<PodmanImage> {
  return (await readImage(apis, name))[1];
}

export async function inspectImage(apis: Apis, name: string): Promise<object> {
  const [found, { Healthcheck }] = await readImage(apis, name);
  return withDockersNames({ ...found, Config: { ...found.Config, ...(Healthcheck && { Healthcheck }) } });
}

/** Shortens the name of an image as Docker does, which leaves its own registry out. */
const short = (name: string): string => name.replace(/^docker\.io\/(library\/(?=[^/]+$))?/, '');

/**
 * Removes an image by one of its names. Podman also lists other digests, by which it would remove names that the caller
 * has not given.
 */
export async function removeImage({ docker, libpod }: Apis, request: Request, name: string): Promise<unknown> {
  if (name.includes('@')) {
    const images = await libpod<{ Names?: string[] | null }[]>({ method: 'GET', path: '/images/json' });
    if (!images.some(({ Names }) => Names?.map(short).includes(short(name))))
      throw failure(404, `no such image: ${name}`);
  }
  return docker({ ...request, path: `/images/${exact(name)}?` });
}

/** Returns the image with tags and digests as Docker lists them: it has digests only for images from a registry. */
export function withDockersNames<Image extends Pick<Docker.ImageInfo, 'RepoDigests' | 'RepoTags'>>(
  image: Image,
): Image {
  const digests = (image.RepoDigests ?? []).filter((name) => name.includes('@') && !name.startsWith('localhost/'));
  const tags = (image.RepoTags ?? []).filter((name) => !name.includes('@'));
  return { ...image, RepoTags: tags.map(short), RepoDigests: digests.map(short) };
}

/** Creates a volume that root owns. An existing volume stays as it is. */
export function createVolume(
  { docker }: Apis,
  { DriverOpts: options = {}, ...volume }: Docker.VolumeCreateOptions,
): Promise<unknown> {
  // A share has its own owners, and NFS refuses this option.
  const owner = isNetworkType(options['type']) ? {} : { o: [options['o'] ?? [], ownedByRoot].flat().join() };
  return docker({
    method: 'POST',
    path: '/volumes/create',
    options: { ...volume, DriverOpts: { ...options, ...owner } },
  });
}

/** Returns the volume without the option that `createVolume` adds. */
export function asDockersVolume(volume: Docker.VolumeInspectInfo): Docker.VolumeInspectInfo {
  const { UID: uid, o = '', ...options } = volume.Options ?? {};
  if (uid !== '0') return volume;
  const rest = o.split(',').filter((option) => option !== ownedByRoot);
  return { ...volume, Options: { ...options, ...(rest.length > 0 && { o: rest.join() }) } };
}
