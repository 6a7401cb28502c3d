// Finds the nodes that have a pushed or built image.
import type { OpContext } from '#ops/core/context.ts';
import { readRecords } from '#ops/store/read.ts';

/** Returns the ids of the nodes that report the image with this id, also to a user with a role for stacks. */
export async function nodesWithImage(
  context: Pick<OpContext, 'clusterId' | 'stackView' | 'store'>,
  id: string,
): Promise<string[]> {
  if (context.stackView) return context.stackView.nodesWithImage(id);
  return (await readRecords(context, 'node')).flatMap(({ images, node_id: node }) =>
    images?.includes(id) ? node : [],
  );
}
