// Lists the calls of a stack's services, and how the policies treat each.
import { dependenciesOf } from '#model/apps/defaults.ts';
import type { MTLSPolicy } from '#model/core/generated.ts';
import { isCalled } from '#model/network/ports.ts';
import { shortened } from '#model/apps/unit-names.ts';
import type { OpContext } from '#ops/core/context.ts';
import { documentKind } from '#ops/store/kinds.ts';
import { listKind, readRecords } from '#ops/store/read.ts';
import { type CallExplanation, explainCall } from './explain.ts';
import { recordIn } from '#plan/core/entries.ts';

/** Calls from one service to another. */
export interface StackCall {
  source: string;
  target: string;
  /** `local`: they stay in the kernel of one node. `wireguard`: in those of two nodes. */
  security: CallExplanation['speaks'] | 'local' | 'wireguard' | 'refused';
  /** The rule that decides about access. */
  rule: string;
  /** Only if they are refused: the document for `apply` that allows them. */
  allowing?: MTLSPolicy & { kind: string };
}

/**
 * Returns the calls from and to a stack that nodes have reported, or that a service declares as an upstream or a
 * dependency.
 * @role viewer for stacks
 */
export async function listCalls(context: OpContext, { stack }: { stack: string }): Promise<StackCall[]> {
  const [all, reports, policies] = await Promise.all([
    readRecords(context, 'service'),
    readRecords(context, 'calls'),
    listKind(context, 'policy'),
  ]);
  const services = new Map(all.map((service) => [service.name, service]));
  const declared = all.flatMap((record) =>
    [...(record.upstreams ?? []).map(({ service }) => service), ...dependenciesOf(record)].map((target) => ({
      source: record.name,
      target,
    })),
  );
  const seen = reports.flatMap((report) => report.calls);
  const pairs = [...declared, ...seen].filter(({ source, target }) => {
    const from = services.get(source);
    const to = services.get(target);
    return (
      from && to && from !== to && to.kind !== 'job' && isCalled(to) && (from.stack === stack || to.stack === stack)
    );
  });
  const calls: StackCall[] = [];
  const uniquePairs = new Map(pairs.map((pair) => [`${pair.source} ${pair.target}`, pair]));
  for (const [, pair] of [...uniquePairs].sort(([a], [b]) => (a < b ? -1 : 1))) {
    const call = (await explainCall(context, pair, policies)) as CallExplanation;
    const callers = call.local_node === undefined ? [] : await listKind(context, 'instance', [pair.source]);
    const nodes = callers.map((caller) => recordIn(caller)?.node_id);
    const isLocal = nodes.length > 0 && nodes.every((node) => node === call.local_node);
    calls.push(summarize(call, isLocal));
  }
  return calls;
}

/**
 * Sums up how a call is secured. For a refused call, it adds a policy that would allow it. `isLocal`: all callers and
 * the target share one node, so the call bypasses the sidecars.
 */
function summarize(call: CallExplanation, isLocal: boolean): StackCall {
  const { source, target, environment, access, access_rule: rule, enforced, speaks: sidecarTransport } = call;
  if (!enforced) return { source, target, security: 'plain', rule: `${target} has no sidecar` };
  if (call.outside_network !== undefined) return { source, target, security: 'plain', rule };
  const usesWireguard =
    call.between_nodes === 'wireguard' && call.remote_problem === undefined && call.local_problem === undefined;
  if (access === 'allow')
    return { source, target, security: isLocal ? 'local' : usesWireguard ? 'wireguard' : sidecarTransport, rule };
  // Without a stack, so that the next deployment does not delete it.
  const policy = {
    policy_id: shortened(`allow-${source}-to-${target}`, 63),
    environment,
    source_service: source,
    target_service: target,
  };
  return {
    source,
    target,
    security: 'refused',
    rule,
    allowing: { kind: documentKind('policy'), ...policy, access: 'allow' },
  };
}
