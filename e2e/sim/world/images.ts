// The images that the simulated user deploys in a stack. Each has its own version, and a higher version is newer.
import type { AppBehaviour } from '#agent/testing/simulated/machine.ts';
import { sha256Hex } from '#model/core/digest.ts';
import type { ImageAnswer } from '#plan/core/cluster/snapshot.ts';
import type { UnitSpec } from '#platform/ports.ts';

/** An app that `crashes` still migrates its database. No registry responds for an `unpullable` image. */
export type Quality = 'works' | 'slow' | 'crashes' | 'unpullable';

export const migrateCommand = 'migrate';
/** Each app crashes if an environment variable has this value. */
export const fatalValue = 'fatal';

interface Image {
  version: number;
  quality: Quality;
}

export class StackImages {
  /** Called when a container of one of these images starts. */
  onStart = (_spec: UnitSpec, _version: number): void => undefined;
  /** By tag, and by digest. */
  readonly #images = new Map<string, Image>();
  readonly #onUnpullable: (tag: string) => void;
  #version = 0;

  constructor(onUnpullable: (tag: string) => void) {
    this.#onUnpullable = onUnpullable;
  }

  /** Creates the next version, and returns its tag. */
  publish(quality: Quality = 'works'): string {
    const version = ++this.#version;
    const tag = `example/${quality === 'unpullable' ? 'missing' : 'shop'}:${version}`;
    for (const name of [tag, digestOf(tag)]) this.#images.set(name, { version, quality });
    if (quality === 'unpullable') this.#onUnpullable(tag);
    return tag;
  }

  versionOf(image = ''): number | undefined {
    return this.#images.get(image)?.version;
  }

  /** Returns the registry's response for a tag. */
  resolve(tag: string): ImageAnswer {
    if (this.#images.get(tag)?.quality === 'unpullable') return { problem: 'the registry did not respond' };
    return { digest: digestOf(tag) };
  }

  /** Notes the start of a container, and returns what its image makes it do. */
  start(spec: UnitSpec): AppBehaviour {
    const image = this.#images.get(spec.image ?? '');
    if (!image) return {};

    this.onStart(spec, image.version);
    if (spec.args.includes(migrateCommand)) return { exitAfterMs: 1000, exitCode: 0 };
    if (image.quality === 'crashes' || Object.values(spec.env).includes(fatalValue))
      return { healthyAfterMs: 1000, exitAfterMs: 500, exitCode: 1 };
    return image.quality === 'slow' ? { healthyAfterMs: 20_000 } : {};
  }
}

const digestOf = (tag: string): string => `${tag.split(':')[0]}@sha256:${sha256Hex(tag)}`;
