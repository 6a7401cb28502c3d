// How an ingress node reports the routes that keep failing, in its condition `route_errors`.
import type { Condition } from '#model/core/generated.ts';
import { readReason } from '#model/explain/reasons.ts';

/** The id of a route in the node's table, and that of the instance which fails its requests. */
export interface FailingRoute {
  route: string;
  instance: string;
}

export const failingRouteText = ({ instance, route }: FailingRoute): string => `${route} ${instance}`;

/**
 * Checks whether a node's condition is the report of failing routes. It is no fault of the node: users see it as
 * `route_fails` of a service.
 */
export const isRouteReport = ({ type }: Pick<Condition, 'type'>): boolean => type === 'route_errors';

/** Returns the failing routes in the conditions of a node. */
export function failingRoutesIn(conditions: readonly Condition[]): FailingRoute[] {
  return conditions.filter(isRouteReport).flatMap(({ details, reason: code }) => {
    const reason = readReason(code, details);
    if (reason?.code !== 'route_errors') return [];
    return reason.details.routes.map((text) => {
      const [route = '', instance = ''] = text.split(' ');
      return { route, instance };
    });
  });
}
