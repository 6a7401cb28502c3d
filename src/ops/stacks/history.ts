// Lists, compares and exports the deployments of a stack. Reading their files needs a controller, is audited, and
// throws as `readContent`.
import type { ComposeBundle } from '#compose/bundle.ts';
import type { FileChange } from '#compose/compare.ts';
import type { ExportedProject } from '#compose/export.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Deployment } from '#model/core/generated.ts';
import { describeOrigin } from '#model/stacks/origin.ts';
import type { OpContext } from '#ops/core/context.ts';
import type { SecretsContext } from '#ops/core/secret-values.ts';
import { parse } from '#ops/write/parsers.ts';
import { originOfFiles } from '#plan/stacks/deployments.ts';
import { withOutcome } from './claim.ts';
import { readContent, readVariables, recordOrEmpty } from './record.ts';

/** Returns the kept deployments, newest first. Needs no controller. Throws `not_found`. @role viewer for stacks */
export async function stackHistory(
  context: OpContext,
  { stack }: { stack: string },
): Promise<(Deployment & { description: string })[]> {
  const record = await recordOrEmpty(context, stack);
  if (record.deployments)
    return (await withOutcome(context, record)).map((one) => ({ ...one, description: describeOrigin(one.origin) }));
  throw new PhotonError('not_found', `no stack ${stack} was deployed in cluster ${context.clusterId}`, {
    next: 'To list all stacks: photoncloud-ctl stack list',
  });
}

/** The input of `compareDeployments`. */
export interface CompareInput {
  stack: string;
  /** Default: the deployment before `to`; with a bundle, the latest one. */
  from?: number | undefined;
  /** Default: the latest deployment. */
  to?: number | undefined;
  /** Files that are not deployed yet, instead of `to`. */
  bundle?: ComposeBundle | undefined;
}

/**
 * The differences between two deployments. Without `from`, `to` is the first one; without `to`, the other side is the
 * given bundle.
 */
export interface Compared {
  from?: number;
  to?: number;
  /** The commits of these deployments, with their subjects. */
  commits?: string[];
  changes: FileChange[];
}

/**
 * Compares the files, variables, domains and databases of two deployments. It names changed variables and secrets
 * without their values, but shows the compose files, which may have passwords.
 * @role deployer for stacks, secret
 */
export async function compareDeployments(
  context: SecretsContext,
  { bundle, stack, ...input }: CompareInput,
): Promise<Compared> {
  const record = await recordOrEmpty(context, stack);
  if (bundle) (await import('#compose/bundle.ts')).checkBundle(bundle);
  const next = bundle
    ? { content: { bundle, variables: await readVariables(context, record), overrides: record.overrides } }
    : await readContent(context, record, input.to);
  const to = 'deployment' in next ? next.deployment.number : undefined;
  const previous =
    to === 1 && input.from === undefined ? undefined : await readContent(context, record, input.from ?? (to && to - 1));
  const changes = await parse(context, 'comparison', stack, previous?.content, next.content);
  const commits = [previous?.deployment, 'deployment' in next ? next.deployment : undefined].flatMap((one) => {
    const origin = one && originOfFiles(record.deployments ?? [], one);
    return origin?.type === 'commit' ? `deployment ${one?.number} has ${describeOrigin(origin)}` : [];
  });
  const sides = { ...(previous && { from: previous.deployment.number }), ...(to !== undefined && { to }) };
  return { ...sides, ...(commits.length > 0 && { commits }), changes };
}

/**
 * Returns a deployment, by default the latest one, as a project of Docker Compose, with all its passwords.
 * @role deployer for stacks, secret
 */
export async function exportStack(
  context: SecretsContext,
  { number, stack }: { stack: string; number?: number | undefined },
): Promise<ExportedProject & { number: number }> {
  const record = await recordOrEmpty(context, stack);
  const { content, deployment } = await readContent(context, record, number);
  const project = await parse(context, 'export', stack, content);
  for (const name of Object.keys(record.overrides ?? {}))
    project.warnings.push(`The export lacks the domains and databases that ${name} was given in the cluster`);
  return { number: deployment.number, ...project };
}
