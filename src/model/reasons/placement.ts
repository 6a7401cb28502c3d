// Reasons that are about placement: why a node can't run one more instance, and why no node does.
import { bytesText, cpusText } from '#model/bytes.ts';
import { row } from './row.ts';

export const placementReasons = {
  /**
   * `nodes`: how many there are; `lacks`: what some of them lack; `node`: the only one that would do, because of the data in `volume` or
   * because the operator placed the instance there; `task`: of a job. `faulty`: a node that a fault keeps from taking instances.
   */
  no_node: row(
    { nodes: 'number?', lacks: 'texts', node: 'text?', volume: 'text?', joins: 'text?', task: 'number?', faulty: 'text?' },
    ({ joins, nodes = 0, lacks, node, volume }) => {
      if (joins !== undefined) return `it waits for node ${node}, where it joins ${joins}: ${lacks.join('; ')}`;
      if (node !== undefined)
        return `it waits for node ${node}, ${volume === undefined ? 'where it was placed by hand' : 'which has its data'}: ${lacks.join('; ')}`;
      return nodes === 0
        ? 'no node fits: the cluster has none'
        : `none of ${nodes} ${nodes === 1 ? 'node' : 'nodes'} fits: ${lacks.join(', ')}`;
    },
  ),
  /** `volumes`: the data that it needs, such as `app/0 on node-1`. */
  data_apart: row({ volumes: 'texts' }, ({ volumes }) => `its volumes have data on different nodes: ${volumes.join(', ')}`),
  /** `volumes`: such as `db-data on node-1`. `volume`: the service and slot. */
  data_unrecorded: row(
    { volumes: 'texts', nodes: 'texts', volume: 'text' },
    ({ volumes }) => `nodes report data that no record names: ${volumes.join(', ')}`,
  ),
  data_unreported: row(
    { nodes: 'texts', volume: 'text' },
    ({ nodes }) => `nodes may have its data, as they have not reported their volumes since the store was restored: ${nodes.join(', ')}`,
  ),
  /** `slots`: as `SERVICE/SLOT`. `problem`: why the step waits. */
  rebalancing: row(
    { slots: 'texts', from: 'text', to: 'text', problem: 'text?' },
    ({ from, problem, slots, to }) =>
      `a rebalance moves ${slots.join(', ')} from ${from} to ${to}${problem ? `; it waits: ${problem}` : ''}`,
  ),
  // One node.
  node_closed: row({ node: 'text', problem: 'text' }, ({ node, problem }) => `${node} ${problem}`),
  driver_missing: row({ node: 'text', driver: 'text' }, ({ node, driver }) => `${node} does not run the driver ${driver}`),
  policy_excludes: row(
    { node: 'text', rule: 'text', value: 'text' },
    ({ node, rule, value }) => `the policy of ${node} refuses ${value} (policy.${rule})`,
  ),
  data_elsewhere: row({ node: 'text' }, ({ node }) => `${node} does not have its data`),
  copy_in_way: row({ node: 'text', volume: 'text' }, ({ node, volume }) => `${node} has an outdated or incomplete copy of ${volume}`),
  image_elsewhere: row({ node: 'text' }, ({ node }) => `${node} does not have its image`),
  roles_missing: row({ node: 'text', roles: 'texts' }, ({ node, roles }) => `${node} lacks the role ${roles.join(' and ')}`),
  /** `facts`: what the constraint reads of the node, such as `labels: zone=a`. */
  constraint_unmet: row(
    { node: 'text', constraint: 'text', facts: 'texts' },
    ({ node, constraint, facts }) => `${node} does not meet ${constraint}: it has ${facts.join(' and ')}`,
  ),
  constraint_failed: row(
    { node: 'text', constraint: 'text', problem: 'text' },
    ({ node, constraint, problem }) => `could not evaluate ${constraint} for ${node}: ${problem}`,
  ),
  /** `beside`: the service that the node must run. `apart`: the one that it must not. */
  affinity_unmet: row({ node: 'text', beside: 'text?', apart: 'text?' }, ({ node, beside, apart }) =>
    apart === undefined ? `${node} does not run ${beside}, which must be beside it` : `${node} runs ${apart}, which must not be beside it`,
  ),
  architecture_missing: row(
    { node: 'text', arch: 'text', architectures: 'texts' },
    ({ node, arch, architectures }) => `${node} is ${arch}, and the image is only for ${architectures.join(', ')}`,
  ),
  no_free_port: row({ node: 'text', port: 'number?', user: 'text?' }, ({ node, port, user }) =>
    port === undefined
      ? `${node} has no free port for it`
      : `port ${port} on ${node} is ${user === undefined ? 'in use' : `used by ${user}`}`,
  ),
  /** CPU in millicores, memory in bytes; only what is short. */
  capacity_short: row(
    {
      node: 'text',
      cpu: 'number?',
      cpu_free: 'number?',
      cpu_requested: 'number?',
      memory: 'number?',
      memory_free: 'number?',
      memory_requested: 'number?',
    },
    ({
      node,
      cpu,
      cpu_free: cpuFree = 0,
      cpu_requested: cpuRequested = 0,
      memory,
      memory_free: memoryFree = 0,
      memory_requested: memoryRequested = 0,
    }) => {
      const lacks = [
        ...(cpu === undefined ? [] : [`${cpuFree / 1000} of ${cpusText(cpu)} free, ${cpuRequested / 1000} desired`]),
        ...(memory === undefined
          ? []
          : [`${bytesText(memoryFree)} of ${bytesText(memory)} of memory free, ${bytesText(memoryRequested)} desired`]),
      ];
      return `${node} has too little room: ${lacks.join('; ')}`;
    },
  ),
  pool_unknown: row({ node: 'text', pool: 'text' }, ({ node, pool }) => `${node} has no pool ${pool}`),
  pool_unmounted: row({ node: 'text', pool: 'text' }, ({ node, pool }) => `the pool ${pool} of ${node} is not mounted`),
  /** In bytes. `free`: at most the size of the pool, less the stated sizes of its volumes. */
  pool_full: row(
    { node: 'text', pool: 'text', free: 'number?', needed: 'number?' },
    ({ node, pool, free, needed }) =>
      `the pool ${pool} of ${node} has too little room: ${bytesText(free)} free, ${bytesText(needed)} desired`,
  ),
  node_full: row(
    { node: 'text', instances: 'number', max_per_node: 'number' },
    ({ node, instances, max_per_node: most }) => `${node} has ${instances} of it already; max_per_node is ${most}`,
  ),
} as const;
