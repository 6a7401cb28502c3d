// Decides which image a revision runs: the one that the registry has for its tag when the operator requests the revision.
// Guarantees: the digest is known before the first instance starts, and never changes. It comes from the registry alone, never from a node.
// If the registry does not answer, the revision runs the tag, and its record says why. A grant's image wins over the registry.
import type { Service, ServiceRevision } from '#model/generated.ts';
import { requestGap, workloadOfService } from '#plan/access/grants.ts';
import type { PlanContext } from '#plan/cluster/context.ts';
import { isTagged } from '#plan/shared/image.ts';
import type { InstanceView } from './instances.ts';

/** The fields of a revision's record about its image. */
export type RevisionImage = Pick<ServiceRevision, 'image_digest' | 'image_problem'>;

/** Undefined until the registry has answered: no instance may start. `instances`: those of the service. */
export function imageOfRevision(
  context: PlanContext,
  service: Service,
  revision: string,
  instances: readonly InstanceView[] = [],
): RevisionImage | undefined {
  const { name, run } = service;
  const { memory, tables } = context.snapshot;
  const recorded = tables.revisions.get(name)?.get(revision)?.record;
  if (recorded) return recorded;
  // Its record was deleted by hand: its instances show what it runs.
  const running = instances.find((view) => view.record.revision === revision)?.assignment?.record;
  if (running) return running.image_digest === undefined ? {} : { image_digest: running.image_digest };
  const key = context.key('revision', name, revision);
  if (run?.image === undefined || !isTagged(run.image) || !memory.images || tables.invalid.has(key)) return {};
  const grant = tables.grants.get(name)?.record;
  // Otherwise a deployer could move the tag, and restart the service.
  if (
    grant?.image !== undefined &&
    grant.spec_sha256 !== undefined &&
    grant.spec_sha256 === workloadOfService(service, context.reserved).spec
  )
    return isTagged(grant.image) ? { image_problem: 'its grant names the image by its tag' } : { image_digest: grant.image };
  // The question is itself an access, if the registry is on loopback.
  if (requestGap(grant, service, workloadOfService(service, context.reserved))) return undefined;
  context.images.set(key, run.image);
  const answer = memory.images.get(key);
  if (!answer) return undefined;
  return 'digest' in answer ? { image_digest: answer.digest } : { image_problem: answer.problem.slice(0, 1000) };
}
