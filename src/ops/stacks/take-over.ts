// The part of a deployment that finds the containers of Docker Compose for its files, and requests their takeover.
// Guarantees: only `requestTakeover` writes. Only the machine of the command is asked, and the nodes that the operator
// names.
import type { Conversion } from '#compose/convert.ts';
import type { ComposeBundle } from '#compose/bundle.ts';
import { advise, commandFor } from '#model/core/advice.ts';
import { count } from '#model/core/count.ts';
import { driverOfRun } from '#model/core/drivers.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Service, Takeover } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { isUnderWay } from '#model/stacks/takeover.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { type Agents, type AgentsContext, withAgents, withTimeLimit } from '#ops/core/agents.ts';
import type { OpContext } from '#ops/core/context.ts';
import { askRegistries, type SecretsContext } from '#ops/core/secret-values.ts';
import type { MessageEvent } from '#ops/core/stream.ts';
import { commitWrite } from '#ops/store/audited-commit.ts';
import { validated } from '#ops/store/change.ts';
import { readOne, readRecords } from '#ops/store/read.ts';
import { modRevisionOf, recordIn } from '#plan/core/entries.ts';
import { lacksDriver } from '#plan/placement/filters.ts';
import { imageNameOf } from '#plan/stacks/built-images.ts';
import { type ExistingFacts, ignoring, refusal, searchFor } from '#plan/stacks/existing-data.ts';
import { mayRun } from '#plan/stacks/paths.ts';
import {
  checkMounts,
  checkProject,
  checkSources,
  type OldProject,
  oldDigestOf,
  type PlannedTakeover,
  projectAmong,
  withOldHostname,
  withOldImage,
  withTakenImage,
} from '#plan/stacks/takeover.ts';
import { answerMs, askAll } from './existing.ts';

/** Reads the last takeover of a stack. Throws `conflict` if it is under way. */
export async function readLastTakeover(context: OpContext, stack: string): Promise<OldProject['last']> {
  const found = await readOne(context, 'takeover', [stack]);
  const record = recordIn(found);
  if (record && isUnderWay(record))
    throw new PhotonError(
      'conflict',
      `the takeover of the stack ${stack} has not ended: ${record.message ?? record.phase}; nothing was written`,
      {
        next: advise`It continues by itself: ${commandFor('getRecords', { kind: 'takeovers' })}. To cancel it: ${commandFor('handBackStack', { stack })}`,
      },
    );
  return { record, modRevision: modRevisionOf(found) };
}

/**
 * Looks for the containers of Docker Compose that a new stack would replace, and lists them in notes. With `isAsked`
 * (`--take-over`), returns them with their data, or throws `invalid_argument` if they can't be taken over. Without it,
 * returns undefined, or throws if such a project runs. For an update of a stack, it returns undefined.
 */
export async function* findOldProject(
  context: AgentsContext,
  facts: ExistingFacts,
  { isAsked, last }: { isAsked: boolean; last: OldProject['last'] },
): AsyncGenerator<MessageEvent, OldProject | undefined> {
  const { dataOn = [], ignoreDataOn = [], machineId, mayGrant, present: deployedServices, project, stack } = facts;
  if (isAsked && !mayGrant)
    throw refusal('only an operator can take over containers', 'Ask an operator to deploy the stack');
  if (isAsked && deployedServices.length > 0) {
    if (last.record?.phase !== 'running')
      throw refusal(
        `the stack ${stack} exists already`,
        advise`Delete it first, which keeps its data: ${commandFor('deleteStack', { stack, wait: true })}`,
      );
    yield { type: 'note', message: `The stack ${stack} has taken over its containers before, so this is an update` };
  }
  if (!mayGrant || deployedServices.length > 0) return undefined;
  const hasNamedNodes = isAsked && dataOn.length > 0;
  const nodes = facts.nodes
    .filter(({ machine_id: machine, node_id: id }) =>
      hasNamedNodes ? dataOn.includes(id) : machine !== undefined && machine === machineId,
    )
    .filter(
      (node) =>
        node.last_heartbeat !== undefined &&
        !ignoreDataOn.includes(node.node_id) &&
        !lacksDriver(node, driverOfRun({})),
    );
  const query = { projects: isAsked ? [stack, project.name] : [], directory: project.directory };
  const { answers, errors } = await askAll(context, nodes, (agents, id, signal) =>
    agents.findContainers(id, query, signal),
  );
  for (const [id, { message }] of isAsked ? errors : [])
    throw refusal(
      `could not ask ${id} for its containers: ${message}`,
      'Repair that; or stop the project, and deploy without --take-over',
    );
  const nodesWithContainers = nodes.filter(({ node_id: id }) =>
    answers.get(id)?.some((container) => isAsked || container.is_running),
  );
  const [node] = nodesWithContainers;
  if (!node && !isAsked) return undefined;
  if (!node)
    throw refusal(
      `Docker Compose has no container of the project ${project.name} on ${nodes.map(({ node_id: id }) => id).join(', ') || 'a node of this machine'}`,
      'If it runs on another node, add --data-on NODE. Otherwise leave out --take-over',
    );
  if (hasNamedNodes && nodesWithContainers.length > 1)
    throw refusal('several nodes have containers of the project', 'Name only one with --data-on');
  const containers = projectAmong(answers.get(node.node_id) ?? [], facts);
  if (!isAsked && !containers.some((container) => container.is_running)) return undefined;
  const title = `Docker Compose has ${count(containers.length, 'container')} of the project ${containers[0]?.project} on ${node.node_id}`;
  yield { type: 'note', message: `${title}:` };
  for (const { image, is_running: isRunning, name, written } of containers) {
    const data = written.map(({ source, target }) => `${source} at ${target}`).sort();
    yield { type: 'note', message: `  ${name}: ${[isRunning ? 'running' : 'stopped', image, ...data].join(', ')}` };
  }
  if (!isAsked)
    throw refusal(
      `Docker Compose runs the project in ${project.directory}`,
      `To replace its containers and keep their data, add --take-over. To run a copy beside them, deploy from another directory, with another name for the stack and ${ignoring(nodesWithContainers)}`,
    );
  checkProject({ node, containers }, facts, await readRecords(context, 'takeover'));
  const { sources } = searchFor({ ...facts, dataOn: [node.node_id] });
  const ask = (agents: Agents) =>
    withTimeLimit(context, answerMs, (signal) => agents.findData(node.node_id, { ...query, sources }, signal));
  return { node, containers, last, data: await withAgents(context, ask) };
}

/**
 * Returns the services with the images and host names of the containers that they are about to replace. Throws as
 * `checkMounts`, `checkSources` and `withOldImage`.
 */
export async function withOldImages(
  context: SecretsContext,
  { bundle, stack }: { bundle: ComposeBundle; stack: string },
  composeProject: OldProject,
  { builds, services }: Conversion,
): Promise<Service[]> {
  checkMounts(composeProject, services);
  checkSources(composeProject, services, Object.keys(bundle.files));
  const files = { services, built: builds.map(({ image }) => image) };
  const pulled = services.filter((service) => oldDigestOf(composeProject, service, files) !== undefined);
  const answers = await askRegistries(
    context,
    stack,
    pulled.map(({ name, run }) => ({ service: name, image: run?.image ?? '' })),
  );
  return services.map((service) => {
    // With containerd's image store, an image that no registry has gets a digest too.
    const isRefused = 'refusal' in (answers.get(service.name) ?? {});
    const containersWithData = composeProject.containers.filter(
      ({ record, written }) => record === service.name && written.length > 0,
    );
    return withOldImage(
      composeProject,
      withOldHostname(service, containersWithData),
      files,
      isRefused ? undefined : oldDigestOf(composeProject, service, files),
    );
  });
}

/**
 * Returns the services of a deployment after a takeover. Unless its `pull_policy` is `always`, a service keeps the
 * image id that it took over from Docker Compose, with a note.
 */
export function* withTakenImages(
  takeover: Takeover,
  { pullPolicies, services }: Conversion,
  present: readonly Service[],
): Generator<MessageEvent, Service[]> {
  const kept = services.map((service) => {
    const stored = present.find(({ name }) => name === service.name);
    return pullPolicies.get(service.name) === 'always' ? service : withTakenImage(service, stored, takeover);
  });
  const otherwise = 'To change it, name another image, or add build or pull_policy: always';
  for (const keptService of kept.filter((service) => !services.includes(service)))
    yield {
      type: 'note',
      message: `service/${keptService.name} keeps the image ${imageNameOf(keptService)} that it had with Docker Compose. ${otherwise}`,
    };
  return kept;
}

/** Gives services the host names that they kept from their containers in an earlier takeover. */
export function withTakenHostnames({ containers }: Takeover, services: readonly Service[]): Service[] {
  const kept = containers.filter((container) => container.has_kept_hostname);
  return services.map((service) =>
    withOldHostname(
      service,
      kept.filter((container) => container.service === service.name),
    ),
  );
}

/**
 * Writes the record of a takeover. Throws `invalid_argument` if a node has reported invalid containers, and `conflict`.
 */
export async function requestTakeover(context: OpContext, { record, replaces }: PlannedTakeover): Promise<void> {
  const value = encodeRecord(validated('takeover', { ...record, since: timestamp(context.clock.now()) }));
  await commitWrite(context, { key: keyOf(context.clusterId, 'takeover', record.stack), expect: replaces, value });
}

/**
 * Returns the names of the containers that Docker Compose has for these files, which a new `container_name` could
 * collide with. Asks only nodes that may run a service whose `container_name` changes, and only for an operator.
 */
export async function findOldNames(context: AgentsContext, facts: ExistingFacts): Promise<string[]> {
  const { desired, ignoreDataOn = [], mayGrant, project, stack } = facts;
  const servicesWithNewName = desired.filter(
    ({ name, run }) =>
      run?.container_name !== facts.present.find((service) => service.name === name)?.run?.container_name,
  );
  const nodes = facts.nodes
    .filter(({ last_heartbeat: seen, node_id: id }) => mayGrant && seen !== undefined && !ignoreDataOn.includes(id))
    .filter((node) => servicesWithNewName.some((service) => mayRun(service, node, facts)));
  const query = { projects: [stack, project.name], directory: project.directory };
  const { answers } = await askAll(context, nodes, (agents, id, signal) => agents.findContainers(id, query, signal));
  return [...answers.values()].flat().map(({ name }) => name);
}
