// How the overview and an app's page show the state of an app, of its deployments and of its backups.
import { useOperation } from '#dashboard/api/queries.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { Status, Time, type Tone, wordsOf } from '#dashboard/ui/text.tsx';
import { byUrgency, type ServiceSummary, stateOf } from './subjects.tsx';

export type AppSummary = ResultOf<'summarizeApps'>[number];

const watch = [
  'service',
  'service-status',
  'stack',
  'stack-status',
  'deployment-status',
  'volume',
  'backup',
  'backup-target',
] as const;

/** Returns the latest deployment and the backups of all apps, or of one stack. */
export function useApps(stack?: string) {
  return useOperation('summarizeApps', { stack }, { watch });
}

interface AppFacts {
  services: readonly ServiceSummary[];
  deployment?: AppSummary['deployment'];
}

/**
 * Returns the label and the colour for the state of an app: that of its worst service, unless all is well. Before it
 * has services, that is the progress of its deployment.
 */
export function appStateOf({ deployment, services }: AppFacts): { tone: Tone; label: string } {
  if (services.length === 0 && deployment && isUnderWay(deployment.state))
    return { tone: 'busy', label: wordsOf(deployment.state) };

  const others = services.filter(({ is_job: isJob, state }) => !isJob || state !== 'failed');
  if (others.length === services.length || others.every(({ is_job: isJob }) => isJob)) return worstStateOf(services);

  // The services still serve after the run of a job has failed.
  const state = worstStateOf(others);
  return state.tone === 'good' ? { tone: 'warn', label: 'Job failed' } : state;
}

function worstStateOf(services: readonly ServiceSummary[]): { tone: Tone; label: string } {
  const [worst] = byUrgency(services);
  if (!worst) return { tone: 'idle', label: 'Not deployed' };
  if (['bad', 'warn', 'busy'].includes(stateOf(worst).tone)) return stateOf(worst);

  // A job that has succeeded says nothing about the services beside it.
  const permanent = services.filter(({ is_job: isJob, state }) => !isJob && state !== 'completed');
  const undecided = permanent.find(({ state }) => state === 'waiting');
  const stopped = permanent.filter(({ state }) => state === 'stopped');
  if (undecided || permanent.length === 0) return stateOf(undecided ?? worst);
  if (stopped.length === 0) return { tone: 'good', label: 'Ready' };
  return { tone: 'idle', label: stopped.length === permanent.length ? 'Stopped' : 'Partly stopped' };
}

export function AppStatus(app: AppFacts) {
  const { label, tone } = appStateOf(app);
  return <Status tone={tone}>{label}</Status>;
}

/** Returns the URLs of an app, each once, the shortest first. */
export function urlsOf(services: readonly ServiceSummary[]): string[] {
  return [...new Set(services.flatMap(({ urls = [] }) => urls))].sort((a, b) => a.length - b.length);
}

const deploymentTones: Partial<Record<string, Tone>> = {
  succeeded: 'good',
  unverified: 'warn',
  paused: 'warn',
  'needs approval': 'warn',
  failed: 'bad',
  'rolled back': 'bad',
  applied: 'idle',
  superseded: 'idle',
  cancelled: 'idle',
};

export const isUnderWay = (state: string): boolean => deploymentTones[state] === undefined;
export const hasFailed = (state: string): boolean => deploymentTones[state] === 'bad';

/** Checks whether the latest deployment or a backup has failed. The app may still be ready. */
export function hasFailure({ backup, deployment }: AppSummary): boolean {
  return backup.state === 'failed' || hasFailed(deployment?.state ?? '');
}

export function DeploymentStatus({ state }: { state: string }) {
  return <Status tone={deploymentTones[state] ?? 'busy'}>{wordsOf(state)}</Status>;
}

const backupStates = {
  saved: ['good', 'Saved'],
  local: ['warn', 'Local only'],
  pending: ['idle', 'None yet'],
  unsaved: ['warn', 'Not backed up'],
  failed: ['bad', 'Failed'],
  excluded: ['idle', 'Turned off'],
  no_data: ['idle', 'No volumes'],
} as const;

export function BackupStatus({ backup: { at, state } }: Pick<AppSummary, 'backup'>) {
  const [tone, label] = backupStates[state];
  return (
    <>
      <Status tone={tone}>{state === 'unsaved' && at !== undefined ? 'Incomplete' : label}</Status>{' '}
      {(state === 'saved' || state === 'local') && (
        <span className="muted">
          <Time at={at} />
        </span>
      )}
    </>
  );
}
