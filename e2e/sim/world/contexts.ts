// What the operations of stacks get in the simulation, in a controller and in a user's command.
// Guarantees: the checks of roles and the vault are the real ones. There is no audit log, whose keys and signatures
// would differ between two runs of a seed.
import type { SimulatedAuthority } from '#agent/testing/simulated/signer.ts';
import { keylessContexts } from '#controller/stacks/keyless-context.ts';
import type { StackContext } from '#ops/stacks/directories.ts';
import { MemoryAgents } from '#ops/testing/agents.ts';
import { noDirectories } from '#ops/testing/directories.ts';
import { memorySecrets, vaultOf } from '#ops/testing/secrets.ts';
import type { Principal } from '#plan/access/principal.ts';
import type { ClusterPorts, Store } from '#platform/ports.ts';
import type { AuditChain } from '#store/audit/chain.ts';
import { commitOne } from '#store/commit.ts';
import type { StackImages } from './images.ts';

/** What the contexts need of the simulated world. */
interface Surroundings {
  nodes: readonly { id: string }[];
  images: StackImages;
  authority: SimulatedAuthority;
}

/** Returns the contexts of users for one run of a program. They need no `close` once that run has ended. */
export function contextsOf(
  world: Surroundings,
  ports: ClusterPorts,
): (principal: Principal, signal: AbortSignal) => StackContext {
  const audit = withoutLog(ports.store);
  const { contextOf } = keylessContexts({ ...ports, audit });
  const agents = new MemoryAgents(Object.fromEntries(world.nodes.map(({ id }) => [id, {}])));

  return (principal, signal) => {
    const openVault = memorySecrets({ ...ports, audit, signal, operator: principal.name }, (tag) =>
      world.images.resolve(tag),
    );
    const openSecrets: StackContext['openSecrets'] = async () => {
      const vault = await openVault();
      return {
        ...vault,
        put: async (content, isNew) => {
          // The agents get their values from the simulated authority.
          const [version = ''] = await vault.versionsOf([content]);
          world.authority.secrets.push({ name: content.name, version, value: content.value });
          return vault.put(content, isNew);
        },
      };
    };
    return { ...contextOf(principal, signal), openSecrets, openAgents: agents.openAgents, directories: noDirectories };
  };
}

/** Gives the vault a fixed key for the versions of secrets, on which the revisions of services depend. */
export async function installVault(ports: Omit<ClusterPorts, 'log'>): Promise<void> {
  const { signal } = new AbortController();
  const vault = vaultOf({ ...ports, signal, operator: 'operator', audit: withoutLog(ports.store) });
  await vault.own('version-key', () => Buffer.alloc(32));
}

function withoutLog(store: Store): AuditChain {
  return { commit: (group) => commitOne(store, group), close: () => Promise.resolve() };
}
