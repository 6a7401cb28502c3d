// Gives each domain of a template a host name and a route.
// Guarantees: a route has a host name that the user has given, or one below it. No template claims any other.
import { type AddedRoute, isHostName } from '#compose/added-routes.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Domain, Template } from './template.ts';

/** The host names of one installation. */
export class Hosts {
  readonly #template: Template;
  readonly #given: readonly AddedRoute[];
  /** The variable that has the app's own host name. */
  readonly #main: string | undefined;

  /** `given`: one without a service is the host name of the app. The others are those of single ports. */
  constructor(template: Template, given: readonly AddedRoute[]) {
    if (given.filter(({ service }) => service === undefined).length > 1 || !given.every(({ host }) => isHostName(host)))
      throw new PhotonError('invalid_argument', 'the host names are invalid', {
        expected: 'one HOST, and any number of HOST=SERVICE:PORT',
      });
    this.#template = template;
    this.#given = given;
    const names = [...template.variables].flatMap(([name, text]) => (text === '${domain}' ? name : []));
    const routed = template.domains.flatMap(({ host }) => names.filter((name) => host.includes(`\${${name}}`)));
    this.#main = routed.find((name) => /^(main|app|front|dashboard|web)/i.test(name)) ?? routed[0] ?? names[0];
  }

  /** Returns the host name of a variable, or that of the app. Throws `invalid_argument` if the user has given none. */
  readonly hostOf = (variable?: string): string => {
    const own = this.#template.domains.flatMap((one) => (one.host === `\${${variable ?? this.#main}}` ? (this.#givenFor(one) ?? []) : []));
    const app = this.#given.find(({ service }) => service === undefined);
    if (variable !== undefined && variable !== this.#main)
      return own[0]?.host ?? this.#below(variable.replace(/_?(domain|host(name)?|url)/i, ''));
    const { host } = app ?? own[0] ?? this.#given[0] ?? {};
    if (host === undefined) throw new PhotonError('invalid_argument', 'the app needs a host name', { next: 'Add --host HOST' });
    return host;
  };

  /** Returns the routes of the template's domains, and those that the user has added. `expand` expands a host. */
  routes(expand: (host: string) => string): AddedRoute[] {
    const routes: AddedRoute[] = [];
    for (const domain of this.#template.domains) {
      const { isStripped, path, port, service } = domain;
      const own = expand(domain.host).replace(/^https?:\/\//, '');
      const names = [this.#givenFor(domain)?.host ?? own, this.#below(service), this.#below(`${service}-${port}`)];
      const host = names.find((name) => this.#isGiven(name) && !routes.some((one) => one.host === name && (one.path ?? '/') === path));
      if (host !== undefined)
        routes.push({ host, service, port, ...(path !== '/' && { path, ...(isStripped && { strip_prefix: true }) }) });
    }
    const isUsed = ({ host, service }: AddedRoute): boolean =>
      service === undefined || routes.some((one) => one.host === host && one.service === service);
    return [...routes, ...this.#given.filter((one) => !isUsed(one))];
  }

  #givenFor(domain: Domain): AddedRoute | undefined {
    const { port: first } = this.#template.domains.find(({ service }) => service === domain.service) ?? domain;
    return this.#given.find(({ port = first, service }) => service === domain.service && port === domain.port);
  }

  #below(words: string): string {
    const label = (words.toLowerCase().match(/[a-z0-9]+/g) ?? ['app']).join('-').slice(0, 30).replace(/-$/, '');
    return `${label}${this.hostOf().endsWith('.local') ? '-' : '.'}${this.hostOf()}`;
  }

  #isGiven(name: string): boolean {
    const isBelow = (host: string): boolean => name.endsWith(`${host.endsWith('.local') ? '-' : '.'}${host}`);
    return isHostName(name) && this.#given.some(({ host }) => name === host || isBelow(host));
  }
}
