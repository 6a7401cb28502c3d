// What the deployments of an app without a compose file share, whether it is an image, a directory or a commit.
import type { ImageBuild } from '#compose/build.ts';
import { type GeneratedApp, generatedService } from '#compose/generate/app.ts';
import { advise, commandFor } from '#model/core/advice.ts';
import type { Stack } from '#model/core/generated.ts';
import { defaultHostOf } from '#model/ingress/base-domain.ts';
import type { OpContext } from '#ops/core/context.ts';
import type { MessageEvent } from '#ops/core/stream.ts';
import { checkHostName } from '#ops/ingress/dns.ts';
import { checkChange } from '#ops/store/change.ts';
import { readOne, readRecord } from '#ops/store/read.ts';
import { note, warning } from '#plan/stacks/deployment-request.ts';
import { overridesOf, overridesWith } from '#plan/stacks/overrides.ts';

export interface AppHost {
  host: string;
  /** Default: that of the app. */
  port?: number;
}

/** Says what the app was recognized as, and what its user should know. */
export function describeApp(app: GeneratedApp): MessageEvent[] {
  const { description, dockerfile, image, isStatic, ports, warnings = [] } = app;
  if (image !== undefined) return warnings.map(warning);

  const hasKnownPort = isStatic || (dockerfile === undefined && ports.length > 0);
  const portHint = hasKnownPort ? '' : '. It gets its port as PORT: set that variable if it listens at a fixed one';
  return [note(`There is no compose file, so this is deployed as ${description}${portHint}`), ...warnings.map(warning)];
}

/**
 * Returns the stack's overrides with the domains of its app, which later deployments keep. `hosts` replace those that
 * it has. Without them, only a new web app gets one, below the base domain. Throws `invalid_argument` for a host name.
 */
export async function* overridesForApp(
  context: OpContext,
  { overrides = {}, stack }: Stack,
  isWeb: boolean,
  hosts: readonly AppHost[] | undefined,
): AsyncGenerator<MessageEvent, Stack['overrides']> {
  const service = `${stack}-${generatedService}`;
  const before = overridesOf(overrides, service);
  const withHosts = (routes: readonly AppHost[]): Stack['overrides'] => {
    for (const { host } of routes) checkHostName(host);
    const changed = overridesWith(overrides, service, { ...before, routes: [...routes] });
    checkChange('stack', [stack], { stack, overrides: changed });
    return changed;
  };
  if (hosts) return withHosts(hosts);
  if (before.routes || (await readOne(context, 'service', [service]))) return overrides;

  const host = defaultHostOf(stack, (await readRecord(context, 'cluster', []))?.base_domain);
  if (isWeb && host !== undefined) return withHosts([{ host }]);

  const addDomain = commandFor('addDomain', host === undefined ? { service, host: 'HOST' } : { service });
  const state = isWeb
    ? 'The app has no URL yet'
    : 'The app gets no URL by itself, because it may not be meant for visitors';
  yield note(advise`${state}. To give it ${host ?? 'one'}: ${addDomain}`);
  return overrides;
}

/** Returns the stack's record without the name that its app has got below the base domain. */
export function withoutDefaultHost(record: Stack, baseDomain: string | undefined): Stack {
  const service = `${record.stack}-${generatedService}`;
  const before = overridesOf(record.overrides, service);
  if (!before.routes) return record;

  const routes = before.routes.filter(({ host }) => host !== defaultHostOf(record.stack, baseDomain));
  return { ...record, overrides: overridesWith(record.overrides, service, { ...before, routes }) };
}

/** Returns a placeholder for the id of each image of a preview, which builds nothing. */
export function unbuiltImagesOf(builds: readonly ImageBuild[]): Record<string, string> {
  return Object.fromEntries(builds.map(({ image }) => [image, `sha256:${'0'.repeat(64)}`]));
}
