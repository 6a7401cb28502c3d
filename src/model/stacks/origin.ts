// Words where a deployment came from, for the history, the events and the dashboard.
import type { DeploymentOrigin } from '#model/core/generated.ts';

/**
 * Returns a noun phrase in lower case, such as `edit of compose.yaml`. It leaves out the details that the origin lacks.
 */
export function describeOrigin({
  commit,
  directory,
  machine,
  rolled_back: service,
  subject,
  template,
  to,
  type,
}: DeploymentOrigin): string {
  const id = commit && shortCommit(commit);
  const place = [machine, directory].filter(Boolean).join(':');
  if (service !== undefined) return `rollback of ${service}${subject ? `, which restored ${subject}` : ''}`;
  return {
    files: place ? `files of ${place}` : 'files',
    edit: `edit of ${subject ?? 'a file'}`,
    variables: `change of ${subject ?? 'environment variables'}`,
    overrides: subject ?? 'change of a domain or a database',
    pull: subject ?? 'newer images',
    redeploy: 'redeployment',
    clone: `clone${subject ? ` of ${subject}` : ''}`,
    scale: `scaling${subject ? ` of ${subject}` : ''}`,
    rollback: `rollback to deployment ${to}`,
    commit: `commit ${id}${subject ? `: ${subject}` : ''}`,
    template: `template${template ? ` ${template}` : ''}${id ? ` at ${id}` : ''}`,
  }[type];
}

/** Returns the id of a commit for readers. An approval needs the whole one. */
export const shortCommit = (commit: string): string => commit.slice(0, 12);
