// Reasons that are about placement: why a node can't run one more instance, and why no node does.
import { advise, commandFor } from '#model/core/advice.ts';
import { deployersAdvice } from '#model/grants/reasons.ts';
import { bytesText, cpusText } from '#model/core/bytes.ts';
import { tieText } from '#model/core/phrases.ts';
import { fact, row } from '#model/core/reason-row.ts';
import { deleteCommand } from '#model/core/commands.ts';
import { adviceOnShare, describeShare } from './shares.ts';

export const placementReasons = {
  /**
   * `nodes`: how many there are; `lacks`: what some of them lack; `node`: the only one that would do, because of the
   * data in `volume` or because the operator placed the instance there; `task`: of a job. `faulty`: a node that a fault
   * keeps from taking instances. `rule`: the setting that prevents it, if more capacity would not help.
   */
  no_node: row(
    {
      nodes: 'number?',
      lacks: 'texts',
      node: 'text?',
      volume: 'text?',
      joins: 'text?',
      task: 'number?',
      faulty: 'text?',
      rule: 'text?',
    },
    ({ joins, nodes = 0, lacks, node, volume }) => {
      if (joins !== undefined) return `it waits for node ${node}, where it joins ${joins}: ${lacks.join('; ')}`;
      if (node !== undefined)
        return `it waits for node ${node}, ${volume === undefined ? 'where it was placed by hand' : 'which has its data'}: ${lacks.join('; ')}`;
      return nodes === 0
        ? 'no node fits: the cluster has none'
        : `none of ${nodes} ${nodes === 1 ? 'node' : 'nodes'} fits: ${lacks.join(', ')}`;
    },
    (_, { faulty, rule }) => {
      if (faulty !== undefined)
        return advise`repair ${faulty}: ${commandFor('explainSubject', { subject: `node/${faulty}` })} says how; or add a node that fits`;
      if (rule === 'deployers') return deployersAdvice;
      if (rule === 'max_per_node') return 'add a node: placement.max_per_node allows no more on the present ones';
      if (rule === 'share')
        return 'add a node, run fewer instances of the stack, or ask an operator to raise its share: see docs/guides/resource-limits.md#give-a-stack-a-quota';
      return 'free capacity on a node, add a node, or ask for less: lower its limits of CPU and memory, or change its placement or ports';
    },
  ),
  no_matching_node: row(
    {},
    () => 'it runs on each node that matches its placement and its driver, and there is none',
    ({ edit }) => advise`give a node the roles and labels that placement names, or change it: ${edit}`,
  ),
  /** `problem`: why the instance of a global service does not fit on its node. */
  node_unfit: row(
    { node: 'text', problem: 'text' },
    ({ node, problem }) => `its instance on node ${node} cannot start: ${problem}`,
    ({ edit }) => advise`fix that on the node, or exclude the node with placement: ${edit}`,
  ),
  moves_soon: row(
    { instance: 'text', node: 'text', problem: 'text' },
    ({ instance, node, problem }) => `node ${node} ${problem}: ${instance} moves unless the node recovers`,
    advise`repair the node: ${commandFor('clusterStatus')} shows its conditions`,
  ),
  pinned: row(
    { instance: 'text', node: 'text' },
    ({ instance, node }) => `${instance} stays with node ${node}, which is failed: ${tieText(undefined)}`,
    ({ instance }) => advise`repair the node, or have the instance replaced elsewhere: ${deleteCommand(instance)}`,
  ),
  /** `use`: such as `publishes ports`. `problem`: what keeps it from starting there, or would move another instance. */
  bound_to_node: row(
    { node: 'text', use: 'text', problem: 'text' },
    ({ node, problem, use }) => `it stays on node ${node}, because it ${use}: ${problem}`,
    ({ edit }, { node }) =>
      advise`fix that, or wait until it ends; to move it instead, exclude the node in placement: ${edit}; or drain it: ${commandFor('drainNode', { node })}`,
  ),
  /** `problem`: why it was no longer bound; absent if it has followed its data or another service. */
  left_node: row(
    { slot: 'number', from: 'text', to: 'text', at: 'text', use: 'text', problem: 'text?' },
    ({ at, from, problem, slot, to, use }) =>
      `slot ${slot} now ${use} on ${to}, and no longer on ${from}${problem === undefined ? '' : `, because ${problem}`} (${at})`,
    ({ edit }, { from, to }) =>
      advise`use the address of ${to} from now on; or move it back with the constraint node.id==${from}: ${edit}`,
    'notice',
  ),
  // One node.
  node_closed: fact({ node: 'text', problem: 'text' }, ({ node, problem }) => `${node} ${problem}`),
  driver_missing: fact(
    { node: 'text', driver: 'text' },
    ({ node, driver }) => `${node} does not run the driver ${driver}`,
  ),
  userns_excludes: fact(
    { node: 'text', setting: 'text' },
    ({ node, setting }) => `Docker on ${node} has userns-remap, which does not allow ${setting}`,
  ),
  policy_excludes: fact(
    { node: 'text', rule: 'text', value: 'text' },
    ({ node, rule, value }) => `the policy of ${node} refuses ${value} (policy.${rule})`,
  ),
  data_elsewhere: fact({ node: 'text' }, ({ node }) => `${node} does not have its data`),
  copy_in_way: fact(
    { node: 'text', volume: 'text' },
    ({ node, volume }) => `${node} has an outdated or incomplete copy of ${volume}`,
  ),
  image_elsewhere: fact({ node: 'text' }, ({ node }) => `${node} does not have its image`),
  roles_missing: fact(
    { node: 'text', roles: 'texts' },
    ({ node, roles }) => `${node} lacks the role ${roles.join(' and ')}`,
  ),
  /** `facts`: what the constraint reads of the node, such as `labels: zone=a`. */
  constraint_unmet: fact(
    { node: 'text', constraint: 'text', facts: 'texts' },
    ({ node, constraint, facts }) => `${node} does not meet ${constraint}: it has ${facts.join(' and ')}`,
  ),
  constraint_failed: row(
    { node: 'text', constraint: 'text', problem: 'text' },
    ({ node, constraint, problem }) => `could not evaluate ${constraint} for ${node}: ${problem}`,
    ({ edit }) =>
      advise`correct the expression, and test for a label before reading it, as in has(node.labels.zone) && node.labels.zone == "a": ${edit}`,
  ),
  /** `beside`: the service that the node must run. `apart`: the one that it must not. */
  affinity_unmet: row(
    { node: 'text', beside: 'text?', apart: 'text?' },
    ({ node, beside, apart }) =>
      apart === undefined
        ? `${node} does not run ${beside}, which must be beside it`
        : `${node} runs ${apart}, which must not be beside it`,
    ({ service }) =>
      advise`place its instances again, unless they are bound to their nodes: ${commandFor('restartService', { service })}`,
  ),
  architecture_missing: fact(
    { node: 'text', arch: 'text', architectures: 'texts' },
    ({ node, arch, architectures }) => `${node} is ${arch}, and the image is only for ${architectures.join(', ')}`,
  ),
  no_free_port: fact({ node: 'text', port: 'number?', user: 'text?' }, ({ node, port, user }) =>
    port === undefined
      ? `${node} has no free port for it`
      : `port ${port} on ${node} is ${user === undefined ? 'in use' : `used by ${user}`}`,
  ),
  /** CPU in millicores, memory in bytes; only what is short. */
  capacity_short: fact(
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
  pool_unknown: fact({ node: 'text', pool: 'text' }, ({ node, pool }) => `${node} has no pool ${pool}`),
  pool_union: fact(
    { node: 'text', pool: 'text' },
    ({ node, pool }) => `the pool ${pool} of ${node} is a mergerfs union, which takes no database`,
  ),
  /** In bytes. `free`: at most the size of the pool, less the stated sizes of its volumes. */
  pool_full: fact(
    { node: 'text', pool: 'text', free: 'number?', needed: 'number?' },
    ({ node, pool, free, needed }) =>
      `the pool ${pool} of ${node} has too little room: ${bytesText(free)} free, ${bytesText(needed)} desired`,
  ),
  share_exceeded: row(
    { pool: 'text', share: 'number', stack: 'text?', what: 'text' },
    ({ what, ...share }) => `${what} would exceed ${describeShare(share)}`,
    (_, share) => adviceOnShare(share),
  ),
  node_full: fact(
    { node: 'text', instances: 'number', max_per_node: 'number' },
    ({ node, instances, max_per_node: maxPerNode }) =>
      `${node} has ${instances} of it already; max_per_node is ${maxPerNode}`,
  ),
} as const;
