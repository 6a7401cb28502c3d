// Reasons that are about stacks.
import { type Advice, advise, commandFor } from '#model/core/advice.ts';
import type { DeploymentOrigin } from '#model/core/generated.ts';
import { listed } from '#model/core/phrases.ts';
import { type Details, fact, row } from '#model/core/reason-row.ts';
import { describeOrigin, shortCommit } from './origin.ts';

const deployment = {
  number: 'number',
  user: 'text',
  origin: 'text',
  commit: 'text?',
  to: 'number?',
  /** As `describeStatus` words it. Absent in the events of format 3. */
  outcome: 'text?',
} as const;

function deploymentText({ commit, number, origin, outcome, to, user }: Details<typeof deployment>): string {
  const deploymentOrigin = { type: origin, commit, to } as DeploymentOrigin;
  return `deployment ${number} by ${user} (${describeOrigin(deploymentOrigin)})${outcome === undefined ? '' : ` ${outcome}`}`;
}

/** `stage`: `build` if the commit has begun a build, and has not become a deployment. */
function failedCommitAdvice(stack: string, stage: string | undefined): Advice {
  const firstStep =
    stage === 'build'
      ? advise`read the build log: ${commandFor('buildLog', { stack })}. Then push a fix`
      : advise`push a fix. For the logs of a crash: ${commandFor('stackLogs', { stack, previous: true })}`;
  return advise`${firstStep}. To correct a variable: ${commandFor('setStackVariable', { stack, name: 'NAME' })}. To change an option: ${commandFor('connectStack', { stack, url: 'URL' })}. To try this commit again: ${commandFor('resumeStack', { stack })}`;
}

export const stackReasons = {
  deployed: fact(deployment, deploymentText),
  deployment_failed: fact(deployment, deploymentText),
  deployment_partial: row(
    { stack: 'text', number: 'number', problem: 'text' },
    ({ number, problem }) => `the stack has only a part of deployment ${number}, which ${problem}`,
    (_about, { stack }) =>
      advise`fix the cause, and deploy again; or roll back: ${commandFor('rollbackStack', { stack })}`,
    'critical',
  ),
  deletion_partial: row(
    { stack: 'text', services: 'texts' },
    ({ services }) => `the deletion of the stack was interrupted, and has left ${listed(services)}`,
    (_about, { stack }) => advise`run it again: ${commandFor('deleteStack', { stack, confirm: true })}`,
  ),
  prune_pending: row(
    { number: 'number', services: 'texts' },
    ({ number, services }) => `deployment ${number} has not succeeded, so it has not deleted ${listed(services)}`,
    () => 'deploy again with --prune',
  ),
  held_for_takeover: row(
    { stack: 'text', node: 'text' },
    ({ node }) => `it does not run until the containers of Docker Compose on ${node} have stopped`,
    (_about, { stack }) =>
      advise`nothing: it starts then. To cancel the takeover: ${commandFor('handBackStack', { stack })}`,
    'notice',
  ),
  held_for_clone: row(
    { backup: 'text' },
    ({ backup }) => `it does not run until the clone has the data of the backup ${backup}`,
    'nothing: it starts then',
    'notice',
  ),
  clone_failed: row(
    { stack: 'text', problem: 'text' },
    ({ problem }) => `the clone could not get its data: ${problem}`,
    (_about, { stack }) => advise`delete the clone, and create it again: ${commandFor('deleteStack', { stack })}`,
  ),
  taking_over: row(
    { stack: 'text', progress: 'text' },
    ({ progress, stack }) => `the takeover of the stack ${stack} has not ended: ${progress}`,
    advise`nothing: it continues by itself. To see its progress: ${commandFor('getRecords', { kind: 'takeovers' })}`,
    'notice',
  ),
  takeover_failed: row(
    { stack: 'text', problem: 'text' },
    ({ problem, stack }) =>
      `the takeover of the stack ${stack} has failed, and its old containers are as before: ${problem}`,
    (_about, { stack }) =>
      advise`fix the cause, and run the command again. To acknowledge it instead: ${commandFor('deleteRecords', { kind: 'takeover', ids: [stack], force: true })}`,
  ),
  hand_back_failed: row(
    { stack: 'text', node: 'text', problem: 'text' },
    ({ node, problem, stack }) =>
      `the stack ${stack} is deleted, but not all old containers on ${node} run: ${problem}`,
    (_about, { stack }) => advise`fix the cause, and run: ${commandFor('handBackStack', { stack })}`,
    'critical',
  ),
  second_writer: row(
    { containers: 'texts', services: 'texts', problem: 'text' },
    ({ containers, problem, services }) =>
      `the data of ${services.join(', ')} has a second writer: could not kill the container ${containers.join(', ')} of Docker Compose: ${problem}`,
    'kill it on the node now, with docker kill. Then check the data, and restore a backup if it is damaged',
    'critical',
  ),
  second_writer_killed: row(
    { containers: 'texts', services: 'texts' },
    ({ containers, services }) =>
      `the data of ${services.join(', ')} had a second writer within the last day: the agent kills the container ${containers.join(', ')} of Docker Compose when it starts`,
    'check the data, and restore a backup if it is damaged. Do not run docker compose up again, and disable any unit or cron job that does',
  ),
  commit_failed: row(
    { stack: 'text', commit: 'text', problem: 'text', stage: 'text?', notes_version: 'text?' },
    ({ commit, problem, stage }) =>
      `commit ${shortCommit(commit)} ${stage === 'build' ? 'was not deployed' : 'has failed'}: ${problem}`,
    (_about, { stack, stage }) => failedCommitAdvice(stack, stage),
  ),
  commit_needs_grant: row(
    { stack: 'text', commit: 'text', problem: 'text' },
    ({ commit, problem }) => `commit ${shortCommit(commit)} waits for an operator: ${problem}`,
    (_about, { commit, stack }) =>
      advise`review the commit, then run as an operator: ${commandFor('approveCommit', { stack, commit })}`,
  ),
  following_retries: row(
    { stack: 'text', problem: 'text' },
    ({ problem }) => `new commits are delayed: ${problem}`,
    'the controller retries; if the cause does not end by itself, fix it',
    'notice',
  ),
  following_blocked: row(
    { stack: 'text', problem: 'text' },
    ({ problem }) => `new commits are not deployed: ${problem}`,
    (_about, { stack }) =>
      advise`fix the cause; the controller retries. To change the credentials: ${commandFor('connectStack', { stack, url: 'URL' })}`,
  ),
  rebuild_failed: row(
    { stack: 'text', problem: 'text' },
    ({ problem }) => `could not replace its lost images: ${problem}`,
    (_about, { stack }) =>
      advise`fix the cause; the controller retries. Or deploy the latest commit now: ${commandFor('resumeStack', { stack })}. The log of the build: ${commandFor('buildLog', { stack })}`,
  ),
  following_paused: row(
    { stack: 'text', by: 'text', cause: 'text' },
    ({ by, cause }) =>
      `new commits are not deployed: ${by} has paused that${cause === 'pause' ? '' : ` by a deployment (${cause})`}`,
    (_about, { stack }) =>
      advise`to deploy the latest commit, and follow again: ${commandFor('resumeStack', { stack })}`,
    'notice',
  ),
} as const;
