// Describes the container in which a node runs the script of `run.build`. Pure.
// Guarantees: it has no volume, variable or secret of its service, no capability that the service's own containers
// lack, and fixed limits.
import { capabilitiesOf, dockerCapabilities, resolveRun } from '#model/apps/run.ts';
import { sha256Hex } from '#model/core/digest.ts';
import type { VolumeOrder } from '#model/core/generated.ts';
import type { UnitSpec } from '#plan/core/unit.ts';

export const buildLimits = { cpuMillicores: 1000, memoryBytes: 1024 ** 3, processes: 512, minutes: 30 };

/** Returns the name of all builds of a node. So each removes what a crash has left on their bridge. */
export function buildNameOf(nodeId: string): string {
  return `build-${sha256Hex(nodeId).slice(0, 16)}`;
}

/** Returns the spec of a build. */
export function buildSpecOf(
  { image_digest: base, revision = '', run, service }: NonNullable<VolumeOrder['app']>,
  { clusterId, network, nodeId }: { clusterId: string; nodeId: string; network: string },
): UnitSpec {
  const { cpuMillicores, memoryBytes, processes } = buildLimits;
  const { sandbox } = resolveRun(run);
  const name = buildNameOf(nodeId);
  return {
    order: name,
    labels: { cluster: clusterId, node: nodeId, service, instance: name, revision },
    image: base ?? run.image ?? '',
    // One stream keeps the order of its lines.
    command: ['/bin/sh', '-ec', `exec 2>&1; ${run.build?.script}`],
    args: [],
    env: {},
    user: '0',
    volumes: [],
    network,
    cpuMillicores,
    memoryBytes,
    sandbox: {
      capAdd: capabilitiesOf({ sandbox }).filter((capability) => dockerCapabilities.includes(capability)),
      noNewPrivileges: sandbox.no_new_privileges,
      pidsLimit: processes,
      readOnlyRoot: false,
    },
    container: { attached: true },
  };
}
