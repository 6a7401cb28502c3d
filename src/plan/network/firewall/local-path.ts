// Decides from test packets whether calls between this node's containers stay in the kernel, or pass the sidecars (ADR 15). Pure.
// Guarantees: no call takes the kernel path before a test packet has. A single result changes no known path.
import { type Reason, reasonOf } from '#model/explain/reasons.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';
import type { FilterView } from '#plan/core/node/network-view.ts';

/** What the test packets have shown so far. */
export interface PathState {
  /** Absent until they have shown either. */
  path?: 'kernel' | 'sidecars';
  /** How many results in a row have contradicted `path`. */
  doubts: number;
  /** Counts the failures. It selects the pair of containers, so that an app with a firewall of its own does not decide for the node. */
  failures: number;
}

const resultsForChange = 3;
/** Less than the time between two passes of an idle agent. */
const probeEveryMs = 10_000;
const doubtEveryMs = 1000;

/** Returns the state of the local call path after one more test packet. */
export function pathAfter(state: PathState, hasPassed: boolean): PathState {
  const [shown, failures] = hasPassed ? (['kernel', state.failures] as const) : (['sidecars', state.failures + 1] as const);
  const isSettled = shown === (state.path ?? 'kernel') || state.doubts + 1 >= resultsForChange;
  return isSettled ? { path: shown, doubts: 0, failures } : { ...state, doubts: state.doubts + 1, failures };
}

/** Returns the least time until the next test packet. */
export function probePauseMs({ doubts }: PathState): number {
  return doubts > 0 ? doubtEveryMs : probeEveryMs;
}

/** Returns the view of a machine whose Docker has the backend nftables. Chains of iptables are leftovers there. */
export function withoutDockerChains({ isDockerFlushed: _flushed, forwarding: _forwarding, ...view }: FilterView): FilterView {
  return view.cannotForward ? view : { ...view, forwarding: 'open' };
}

/** Returns why this node's calls pass the sidecars, although its policy allows the kernel path. */
export function localCallsProblem({ packetFilter, policy }: NodeSnapshot): Reason | undefined {
  const hasPairs = (packetFilter?.lastNetworks ?? []).filter(({ bridge }) => bridge !== undefined).length > 1;
  if (!packetFilter?.view.known || !hasPairs || policy.local_calls === false) return undefined;
  if (packetFilter.view.value.cannotForward) return reasonOf('local_calls_off', { cause: 'unsupported' });
  // Without test packets, the last result may be outdated.
  if (packetFilter.localPath !== 'sidecars' || !packetFilter.view.value.written?.rules.localCalls?.routes.length) return undefined;
  return reasonOf('local_calls_off', { cause: packetFilter.hasNftablesBackend ? 'nftables' : 'dropped' });
}
