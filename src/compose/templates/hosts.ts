// Gives each domain of a template a host name and a route.
// Guarantees: a route has a host name that the user has given, or one below it. No template claims any other.
import { type AddedRoute, isHostName } from '#compose/added-routes.ts';
import { isNumericHost } from '#model/core/address.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { ClusterMeta } from '#model/core/generated.ts';
import { labelOf, withoutDns } from '#model/stacks/catalogs.ts';
import { defaultTls } from '#plan/ingress/cluster/https.ts';
import type { Domain, Template } from './template.ts';

/** The host names of one installation. */
export class Hosts {
  readonly #template: Template;
  readonly #given: readonly AddedRoute[];
  /** The variable that has the app's own host name. */
  readonly #main: string | undefined;
  /** Returns the scheme that a host name gets by default. */
  readonly schemeOf: (host: string) => string;

  /** `addedRoutes`: one without a service is the host name of the app. The others are those of single ports. */
  constructor(template: Template, addedRoutes: readonly AddedRoute[], acme: ClusterMeta['acme']) {
    if (
      addedRoutes.filter(({ service }) => service === undefined).length > 1 ||
      !addedRoutes.every(({ host }) => isHostName(host))
    )
      throw new PhotonError('invalid_argument', 'the host names are invalid', {
        expected: 'one HOST, and others as HOST=SERVICE:PORT',
      });
    this.#template = template;
    this.#given = addedRoutes;
    this.schemeOf = (host) => (defaultTls(host, acme) === 'off' ? 'http' : 'https');
    const names = [...template.variables].flatMap(([name, text]) => (text === '${domain}' ? name : []));
    const routed = template.domains.flatMap(({ host }) => names.filter((name) => host.includes(`\${${name}}`)));
    this.#main = routed.find((name) => /^(main|app|front|dashboard|web)/i.test(name)) ?? routed[0] ?? names[0];
  }

  /** Returns the host name of a variable, or that of the app. Throws `invalid_argument` if the user has given none. */
  hostOf(variable?: string): string {
    const own = this.#template.domains.flatMap((domain) =>
      domain.host === `\${${variable ?? this.#main}}` ? (this.#givenFor(domain) ?? []) : [],
    );
    const app = this.#given.find(({ service }) => service === undefined);
    if (variable !== undefined && variable !== this.#main)
      return own[0]?.host ?? this.#below(variable.replace(/_?(domain|host(name)?|url)/i, ''));
    const { host } = app ?? own[0] ?? this.#given[0] ?? {};
    if (host !== undefined) return host;
    throw new PhotonError('invalid_argument', 'the app needs a host name', { next: `Add --host HOST; ${withoutDns}` });
  }

  /** Returns the routes of the template's domains, and those that the user has added. `expand` expands a host. */
  routes(expand: (host: string) => string): AddedRoute[] {
    const routes: AddedRoute[] = [];
    for (const domain of this.#template.domains) {
      const { isStripped, path, port, service } = domain;
      const own = expand(domain.host).replace(/^https?:\/\//, '');
      const names = [this.#givenFor(domain)?.host ?? own, this.#below(service), this.#below(`${service}-${port}`)];
      const host = names.find(
        (name) => this.#isGiven(name) && !routes.some((route) => route.host === name && (route.path ?? '/') === path),
      );
      if (host === undefined) continue;
      if (isNumericHost(host) && !this.#given.some((route) => route.host === host))
        throw new PhotonError(
          'invalid_argument',
          `${service}:${port} needs a host name of its own, and an IP address has none below it`,
          {
            next: `Give the app a name, such as --host NAME.local, or add --host HOST=${service}:${port}`,
          },
        );
      routes.push({ host, service, port, ...(path !== '/' && { path, ...(isStripped && { strip_prefix: true }) }) });
    }
    const isUsed = ({ host, service }: AddedRoute): boolean =>
      service === undefined || routes.some((route) => route.host === host && route.service === service);
    return [...routes, ...this.#given.filter((route) => !isUsed(route))];
  }

  #givenFor(domain: Domain): AddedRoute | undefined {
    const { port: first } = this.#template.domains.find(({ service }) => service === domain.service) ?? domain;
    return this.#given.find(({ port = first, service }) => service === domain.service && port === domain.port);
  }

  #below(words: string): string {
    return `${labelOf(words) || 'app'}${this.hostOf().endsWith('.local') ? '-' : '.'}${this.hostOf()}`;
  }

  #isGiven(name: string): boolean {
    const isBelow = (host: string): boolean => name.endsWith(`${host.endsWith('.local') ? '-' : '.'}${host}`);
    return isHostName(name) && this.#given.some(({ host }) => name === host || isBelow(host));
  }
}
