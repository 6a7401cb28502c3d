// Decides which test files each target of make runs.
import { globSync, statSync } from 'node:fs';
import { relative, resolve } from 'node:path';
import { needsRealParts } from '#e2e/harness/real-parts.ts';

/** `make test-real`: one file for each capability. Keep the whole list under ten minutes on two processors. */
export const capabilities = {
  'containers: start, restart, stop and drain': 'e2e/scenarios/apps/lifecycle.real.test.ts',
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
  'install, node add, stacks, moves, volume backups and a reboot': 'e2e/machines/systems/debian-13.real.test.ts',
  databases: 'e2e/machines/databases.real.test.ts',
  'the dashboard in a browser': 'e2e/scenarios/apps/dashboard.real.test.ts',
  'grants of host access': 'e2e/machines/attacks/deployer.real.test.ts',
};

/** Whether a file runs on emulated machines. Only `make test-vm` runs these. */
export const needsVm = (file: string): boolean => file.startsWith('e2e/vm/');

/** Whether a file, given by its path from the root of the repository, belongs to a tier. */
const tiers = new Map<string, (file: string) => boolean>([
  ['npm', (file) => !needsRealParts(file) && !needsVm(file)],
  ['capabilities', (file) => Object.values(capabilities).includes(file)],
  ['real', (file) => needsRealParts(file) && !needsVm(file)],
  ['vm', needsVm],
]);

export const isTier = (name: string): boolean => tiers.has(name);

/** Returns the test files of tiers, directories and files, as paths from `root`. Throws for a name that has none. */
export function filesOf(names: readonly string[], root: string): string[] {
  const patterns = ['src', 'agent', 'controller', 'mesh-agent', 'schemas', 'e2e'].map((dir) => `${dir}/**/*.test.ts`);
  const all = globSync(patterns, { cwd: root });
  const find = (name: string): string[] => {
    const tier = tiers.get(name);
    if (tier) return all.filter(tier);
    const path = resolve(root, name);
    const found = statSync(path, { throwIfNoEntry: false });
    if (!found)
      throw new Error(
        `${name} does not exist. Name test files, directories, or a tier: ${[...tiers.keys()].join(', ')}`,
      );
    return found.isDirectory()
      ? all.filter((file) => resolve(root, file).startsWith(`${path}/`))
      : [relative(root, path)];
  };
  const files = names.flatMap((name) => {
    const found = find(name);
    if (found.length === 0) throw new Error(`${name} has no files named *.test.ts`);
    return found;
  });
  return [...new Set(files)];
}
