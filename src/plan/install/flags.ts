// Compares the flags of a command that is run again with what its first run has set. Pure.
// Guarantees: a flag that would have no effect is refused, with the way to change that setting. The same command can be
// repeated.
import { commandLine } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { ClusterMeta, Labels, Node } from '#model/core/generated.ts';
import { defaultServiceRange } from '#model/network/service-range.ts';

/** The flags of `install` that only decide about a new cluster or node; absent: not given. */
export interface CreationFlags {
  environment?: string | undefined;
  serviceRange?: string | undefined;
  allowFrom?: readonly string[] | undefined;
  /** False for `--no-ingress`. */
  ingress: boolean;
}

/** Joins values sorted and without duplicates, so that two lists can be compared as text. */
const canonicalList = (values: readonly string[] = []): string => [...new Set(values)].sort().join(' ');

function refusal(flag: string, actual: string, change: string): PhotonError {
  return new PhotonError('invalid_argument', `${flag} would have no effect: ${actual}`, {
    next: `Omit the flag. To change that, ${change}`,
  });
}

const changeRoles = (nodeId: string): string =>
  `set roles with: ${commandLine('readForEdit', { kind: 'node', id: nodeId })}`;

/** Checks whether any flag is given that `refuseInstallFlags` compares with an installed cluster. */
export function hasCreationFlags({ allowFrom, environment, ingress, serviceRange }: CreationFlags): boolean {
  return (allowFrom ?? environment ?? serviceRange) !== undefined || !ingress;
}

/**
 * Throws `invalid_argument` if a flag of a repeated `install` differs from the existing cluster, as it would have no
 * effect. `ingressId`: the id of this node if it has the role ingress, and otherwise undefined.
 */
export function refuseInstallFlags(flags: CreationFlags, meta: ClusterMeta, ingressId: string | undefined): void {
  const settings = [
    ['--environment', flags.environment, 'environment', meta.environment],
    ['--service-range', flags.serviceRange, 'service_range', meta.service_range ?? defaultServiceRange],
    [
      '--allow-from',
      flags.allowFrom && canonicalList(flags.allowFrom),
      'operator_networks',
      canonicalList(meta.operator_networks),
    ],
  ] as const;
  for (const [flag, flagValue, field, actual] of settings) {
    if (flagValue === undefined || flagValue === actual) continue;
    const elsewhere = field === 'environment' ? 'in node-agent.toml of each node, and ' : '';
    const change = `set ${field} ${elsewhere}with: ${commandLine('readForEdit', { kind: 'cluster' })}`;
    throw refusal(
      `${flag} ${flagValue}`,
      `the cluster ${meta.cluster_id} exists, and its ${field} is ${actual || 'empty'}`,
      change,
    );
  }
  if (!flags.ingress && ingressId !== undefined)
    throw refusal(
      '--no-ingress',
      `this machine is node/${ingressId} already, with the role ingress`,
      changeRoles(ingressId),
    );
}

/** Throws `invalid_argument` if the flags for a new node differ from its record, which a join keeps. */
export function refuseNodeFlags(
  { labels = {}, roles }: { labels?: Labels | undefined; roles?: string[] | undefined },
  node: Node,
): void {
  const exists = `node/${node.node_id} exists`;
  if (roles && canonicalList(roles) !== canonicalList(node.roles)) {
    const needsCaddy = roles.includes('ingress') && !node.roles?.includes('ingress');
    const change = `${needsCaddy ? 'install Caddy there (docs/guides/add-machines.md#make-a-node-an-ingress-node), and ' : ''}${changeRoles(node.node_id)}`;
    throw refusal(
      `--roles ${roles.join()}`,
      `${exists}, with the roles: ${canonicalList(node.roles) || 'none'}`,
      change,
    );
  }
  const differingLabels = Object.entries(labels).filter(([name, value]) => node.labels?.[name] !== value);
  if (differingLabels.length > 0)
    throw refusal(
      `--labels ${differingLabels.map((label) => label.join('=')).join()}`,
      `${exists} without them`,
      `run: ${commandLine('labelNode', { node: node.node_id, set: Object.fromEntries(differingLabels) })}`,
    );
}
