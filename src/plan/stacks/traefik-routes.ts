// Decides which services of a stack get the routes of their labels for Traefik, and what the user is shown. Pure.
// Guarantees: none does before a user has confirmed it. A node that does not respond removes no route.
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Service, Stack } from '#model/core/generated.ts';
import { listed } from '#model/core/phrases.ts';
import { type Message, note, type StackFacts, warning } from './deployment-request.ts';
import { overridesOf } from './overrides.ts';

type Route = NonNullable<Service['routes']>[number];

/** What the labels of a service translate to. */
export interface TraefikRoutes {
  routes: Route[];
  /** The routers that become no route. */
  refused: { router: string; why: string }[];
  /** Neither a label nor a key names the port of a route. */
  isPortGuessed: boolean;
}

interface LabelFacts extends StackFacts {
  /** Both maps are by the name of the record. */
  conversion: { traefik: ReadonlyMap<string, TraefikRoutes>; project: { services: ReadonlyMap<string, string> } };
}

/** The result of `planLabelRoutes`. */
export interface LabelPlan {
  /** The stack's setting after the deployment. */
  setting: Stack['traefik_routes'];
  /** The names of the services that get their routes. */
  routed: Set<string>;
  messages: Message[];
}

/**
 * Plans the routes of the labels. `choice`: the user turns them on or off with this deployment. `unread`: the services
 * that no Traefik reaches. Throws `invalid_argument` if the user turns them on, and there are none.
 */
export function planLabelRoutes(
  choice: 'on' | 'off' | undefined,
  facts: LabelFacts,
  unread: readonly string[],
): LabelPlan {
  const { conversion, state } = facts;
  const { stack } = state.record;
  const setting = choice ?? state.record.traefik_routes;
  if (setting === 'off') return { setting, routed: new Set(), messages: [] };

  const candidates = [...conversion.traefik]
    .filter(([name, { routes }]) => unread.includes(name) || (setting === 'on' && hasRoutes(facts, name, routes)))
    .map(([name, labels]) => ({ name, title: conversion.project.services.get(name) ?? name, ...labels }));
  const routable = candidates.filter(({ routes }) => routes.length > 0);
  const refusals = candidates.flatMap(({ refused, title }) =>
    refused.map(({ router, why }) => `Traefik's router ${router} of ${title} becomes no route: ${why}`),
  );
  if (choice === 'on' && routable.length === 0) throw nothingToRoute(stack, refusals);

  const warnings = refusals.map((refusal) => warning(`${refusal}. ${writeRoute}`));
  if (setting === 'on') {
    const summary = choice === 'on' ? [...routable.flatMap(describeRoutes), warning(hiddenRules)] : [];
    return { setting, routed: new Set(routable.map(({ name }) => name)), messages: [...warnings, ...summary] };
  }
  if (routable.length === 0) return { setting: undefined, routed: new Set(), messages: warnings };

  const hosts = [...new Set(routable.flatMap(({ routes }) => routes.flatMap(({ host }) => host ?? [])))];
  const offer = advise`No Traefik reads the labels of ${listed(routable.map(({ title }) => title))}. To serve ${listed(hosts)} without Traefik: ${commandFor('setTraefikRoutes', { stack })}`;
  return { setting: 'offered', routed: new Set(), messages: [...warnings, warning(offer)] };
}

const writeRoute = 'To write one yourself, see docs/guides/routes.md';
const hiddenRules =
  "These routes are open on all ingress nodes, and so are those of later deployments. The labels do not show rules of Traefik's own configuration, such as a login or a private address on an entry point";

/** Checks whether a service has one of these routes from an earlier deployment. */
function hasRoutes({ overrides, services }: StackFacts, name: string, routes: readonly Route[]): boolean {
  const added = overridesOf(overrides, name).routes?.map(({ host }) => host) ?? [];
  const stored = services.find((service) => service.name === name)?.routes ?? [];
  return stored.some(({ host = '' }) => !added.includes(host) && routes.some((route) => route.host === host));
}

function describeRoutes({ isPortGuessed, routes, title }: TraefikRoutes & { title: string }): Message[] {
  const notes = routes.map(({ allow, host, path = '', port }) =>
    note(`${host}${path} leads to port ${port} of ${title}, for ${allow ? listed(allow) : 'every client'}`),
  );
  const guess = warning(`The compose file names no port for ${title}. If it is not 80, add the right one as expose`);
  return isPortGuessed ? [...notes, guess] : notes;
}

function nothingToRoute(stack: string, refusals: readonly string[]): PhotonError {
  const why = refusals.join('; ') || 'no service has a router that no Traefik reads, and no route of its own';
  return new PhotonError('invalid_argument', `no label becomes a route; nothing was written. ${why}`, {
    where: `stack ${stack}`,
    next: writeRoute,
  });
}
