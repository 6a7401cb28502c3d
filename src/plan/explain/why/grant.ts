// Explains the host access of a service, and its grant.
import { commandLine } from '#model/core/advice.ts';
import type { Service } from '#model/core/generated.ts';
import { describeHostAccess } from '#plan/grants/describe-access.ts';
import { workloadOfService } from '#plan/grants/grants.ts';
import { escapeInvisible } from '#plan/grants/describe-access.ts';
import { gapAfter, grantAfter, type ServiceChange } from '#plan/apps/services/grant-changes.ts';
import { hasEnded } from '#plan/jobs/run.ts';
import { recordsOf } from '#plan/explain/findings/facts.ts';
import { listAccess } from '#model/grants/access-names.ts';
import { type Why } from './parts.ts';

/** Returns sentences about what a service asks for and what is granted; none if it is confined and has no grant. */
export function grantLines(why: Why, name: string): string[] {
  const service = why.tables.services.get(name)?.record;
  const grant = why.tables.grants.get(name)?.record;
  const { access = [], spec: specDigest } = service ? workloadOfService(service, why.context.reserved) : {};
  const requestLines = [
    ...access.map((access) => `asks for ${describeHostAccess(access)}`),
    ...(specDigest === undefined ? [] : [`its spec_sha256 is ${specDigest}`]),
    ...(service && specDigest !== undefined ? missingGrantLines(why, service) : []),
  ];
  if (!grant) return requestLines;
  const {
    granted_at: at,
    granted_by: by,
    image,
    later_revisions: coversLaterRevisions,
    spec_sha256: grantedSpec,
  } = grant;
  const coverage = coversLaterRevisions
    ? 'all later revisions'
    : grantedSpec === specDigest
      ? 'this spec'
      : 'another spec';
  const parts = [
    `granted${by === undefined ? '' : ` by ${by}`}${at === undefined ? '' : ` at ${at}`}: ${listAccess(grant.access) || 'only what ran before'}`,
    ...(coversLaterRevisions || grantedSpec !== undefined ? [`for ${coverage}`] : []),
    ...(image === undefined ? [] : [`with the image ${image}`]),
  ];
  return [...requestLines, parts.join('; ')];
}

/**
 * Returns lines that say how to add the grant that a service lacks, by command or with etcdctl; none if its grant
 * suffices. That grant also covers the instances that run.
 */
function missingGrantLines({ context, tables }: Why, service: Service): string[] {
  const { name } = service;
  // Evaluate the service as a change that changes nothing.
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
