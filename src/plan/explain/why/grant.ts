// Explains the host access of a service, and its grant.
import { commandLine } from '#model/core/advice.ts';
import type { Service } from '#model/core/generated.ts';
import { describeHostAccess } from '#plan/grants/describe-access.ts';
import { workloadOfService } from '#plan/grants/grants.ts';
import { escapeInvisible } from '#plan/grants/describe-access.ts';
import { gapAfter, grantAfter, type ServiceChange } from '#plan/apps/services/grant-changes.ts';
import { hasEnded } from '#plan/jobs/run.ts';
import { recordsOf } from '#plan/explain/findings/facts.ts';
import { type Why } from './parts.ts';

/** Returns sentences about what a service asks for and what is granted; none if it is confined and has no grant. */
export function grantLines(why: Why, name: string): string[] {
  const service = why.tables.services.get(name)?.record;
  const grant = why.tables.grants.get(name)?.record;
  const { access = [], spec } = service ? workloadOfService(service, why.context.reserved) : {};
  const asked = [
    ...access.map((access) => `asks for ${describeHostAccess(access)}`),
    ...(spec === undefined ? [] : [`its spec_sha256 is ${spec}`]),
    ...(service && spec !== undefined ? missingGrantLines(why, service) : []),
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

/** Returns the key and the value of the grant that a service lacks. That grant also covers the instances that run. */
function missingGrantLines({ context, tables }: Why, service: Service): string[] {
  const { name } = service;
  const change: ServiceChange = {
    grant: tables.grants.get(name)?.record,
    before: service,
    after: service,
    reserved: context.reserved,
    revisions: recordsOf(tables.revisions.get(name)),
    registered: [],
    laterRevisions: false,
    hasUntrustedInput: false,
    othersSecrets: [],
  };
  if (!gapAfter(change)) return [];
  const grant = grantAfter(change, {
    assignments: recordsOf(tables.assignments.get(name)),
    fromRevision: tables.statuses.get(name)?.record.rollout?.from_revision,
    runs: recordsOf(tables.jobRuns.get(name)).filter((run) => !hasEnded(run)),
    isIncomplete: false,
  });
  return [
    `to see what executes and grant it: ${commandLine('addGrant', { services: [name] })}`,
    `only if you wrote this record yourself, you can grant it with etcdctl: put the key ${context.key('grant', name)}`,
    `with the value ${escapeInvisible(JSON.stringify(grant))}`,
  ];
}
