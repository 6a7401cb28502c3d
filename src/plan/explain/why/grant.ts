// Explains the host access of a service, and its grant.
import type { Grant, Service } from '#model/core/generated.ts';
import { describeHostAccess } from '#plan/grants/describe-access.ts';
import { workloadOfService } from '#plan/grants/grants.ts';
import type { Reserved } from '#plan/grants/reserved.ts';

/** Sentences about what a service asks for and what is granted; none if it is confined and has no grant. */
export function grantLines(service: Service | undefined, grant: Grant | undefined, reserved: Reserved): string[] {
  const { access = [], spec } = service ? workloadOfService(service, reserved) : {};
  const asked = [
    ...access.map((one) => `asks for ${describeHostAccess(one)}`),
    ...(spec === undefined ? [] : [`its spec_sha256 is ${spec}`]),
  ];
  if (!grant) return asked;
  const { granted_at: at, granted_by: by, image, later_revisions: isLater, spec_sha256: granted } = grant;
  const holds = isLater ? 'all later revisions' : granted === spec ? 'this spec' : 'another spec';
  const parts = [
    `granted${by === undefined ? '' : ` by ${by}`}${at === undefined ? '' : ` at ${at}`}: ${grant.access.join(', ') || 'only what ran before'}`,
    ...(isLater || granted !== undefined ? [`for ${holds}`] : []),
    ...(image === undefined ? [] : [`with the image ${image}`]),
  ];
  return [...asked, parts.join('; ')];
}
