// Rules for the record of a node.
import { isUnspecified } from '#model/core/address.ts';
import type { Node } from '#model/core/generated.ts';
import type { Refuse } from '#model/core/problem.ts';

export function checkNode(node: Node, refuse: Refuse): void {
  if (isUnspecified(node.ip))
    refuse('$.ip', node.ip, 'address', `must be an address that other nodes can reach; found ${node.ip}`);
  const range = node.port_range;
  if (range && range.from > range.to) {
    refuse('$.port_range', range, 'range', `from must not be above to; found ${range.from} to ${range.to}`);
  }
}
