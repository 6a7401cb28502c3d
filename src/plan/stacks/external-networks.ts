// Decides which networks that exist in Docker the services of a stack are attached to, and where they therefore run.
// Pure.
// Guarantees: an answer attracts a service only to the machine of the command, or to a node that the operator names.
// Without the answer of its node, a service keeps the networks that its grant covers.
import type { Node, Service } from '#model/core/generated.ts';
import { isObject } from '#model/core/json.ts';
import { isName } from '#plan/volumes/outside-writers.ts';
import { companionsOf, type ExistingFacts, ignoring, machinesOf, refusal } from './existing-data.ts';
import { constraintFor, isTrusted, mayRun } from './paths.ts';

/** A network of a node's Docker that no cluster has created. */
export interface ExternalNetwork {
  name: string;
  has_ipv6: boolean;
  is_internal: boolean;
  /**
   * Those of other programs, running or not. Project and service are empty unless Docker Compose has created the
   * container.
   */
  containers: { container: string; project: string; service: string }[];
}

/** A network to which the compose files give a name of its own, so that other projects can join it. */
export interface NamedNetwork {
  name: string;
  isExternal: boolean;
}

/** What a service gets. Without networks, it only runs beside a service that has some. */
export interface Attachment {
  networks: Omit<ExternalNetwork, 'containers'>[];
  /** Selects the nodes with these networks. */
  constraint: string;
}

export interface NetworkFacts extends ExistingFacts {
  /** By the name of the record. */
  named: ReadonlyMap<string, readonly NamedNetwork[]>;
  /** In a takeover: the node with the containers. */
  replacedOn?: Node | undefined;
}

export interface Attachments {
  /** By the name of the record. */
  attached: Map<string, Attachment>;
  notes: string[];
  warnings: string[];
}

/** By node. */
type Answers = ReadonlyMap<string, readonly ExternalNetwork[]>;

const maxNames = 8;

const idsOf = (nodes: readonly Node[]): string[] => nodes.map(({ node_id: id }) => id);
const namesOf = (networks: readonly { name: string }[]): string => networks.map(({ name }) => name).join(', ');

/** Checks a part of an agent's answer, whose names of containers become part of commands that an operator copies. */
export function isExternalNetwork(value: unknown): value is ExternalNetwork {
  const { containers, has_ipv6: hasIpv6, is_internal: isInternal, name } = isObject(value) ? value : {};
  const isContainer = (value: unknown): boolean =>
    isObject(value) &&
    isName(value['container']) &&
    typeof value['project'] === 'string' &&
    typeof value['service'] === 'string';
  const hasOptions = typeof hasIpv6 === 'boolean' && typeof isInternal === 'boolean';
  return typeof name === 'string' && hasOptions && Array.isArray(containers) && containers.every(isContainer);
}

/** Returns the nodes whose networks matter to the stack. No agent has run on a node without a heartbeat. */
export function nodesToAsk(facts: NetworkFacts): Node[] {
  const services = facts.desired.filter(({ name }) => facts.named.get(name)?.length);
  return facts.nodes.filter(
    (node) =>
      node === facts.replacedOn ||
      (node.last_heartbeat !== undefined &&
        !facts.ignoreDataOn?.includes(node.node_id) &&
        services.some((service) => mayRun(service, node, facts))),
  );
}

/**
 * Decides the attachments from the answers of `nodesToAsk`. Throws `invalid_argument` if the operator must choose a
 * node, and as `refuseLostNetworks`.
 */
export function decideAttachments(facts: NetworkFacts, answers: Answers): Attachments {
  const result: Attachments = { attached: new Map(), notes: [], warnings: [] };
  const pinned = new Map<Service, Node[]>();
  for (const service of facts.desired.filter(({ name }) => facts.named.get(name)?.length)) {
    const { networks, nodes } = decideFor(service, facts, answers, result);
    const { constraint } = constraintFor(idsOf(nodes));
    if (networks.length === 0 || constraint === undefined) continue;
    result.attached.set(service.name, { networks, constraint });
    pinned.set(service, nodes);
  }
  // A companion that started elsewhere first would keep the service from its network.
  for (const [service, nodes] of pinned)
    for (const other of companionsOf(service, facts)) {
      if (pinned.has(other) || !nodes.some((node) => mayRun(other, node, facts))) continue;
      result.attached.set(other.name, { networks: [], constraint: constraintFor(idsOf(nodes)).constraint ?? '' });
      pinned.set(other, nodes);
    }
  refuseLostNetworks(facts, answers.get(facts.replacedOn?.node_id ?? '') ?? [], result.attached);
  return {
    ...result,
    warnings: [...new Set([...result.warnings, ...hiddenNames(facts, answers, pinned, result.attached)])],
  };
}

/** Throws `invalid_argument` if an old container shares a network with other programs, and its service would not. */
function refuseLostNetworks(
  facts: NetworkFacts,
  found: readonly ExternalNetwork[],
  attached: Attachments['attached'],
): void {
  for (const network of found.filter((network) => othersOn(network, facts).length > 0)) {
    const own = network.containers.filter((container) => !othersOn(network, facts).includes(container));
    for (const [record, service] of facts.project.services) {
      if (
        !own.some((container) => container.service === service) ||
        attached.get(record)?.networks.some(({ name }) => name === network.name)
      )
        continue;
      const others = othersOn(network, facts).map(({ container }) => container);
      const more = others.length > maxNames ? ` and ${others.length - maxNames} more` : '';
      // Docker allows any character in the name of a network.
      const command = `docker network disconnect ${isName(network.name) ? network.name : 'NETWORK'} ${others.length === 1 ? others.join() : 'CONTAINER'}`;
      throw refusal(
        `the container of ${service} shares the network ${network.name} with ${others.slice(0, maxNames).join(', ')}${more}, which would not reach ${record}`,
        `Give the service that network in the compose file, with name: ${network.name} in its entry under networks. Or disconnect each of the other containers: ${command}`,
      );
    }
  }
}

/** Checks whether a new service could run on a node, and has an external network that was found on no other one. */
export function undecidedOn(node: Node, facts: NetworkFacts, attached: Attachments['attached']): boolean {
  const isNew = ({ name }: Service): boolean =>
    !attached.has(name) && !facts.present.some((service) => service.name === name);
  return facts.desired.some(
    (service) =>
      isNew(service) &&
      facts.named.get(service.name)?.some(({ isExternal }) => isExternal) &&
      mayRun(service, node, facts),
  );
}

/** Returns the service with the constraint of its attachment. */
export function withAttachment(service: Service, attachment: Attachment | undefined): Service {
  const { placement } = service;
  return attachment
    ? {
        ...service,
        placement: { ...placement, constraints: [...(placement?.constraints ?? []), attachment.constraint] },
      }
    : service;
}

/**
 * Decides to which external networks of Docker a service is attached, and on which nodes it can then run. It adds to
 * `notes` and `warnings`, and throws if the operator must choose the node of a new service.
 */
function decideFor(
  service: Service,
  facts: NetworkFacts,
  answers: Answers,
  { notes, warnings }: Attachments,
): Pick<Attachment, 'networks'> & { nodes: Node[] } {
  const allowed = facts.nodes.filter((node) => mayRun(service, node, facts));
  const stored = facts.present.find(({ name }) => name === service.name);
  const keptNetworks = stored && isTrusted(stored, facts.grants) ? keptOf(stored, facts) : [];
  const previousNodes = stored && keptNetworks.length > 0 ? allowed.filter((node) => mayRun(stored, node, facts)) : [];
  const isNamed = ({ node_id: id }: Node): boolean => facts.dataOn?.includes(id) === true;
  if (previousNodes.some(({ node_id: id }) => !answers.has(id)) && !allowed.some(isNamed))
    return { networks: keptNetworks, nodes: previousNodes };
  const networksOn = ({ node_id: id }: Node): ExternalNetwork[] =>
    usedOf(service, answers.get(id) ?? [], keptNetworks, facts);
  const nodesWithNetworks = allowed.filter((node) => networksOn(node).length > 0);
  // The first that is not empty wins: named nodes, previous nodes, this machine, or all if every machine has a network.
  const nodesByPriority = [
    service.mode === 'global' ? nodesWithNetworks : nodesWithNetworks.filter(isNamed),
    nodesWithNetworks.filter((node) => previousNodes.includes(node)),
    nodesWithNetworks.filter(({ machine_id: id }) => id !== undefined && id === facts.machineId),
    machinesOf(nodesWithNetworks) === machinesOf(allowed) ? nodesWithNetworks : [],
  ];
  const chosen = nodesByPriority.find((nodes) => nodes.length > 0) ?? [];
  if (chosen.length === 0 && nodesWithNetworks.length > 0) {
    const problem = `Docker has a network of ${service.name}: ${nodesWithNetworks.map((node) => `${namesOf(networksOn(node))} on ${node.node_id}`).join('; ')}`;
    const next = `To attach it, add --data-on ${nodesWithNetworks.length === 1 ? idsOf(nodesWithNetworks).join() : 'NODE'}: the service then runs there`;
    if (!stored) throw refusal(problem, `${next}. To deploy without it, add ${ignoring(nodesWithNetworks)}`);
    warnings.push(`${problem}. ${next}`);
  }
  const networks = chosen
    .map(networksOn)
    .reduce((largest, networks) => (networks.length > largest.length ? networks : largest), []);
  const nodes = chosen.filter((node) => namesOf(networksOn(node)) === namesOf(networks));
  const lost = keptNetworks.filter(({ name }) => !networks.some((network) => network.name === name));
  const added = networks.filter(({ name }) => !keptNetworks.some((network) => network.name === name));
  if (lost.length > 0) warnings.push(`${service.name} is no longer attached to Docker's network ${namesOf(lost)}`);
  if (added.length > 0)
    notes.push(
      `${service.name} is attached to Docker's network ${namesOf(added)}, and runs on ${idsOf(nodes).join(', ')}`,
    );
  return { networks: networks.map(({ containers: _containers, ...network }) => network), nodes };
}

/** Returns the networks of a stored service that the compose files still name. */
function keptOf({ name: service, run = {} }: Service, { named }: NetworkFacts): Attachment['networks'] {
  const isNamed = ({ name }: { name: string }): boolean =>
    named.get(service)?.some((network) => network.name === name) === true;
  const options = { has_ipv6: run.ipv6 === true, is_internal: run.internal === true };
  return (run.external_networks ?? []).filter(isNamed).map(({ name }) => ({ name, ...options }));
}

/**
 * Returns the networks of a node that a service needs. One that the project has created itself counts only if others
 * have joined it.
 */
function usedOf(
  service: Service,
  found: readonly ExternalNetwork[],
  kept: Attachment['networks'],
  facts: NetworkFacts,
): ExternalNetwork[] {
  return (facts.named.get(service.name) ?? []).flatMap(({ isExternal, name }) => {
    const network = found.find((network) => network.name === name);
    const isUsed = isExternal || kept.some((network) => network.name === name) || othersOn(network, facts).length > 0;
    return network && isUsed ? network : [];
  });
}

/** Returns the containers of other projects on a network. */
function othersOn(
  network: ExternalNetwork | undefined,
  { project, stack }: NetworkFacts,
): ExternalNetwork['containers'] {
  return (network?.containers ?? []).filter(
    (container) => container.project !== stack && container.project !== project.name,
  );
}

/**
 * Returns a warning for each service of the stack whose name another project has on a network: Docker's DNS server
 * answers first.
 */
function hiddenNames(
  facts: NetworkFacts,
  answers: Answers,
  pinned: ReadonlyMap<Service, Node[]>,
  attached: Attachments['attached'],
): string[] {
  return [...pinned].flatMap(([{ name: caller }, nodes]) => {
    const isAttached = ({ name }: ExternalNetwork): boolean =>
      attached.get(caller)?.networks.some((network) => network.name === name) === true;
    return nodes
      .flatMap(({ node_id: id }) => answers.get(id)?.filter(isAttached) ?? [])
      .flatMap((network) =>
        [...facts.project.services]
          .filter(
            ([record, name]) => record !== caller && othersOn(network, facts).some(({ service }) => service === name),
          )
          .map(
            ([record, name]) =>
              `In ${caller}, the name ${name} leads to another project on ${network.name}. To call its own, use ${record}`,
          ),
      );
  });
}
