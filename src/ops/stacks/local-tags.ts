// Restarts the services of a deployment whose image was built or loaded again on a node, under the same tag.
// Guarantees: writes nothing. A node that does not respond causes a warning, and blocks no deployment.
import { advise, commandFor, messageFields, textOf } from '#model/core/advice.ts';
import { asPhotonError, type PhotonError } from '#model/core/errors.ts';
import type { Service } from '#model/core/generated.ts';
import { listed } from '#model/core/phrases.ts';
import { type AgentsContext, askEachNode, withAgents } from '#ops/core/agents.ts';
import type { MessageEvent } from '#ops/core/stream.ts';
import { readRecords } from '#ops/store/read.ts';
import type { Change } from '#ops/write/change.ts';
import type { Manifest } from '#ops/write/manifest.ts';
import { awaitedOf } from '#plan/stacks/deploy.ts';
import { instancesOfLocalTag, keepsTaggedInstances, nextRestart } from '#plan/stacks/local-tags.ts';

const limits = { limitMs: 5000, atOnce: 32 };

/** A service that the deployment would leave as it runs, with the ids of its instances by node. */
interface Candidate {
  change: Change;
  service: Service;
  instances: Map<string, string[]>;
  restart: number;
}

/** Returns the changes, with a new revision for each service whose tag names another image on one of its nodes. */
export async function* withRebuiltImages(
  context: AgentsContext,
  changes: readonly Change[],
  plan: (manifests: readonly Manifest[]) => Promise<Change[]>,
): AsyncGenerator<MessageEvent, Change[]> {
  const candidates = await readCandidates(context, changes);
  const { errors, outdated: outdatedNodes } = await askNodes(context, candidates);
  for (const [node, { message }] of errors)
    yield { type: 'warning', message: `could not check whether ${node} has rebuilt images: ${message}` };
  const rebuilt = candidates.filter((candidate) => outdatedNodes.has(candidate));
  if (rebuilt.length === 0) return [...changes];
  yield* warnOfJobs(changes, rebuilt);

  const candidateOf = (change: Change) => rebuilt.find((candidate) => candidate.change === change);
  const replanned = await plan(
    changes.map((change) => {
      const { manifest } = change;
      const restart = candidateOf(change)?.restart;
      return restart === undefined ? manifest : { ...manifest, record: { ...(manifest.record as Service), restart } };
    }),
  );
  return changes.map((change) => {
    const candidate = candidateOf(change);
    const next = candidate && replanned.find(({ manifest }) => manifest.key === change.manifest.key);
    if (!next) return change;
    const note = `${candidate.service.run?.image} names a new image on ${listed(outdatedNodes.get(candidate) ?? [])}`;
    const notes = new Map([...change.notes, ...next.notes, note].map((each) => [textOf(each), each]));
    return { ...next, notes: [...notes.values()] };
  });
}

/**
 * Returns the services whose instances this deployment would leave running on a tag that only their node resolves. Each
 * has those instances by node, and the value of `restart` that would replace them.
 */
async function readCandidates(context: AgentsContext, changes: readonly Change[]): Promise<Candidate[]> {
  const candidates: Candidate[] = [];
  for (const change of changes.filter(({ isValid, manifest }) => manifest.kind === 'service' && isValid)) {
    const service = change.record as Service;
    if (!change.base || !keepsTaggedInstances(change.base as Service, service)) continue;
    const revisions = await readRecords(context, 'revision', [service.name]);
    const running = instancesOfLocalTag(service, revisions, await readRecords(context, 'instance', [service.name]));
    const instances = new Map<string, string[]>();
    for (const { instance_id: id, node_id: node } of running) instances.set(node, [...(instances.get(node) ?? []), id]);
    if (instances.size > 0) candidates.push({ change, service, instances, restart: nextRestart(service, revisions) });
  }
  return candidates;
}

/** Returns the nodes on which each service runs an outdated image, and the errors by node. */
async function askNodes(context: AgentsContext, candidates: readonly Candidate[]) {
  const outdated = new Map<Candidate, string[]>();
  const nodes = [...new Set(candidates.flatMap(({ instances }) => [...instances.keys()]))];
  if (nodes.length === 0) return { outdated, errors: new Map<string, PhotonError>() };

  const errors = await withAgents(context, async (agents) => {
    const asked = await askEachNode(context, nodes, limits, async (node, signal) => {
      for (const candidate of candidates.filter(({ instances }) => instances.has(node))) {
        const found = await agents.outdatedInstances(node, candidate.service.name, signal);
        if (candidate.instances.get(node)?.some((id) => found.includes(id)))
          outdated.set(candidate, [...(outdated.get(candidate) ?? []), node].sort());
      }
    });
    return asked.errors;
  }).catch((thrown: unknown) => new Map(nodes.map((node) => [node, asPhotonError(thrown)])));
  return { outdated, errors };
}

/**
 * Warns of each job that does not run again although its image was rebuilt: a job runs again only if its record
 * changes.
 */
function* warnOfJobs(changes: readonly Change[], rebuilt: readonly Candidate[]): Generator<MessageEvent> {
  for (const { manifest, record, verdict } of changes) {
    const job = record as Service;
    if (manifest.kind !== 'service' || verdict !== 'unchanged' || awaitedOf(job) !== 'run') continue;
    if (rebuilt.some(({ service }) => service.run?.image === job.run?.image))
      yield {
        type: 'warning',
        ...messageFields(
          advise`${job.name} does not run again for the new image of ${job.run?.image}. To run it: ${commandFor('runJob', { job: job.name })}`,
        ),
      };
  }
}
