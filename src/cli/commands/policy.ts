// policy explain SOURCE TARGET: shows how a call between two services is secured, whether it is allowed, and by which rules.
// policy suggest: prints the policies that allow the calls of the last day.
import { exitCodes, PhotonError } from '#model/errors.ts';
import type { ClusterMeta, MTLSPolicy, Service } from '#model/generated.ts';
import { peopleCaller, reservedService } from '#model/validation/rules.ts';
import { type AccessQuery, accessOf, describeAccess, meshAccessOf } from '#plan/security/access-policy.ts';
import { anonymousOpenings, describeRule, type PolicyTarget, resolvePolicy } from '#plan/security/mtls-policy.ts';
import { anyService } from '#plan/security/policy-order.ts';
import { nextStep } from '#model/reasons/advice.ts';
import type { Context } from '#cli/context.ts';
import { documentKind } from '#ops/records/kinds.ts';
import { entryOf, idsOfFound, listKind, readOne } from '#ops/records/read.ts';
import { renderData } from '#cli/output/result.ts';
import { describeIncomplete, readSuggestions } from '#ops/policies/suggestions.ts';
import { nearest } from '#model/validation/did-you-mean.ts';

export async function explainPolicy(context: Context, source: string, target: string): Promise<number> {
  const [meta, found, policies] = await Promise.all([
    readMeta(context),
    readOne(context, 'service', [target]),
    listKind(context, 'policy'),
  ]);
  if (!found) await warnUnknown(context, target);
  if (![anyService, peopleCaller, reservedService].includes(source) && !(await readOne(context, 'service', [source])))
    await warnUnknown(context, source);
  const targetService: PolicyTarget = found && (found.ok ? (found.entry.record as Service) : 'unknown');
  const query = {
    environment: meta.environment,
    policies: policies.flatMap((one) => (entryOf(one)?.record as MTLSPolicy | undefined) ?? []),
    meshAccess: meshAccessOf(meta),
    target,
    targetService,
  };
  if (source === peopleCaller) return explainPeople(context, query);
  const answer = resolvePolicy({ ...query, source });
  const isIdentified = source !== anyService && answer.speaks === 'mtls';
  const access = accessOf(query, isIdentified ? source : undefined);
  const openings = anonymousOpenings(query);
  const unreadable = policies.filter(({ ok }) => !ok).map((one) => idsOfFound(one)[0] ?? '');
  const { output, terminal } = context;
  if (output === 'json' || output === 'yaml') {
    const { mode, mtlsRequired, speaks, accepts, rule } = answer;
    terminal.out(
      renderData(output, {
        source,
        target,
        environment: meta.environment,
        mode,
        mtls_required: mtlsRequired,
        speaks,
        accepts,
        rule: describeRule(rule),
        access: access.allowed ? 'allow' : 'deny',
        access_rule: describeAccess(access.rule),
        anonymous_openings: openings.map((one) => ({ source: one.source, transports: one.transports, rule: describeRule(one.rule) })),
      }),
    );
  } else {
    terminal.out(`${source} → ${target} in ${meta.environment}\n`);
    terminal.out(`  rule      ${describeRule(answer.rule)}\n`);
    terminal.out(`  mode      ${answer.mode}, mTLS ${answer.mtlsRequired ? 'required' : 'not required'}\n`);
    terminal.out(`  outbound  ${source} uses ${answer.speaks}\n`);
    terminal.out(`  inbound   ${target} accepts ${answer.accepts.join(', ')}\n`);
    const why = access.allowed || isIdentified ? '' : `; with ${answer.speaks} the caller has no identity`;
    terminal.out(`  access    ${access.allowed ? 'allowed' : 'denied'} by ${describeAccess(access.rule)}${why}\n`);
    if (targetService !== undefined && targetService !== 'unknown' && targetService.mesh_mode === 'none') {
      terminal.out(
        `  ${target} has no sidecar (mesh_mode none): nothing enforces its access, and calls to it are in plaintext${answer.mode === 'strict' ? ', which strict mode refuses' : ''}\n`,
      );
    }
  }
  for (const one of openings) {
    terminal.err(
      `warning: ${describeRule(one.rule)} allows calls to ${target} from anonymous callers (${one.transports.join(', ')}); to refuse them, add a strict policy for ${one.source}\n`,
    );
  }
  if (unreadable.length > 0) terminal.err(`warning: invalid policies are ignored here: ${unreadable.join(', ')}\n`);
  return exitCodes.done;
}

/** The agents of the target's nodes always secure the connections of people, and check only their access. */
function explainPeople({ output, terminal }: Context, query: AccessQuery): number {
  const { environment, target } = query;
  const { allowed, rule } = accessOf(query, peopleCaller);
  const by = describeAccess(rule);
  terminal.out(
    output === 'json' || output === 'yaml'
      ? renderData(output, { source: peopleCaller, target, environment, access: allowed ? 'allow' : 'deny', access_rule: by })
      : `${peopleCaller} → ${target} in ${environment}\n  access    ${allowed ? 'allowed' : 'denied'} by ${by}\n`,
  );
  return exitCodes.done;
}

/** Prints manifests for `apply`. Warnings say which callers no policy can allow, or may be missing. */
export async function suggest(context: Context): Promise<number> {
  const { output, terminal } = context;
  const found = await readSuggestions(context, await readMeta(context));
  const documents = found.policies.map(({ policy }) => ({ kind: documentKind('policy'), ...policy }));
  if (output === 'json') terminal.out(renderData(output, documents));
  else {
    // A node could report calls that never happened.
    const seenBy = (at: number): string => `# seen by ${found.policies[at]?.nodes.join(', ')}\n`;
    terminal.out(documents.map((document, at) => seenBy(at) + renderData('yaml', document)).join('---\n'));
  }
  if (documents.length + found.anonymous.length === 0) terminal.err('policies already allow all calls of the last day\n');
  for (const { target, nodes } of found.anonymous) {
    terminal.err(
      `warning: ${target} has callers without an identity on ${nodes.join(', ')}, which no policy can name: require mTLS for ${target}, and repeat the command a day later\n`,
    );
  }
  const incomplete = describeIncomplete(found);
  if (incomplete !== undefined) terminal.err(`warning: ${incomplete}\n`);
  return exitCodes.done;
}

async function readMeta(context: Context): Promise<ClusterMeta> {
  const cluster = await readOne(context, 'cluster', []);
  const meta = cluster && (entryOf(cluster)?.record as ClusterMeta | undefined);
  if (meta) return meta;
  throw new PhotonError('not_found', `cluster ${context.clusterId} has no valid meta record, so its environment is unknown`, {
    next: nextStep(cluster ? 'invalid_meta' : 'no_meta'),
  });
}

async function warnUnknown(context: Context, name: string): Promise<void> {
  const known = (await listKind(context, 'service')).map((one) => idsOfFound(one)[0] ?? '');
  const near = nearest(name, known);
  context.terminal.err(`warning: there is no service ${name}${near ? `; did you mean ${near}?` : ''}\n`);
}
