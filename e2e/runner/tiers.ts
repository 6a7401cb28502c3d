// Decides which test files each target of make runs.
import { needsRealParts } from '#e2e/harness/real-parts.ts';

/** `make test-real`: one file for each capability. Keep the whole list under ten minutes on two processors. */
export const capabilities = {
  'containers: start, restart, stop and drain': 'e2e/scenarios/apps/lifecycle.real.test.ts',
  'compose stacks and volumes': 'e2e/scenarios/apps/compose.real.test.ts',
  'images of a registry': 'e2e/scenarios/apps/images.real.test.ts',
  jobs: 'e2e/scenarios/apps/jobs.real.test.ts',
  'routes with HTTPS': 'e2e/scenarios/apps/https.real.test.ts',
  'records written with etcdctl': 'e2e/scenarios/apps/by-hand.real.test.ts',
  'a shell beside a container': 'agent/drivers/docker/debug.real.test.ts',
  'mTLS and policies': 'e2e/scenarios/security/mesh.real.test.ts',
  'names and isolation on a machine': 'e2e/scenarios/security/local.real.test.ts',
  'a compromised node on a secured etcd': 'e2e/scenarios/security/lost-node.real.test.ts',
  'upgrades without a failed call': 'e2e/scenarios/clusters/upgrade.real.test.ts',
  'backup, restore and move of the store': 'e2e/scenarios/clusters/moving.real.test.ts',
  'packages, install, node add and uninstall': 'e2e/machines/install.real.test.ts',
  'an installed cluster, and a reboot': 'e2e/machines/cluster.real.test.ts',
  'grants of host access': 'e2e/machines/attacks/deployer.real.test.ts',
  'several machines and their faults': 'e2e/hosts/hosts.real.test.ts',
};

/** `make test-all` runs these once more, with VIA=api. Keep the whole list under three minutes. */
export const throughApi = [
  ...['debug', 'logs', 'port-forward', 'workers'].map((name) => `e2e/scenarios/apps/${name}.test.ts`),
  'e2e/scenarios/clusters/alerts.test.ts',
  'e2e/scenarios/clusters/nodes.test.ts',
  'e2e/scenarios/security/secrets.test.ts',
];

/** Whether a file, given by its path from the root of the repository, belongs to a tier. */
export const tiers: Readonly<Record<string, (file: string) => boolean>> = {
  npm: (file) => !needsRealParts(file),
  capabilities: (file) => Object.values(capabilities).includes(file),
  api: (file) => throughApi.includes(file),
  real: needsRealParts,
};
