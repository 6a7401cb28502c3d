// Which images a node's processor runs.
import type { Node } from '#model/core/generated.ts';

/** A 64-bit machine also runs the images of its 32-bit predecessor. */
const predecessors: ReadonlyMap<string, string> = new Map(Object.entries({ amd64: '386', arm64: 'arm' }));

/** Checks whether an image is known to have no architecture that a node runs. */
export function lacksArchitecture(
  { arch }: Pick<Node, 'arch'>,
  imageArchitectures: readonly string[] | undefined,
): boolean {
  return (
    arch !== undefined &&
    imageArchitectures !== undefined &&
    !imageArchitectures.some((architecture) => architecture === arch || architecture === predecessors.get(arch))
  );
}
