// Keeps the instances of a service whose ports would change only because of its routes.
import type { Service } from '#model/core/generated.ts';
import type { OpContext } from '#ops/core/context.ts';
import { readRecords } from '#ops/store/read.ts';
import { type Change, isService } from '#ops/write/change.ts';
import type { Manifest } from '#ops/write/manifest.ts';
import { withRunningPorts } from '#plan/stacks/running-ports.ts';

/** Returns the changes after `withRunningPorts`. `plan` compares manifests with the store. */
export async function keepRunningPorts(
  context: OpContext,
  changes: Change[],
  plan: (manifests: readonly Manifest[]) => Promise<Change[]>,
): Promise<Change[]> {
  const manifests: Manifest[] = [];
  for (const change of changes) manifests.push(await manifestWithRunningPorts(context, change));
  return manifests.every((manifest, at) => manifest === changes[at]?.manifest) ? changes : plan(manifests);
}

async function manifestWithRunningPorts(context: OpContext, change: Change): Promise<Manifest> {
  const { base, isValid, manifest, verdict } = change;
  const converted = change.record as Service;
  if (!isService(change) || !isValid || verdict !== 'update' || !converted.routes) return manifest;

  const instances = await readRecords(context, 'instance', [converted.name]);
  const kept = withRunningPorts(converted, base as Service, instances);
  if (!kept) return manifest;

  // The compared record also has fields from the store, which a manifest must not set.
  const { extra_ports: _declared, ...others } = manifest.record as Service;
  const { extra_ports: extraPorts, ports, protocol, routes = [] } = kept;
  return {
    ...manifest,
    record: { ...others, protocol, ports, routes, ...(extraPorts && { extra_ports: extraPorts }) },
  };
}
