// Gives each domain of a template a host name and a route.
// Guarantees: a route has a host name that the user has given, or one below it. Directly below `.local` or the base
// domain, that is a name which ends in a dash and the given one. No template claims any other.
import { type AddedRoute, isHostName } from '#compose/added-routes.ts';
import { isNumericHost } from '#model/core/address.ts';
import { PhotonError } from '#model/core/errors.ts';
import { wildcardOf } from '#model/ingress/routes.ts';
import { labelOf, withoutDns } from '#model/stacks/catalogs.ts';
import { defaultTls, type TlsDefaults } from '#plan/ingress/cluster/https.ts';
import type { Domain, Template } from './template.ts';

/** The host names of one installation. */
export class Hosts {
  readonly #template: Template;
  readonly #userRoutes: readonly AddedRoute[];
  readonly #baseDomain: string | undefined;
  /** The variable that has the app's own host name. */
  readonly #mainVariable: string | undefined;
  /** Returns the scheme that a host name gets by default. */
  readonly schemeOf: (host: string) => string;

  /** `addedRoutes`: one without a service is the host name of the app. The others are those of single ports. */
  constructor(
    template: Template,
    addedRoutes: readonly AddedRoute[],
    cluster: TlsDefaults | undefined,
    baseDomain?: string,
  ) {
    if (
      addedRoutes.filter(({ service }) => service === undefined).length > 1 ||
      !addedRoutes.every(({ host }) => isHostName(host))
    )
      throw new PhotonError('invalid_argument', 'the host names are invalid', {
        expected: 'one HOST, and others as HOST=SERVICE:PORT',
      });
    this.#template = template;
    this.#userRoutes = addedRoutes;
    this.#baseDomain = baseDomain;
    this.schemeOf = (host) => (defaultTls(host, cluster) === 'off' ? 'http' : 'https');
    const names = [...template.variables].flatMap(([name, text]) => (text === '${domain}' ? name : []));
    const routed = template.domains.flatMap(({ host }) => names.filter((name) => host.includes(`\${${name}}`)));
    this.#mainVariable = routed.find((name) => /^(main|app|front|dashboard|web)/i.test(name)) ?? routed[0] ?? names[0];
  }

  /** Returns the host name of a variable, or that of the app. Throws `invalid_argument` if the user has given none. */
  hostOf(variable?: string): string {
    const routesOfVariable = this.#template.domains.flatMap((domain) =>
      domain.host === `\${${variable ?? this.#mainVariable}}` ? (this.#userRouteFor(domain) ?? []) : [],
    );
    const appRoute = this.#userRoutes.find(({ service }) => service === undefined);
    if (variable !== undefined && variable !== this.#mainVariable)
      return routesOfVariable[0]?.host ?? this.#subdomain(variable.replace(/_?(domain|host(name)?|url)/i, ''));
    const { host } = appRoute ?? routesOfVariable[0] ?? this.#userRoutes[0] ?? {};
    if (host !== undefined) return host;
    throw new PhotonError('invalid_argument', 'the app needs a host name', { next: `Add --host HOST; ${withoutDns}` });
  }

  /**
   * Returns the routes of the template's domains, and those that the user has added. Each domain gets the first host
   * name that is free for its path, and is or lies below one that the user has given. `expand` replaces the variables
   * in a host name.
   */
  routes(expand: (host: string) => string): AddedRoute[] {
    const routes: AddedRoute[] = [];
    for (const domain of this.#template.domains) {
      const { isStripped, path, port, service } = domain;
      const templateHost = expand(domain.host).replace(/^https?:\/\//, '');
      const candidates = [
        this.#userRouteFor(domain)?.host ?? templateHost,
        this.#subdomain(service),
        this.#subdomain(`${service}-${port}`),
      ];
      const host = candidates.find(
        (name) =>
          this.#isUnderUserHost(name) && !routes.some((route) => route.host === name && (route.path ?? '/') === path),
      );
      if (host === undefined) continue;
      if (isNumericHost(host) && !this.#userRoutes.some((route) => route.host === host))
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
    return [...routes, ...this.#userRoutes.filter((route) => !isUsed(route))];
  }

  /**
   * Returns the user's route for a domain's service and port. A route without a port means the service's first domain.
   */
  #userRouteFor(domain: Domain): AddedRoute | undefined {
    const { port: first } = this.#template.domains.find(({ service }) => service === domain.service) ?? domain;
    return this.#userRoutes.find(({ port = first, service }) => service === domain.service && port === domain.port);
  }

  /** Returns a name below the app's host name. */
  #subdomain(words: string): string {
    return `${labelOf(words) || 'app'}${this.#suffixOf(this.hostOf())}`;
  }

  /**
   * Returns the end of the names below a host name. They are joined with a dash in `.local`, which allows only one
   * label, and below the base domain, whose wildcard certificate covers only one.
   */
  #suffixOf(host: string): string {
    return host.endsWith('.local') || wildcardOf(host) === `*.${this.#baseDomain}` ? `-${host}` : `.${host}`;
  }

  #isUnderUserHost(name: string): boolean {
    return (
      isHostName(name) && this.#userRoutes.some(({ host }) => name === host || name.endsWith(this.#suffixOf(host)))
    );
  }
}
