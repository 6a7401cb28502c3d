// policy explain SOURCE TARGET: shows how a call between two services is secured, whether it is allowed, and by which
// rules.
// policy suggest: prints the policies that allow the calls of the last day.
import type { Command } from '@commander-js/extra-typings';
import { commandLine } from '#model/core/advice.ts';
import { defaultConfigFile } from '#model/nodes/node-files.ts';
import type { AccessExplanation, CallExplanation } from '#ops/network/explain.ts';
import { idArgument } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import type { Environment } from '#cli/core/options.ts';
import { printResult, renderData } from '#cli/output/result.ts';
import { storeOfAgent } from '#cli/explain/doctor/agent.ts';
import { explainLive } from './mesh.ts';

/** Adds `policy explain` and `policy suggest`. */
export function addPolicyCommands(network: Command, env: Environment): void {
  const policy = network.command('policy');
  policy
    .command('explain')
    .addArgument(idArgument('service', '<source>'))
    .addArgument(idArgument('service', '<target>'))
    .option('--live', 'ask the sidecars of this machine instead of evaluating the records', false)
    .option(
      '--agent-config <file>',
      `with --live: configuration file of the agent on this machine; default ${defaultConfigFile}`,
    )
    .run(
      (context, source, target, { live, agentConfig }) =>
        live ? explainLive(context, source, target, { agentConfig, env }) : explain(context, source, target),
      async (...[, , { live, agentConfig }]) => (live ? storeOfAgent({ agentConfig, env }) : undefined),
    );
  policy.command('suggest').run((context) => suggest(context));
}

async function explain(context: Context, source: string, target: string): Promise<void> {
  const { terminal } = context;
  const result = await context.ops.explainPolicy({ source, target });
  printResult(context, result, (explanation) =>
    terminal.out(
      `${explanation.source} → ${explanation.target} in ${explanation.environment}\n  ${linesOf(explanation).join('\n  ')}\n`,
    ),
  );
  for (const warning of result.warnings) terminal.err(`warning: ${warning}\n`);
}

const betweenNodes = {
  wireguard:
    'on a direct path, WireGuard encrypts TCP and UDP calls, and the firewalls of both nodes check them; HTTP and gRPC pass the sidecars',
  sidecars: `calls by name pass the sidecars; a container's address cannot be called without ${commandLine('enableNetwork')}`,
};

/** Formats the explanation of a call as lines: its policy, its transport and path, and whether it is allowed. */
function linesOf(explanation: AccessExplanation | CallExplanation): string[] {
  const isAllowed = explanation.access === 'allow';
  const access = `access    ${isAllowed ? 'allowed' : 'denied'} by ${explanation.access_rule}`;
  if (!('mode' in explanation)) return [access];
  const {
    source,
    target,
    rule,
    mode,
    mtls_required: mtlsRequired,
    speaks,
    accepts,
    identified,
    enforced,
  } = explanation;
  const { between_nodes: network, local_node: node, remote_problem: problem } = explanation;
  const where = node === undefined ? `if all ready instances of ${target} are on the caller's node` : `on ${node}`;
  const skipsTls = explanation.local_requests && isAllowed && speaks !== 'plain';
  const unenforced = `${target} has no sidecar (mesh_mode none): nothing enforces its access, and calls to it are in plaintext`;
  return [
    `rule      ${rule}`,
    `mode      ${mode}, mTLS ${mtlsRequired ? 'required' : 'not required'}`,
    `outbound  ${source} uses ${speaks}`,
    `inbound   ${target} accepts ${accepts.join(', ')}`,
    ...(skipsTls ? ['requests  on one node, HTTP and gRPC may pass the sidecar without TLS'] : []),
    ...(explanation.local ? [`local     ${where}, TCP and UDP calls stay in the kernel and are not encrypted`] : []),
    ...(explanation.local_problem === undefined ? [] : [`local     no; ${explanation.local_problem}`]),
    ...(network
      ? [`remote    ${problem === undefined ? betweenNodes[network] : `calls by name pass the sidecars; ${problem}`}`]
      : []),
    isAllowed || identified ? access : `${access}; with ${speaks} the caller has no identity`,
    ...(enforced ? [] : [`${unenforced}${mode === 'strict' ? ', which strict mode refuses' : ''}`]),
  ];
}

/** Prints the suggested policies. In each format, stdout has only documents, so that `apply` accepts it. */
async function suggest(context: Context): Promise<void> {
  const { terminal } = context;
  const { policies, all_allowed: allAllowed, warnings } = await context.ops.suggestMissingPolicies();
  const documents = policies.map(({ record }) => record);
  printResult(context, documents, () =>
    terminal.out(
      policies.map(({ record, nodes }) => `# seen by ${nodes.join(', ')}\n${renderData('yaml', record)}`).join('---\n'),
    ),
  );
  if (allAllowed) terminal.err('policies already allow all calls of the last day\n');
  for (const warning of warnings) terminal.err(`warning: ${warning}\n`);
}
