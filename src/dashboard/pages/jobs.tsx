// The jobs, and one job with its runs and the output of one run.
import { Link, useLocation, useParams } from 'wouter';
import { commandLine } from '#model/core/advice.ts';
import { useOperation, useRecords } from '#dashboard/api/queries.ts';
import type { RecordOf, ResultOf } from '#dashboard/api/types.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { Empty, Loaded, Page, Section } from '#dashboard/ui/layout.tsx';
import { LoadedTable, Table } from '#dashboard/ui/table.tsx';
import { Output, Paragraph, Status, Time, wordsOf } from '#dashboard/ui/text.tsx';
import { unknown } from '#dashboard/ui/usage.tsx';

type Run = NonNullable<ResultOf<'listJobs'>[number]['last_run']>;

const tones = { pending: 'busy', running: 'busy', succeeded: 'good', failed: 'bad', stopped: 'idle' } as const;

function RunStatus({ run: { state = 'pending' } }: { run: Run }) {
  return <Status tone={tones[state]}>{wordsOf(state)}</Status>;
}

function scheduleOf({ schedule }: Pick<RecordOf<'service'>, 'schedule'>) {
  return schedule ? (
    <code>{[schedule.cron, schedule.time_zone].join(' ').trim()}</code>
  ) : (
    <span className="muted">On request</span>
  );
}

function durationOf({ started_at: start = '', ended_at: end = '' }: Run) {
  const seconds = Math.round((Date.parse(end) - Date.parse(start)) / 1000);
  if (Number.isNaN(seconds)) return unknown;
  return seconds < 120 ? `${seconds} s` : `${Math.round(seconds / 60)} min`;
}

export function Jobs() {
  const { job, run } = useParams();
  return job === undefined ? <JobList /> : <JobPage job={job} selected={run} />;
}

function JobList() {
  const jobs = useOperation('listJobs', {}, { watch: ['service', 'service-status', 'job-run'] });
  return (
    <Page title="Jobs" summary="Work that runs to completion, on request or on a schedule">
      <LoadedTable
        label="jobs"
        query={jobs}
        keyOf={({ job }) => job}
        textOf={({ job, last_run: last }) => `${job} ${last?.state}`}
        empty={
          <Empty title="No jobs yet">
            <p>
              Paste a manifest with <code>kind: Job</code> into <Link href="/deploy?from=file">Deploy</Link>.
            </p>
          </Empty>
        }
        columns={[
          { title: 'Job', cell: ({ job }) => <Link href={`/jobs/${job}`}>{job}</Link> },
          {
            title: 'Last run',
            cell: ({ last_run: last }) => (last ? <RunStatus run={last} /> : <Status tone="idle">None</Status>),
          },
          { title: 'Created', kind: 'detail', cell: ({ last_run: last }) => <Time at={last?.created_at} /> },
          { title: 'Schedule', kind: 'detail', cell: scheduleOf },
          { title: 'Next run', kind: 'number', cell: ({ next_run_at: at }) => <Time at={at} /> },
        ]}
      />
    </Page>
  );
}

/** Shows the runs of a job, and the output of the selected one, or else of the first. */
function JobPage({ job, selected }: { job: string; selected: string | undefined }) {
  const [, navigate] = useLocation();
  const [service] = useRecords('service', job).data ?? [];
  const listed = useOperation('listRuns', { job }, { watch: [`service/${job}`, `job-run/${job}`] });
  const runs = listed.data?.flatMap((run) => ('invalid' in run ? [] : [run])) ?? [];
  const shown = runs.find(({ run_id: id }) => selected === undefined || id === selected);
  const actions = service && (
    <>
      <Link href={`/services/${job}/logs`} className="button">
        Logs
      </Link>
      <Action
        label="Run"
        look="primary"
        title={`Run ${job}`}
        operation="runJob"
        input={{ job }}
        stack={service.stack}
        changes={[{ subject: `job-run/${job}`, action: 'create', notes: ['a new run starts now'] }]}
        command={commandLine('runJob', { job })}
        onDone={({ id }) => navigate(`/jobs/${id}`)}
      />
    </>
  );
  return (
    <Page
      title={job}
      parents={[{ label: 'Jobs', href: '/jobs' }]}
      summary={service && scheduleOf(service)}
      actions={actions}
    >
      <Loaded query={listed}>
        {() => (
          <>
            {shown && <RunOutput key={shown.run_id} run={shown} stack={service?.stack} />}
            {!shown && selected !== undefined && <Empty title={`There is no run ${selected}`} />}
            <Section title="Runs" note={runs.length || undefined}>
              <Table
                label="runs"
                rows={runs}
                keyOf={({ run_id: id }) => id}
                columns={[
                  {
                    title: 'Run',
                    cell: (run) => (
                      <Link href={`/jobs/${job}/${run.run_id}`} aria-current={run === shown || undefined}>
                        {run.run_id}
                      </Link>
                    ),
                  },
                  { title: 'State', cell: (run) => <RunStatus run={run} /> },
                  {
                    title: 'Trigger',
                    kind: 'detail',
                    cell: ({ trigger }) => <span className="muted">{wordsOf(trigger)}</span>,
                  },
                  { title: 'Created', kind: 'detail', cell: ({ created_at: at }) => <Time at={at} /> },
                  { title: 'Duration', kind: 'detail', cell: durationOf },
                  { title: 'Exit code', kind: 'number', cell: ({ exit_code: code }) => code ?? unknown },
                ]}
              />
            </Section>
          </>
        )}
      </Loaded>
    </Page>
  );
}

/** Shows the state of a run and the output of its tasks, with a button that stops an active one. */
function RunOutput({ run, stack }: { run: Run; stack: string | undefined }) {
  const { service, run_id: id, state = 'pending', message, tasks = [] } = run;
  const name = `${service}/${id}`;
  const isActive = tones[state] === 'busy';
  const outputs = useOperation(
    'readJobOutput',
    { run: name },
    { watch: [`job-run/${name}`], ...(isActive && { everyMs: 2000 }) },
  );
  const stop = isActive && run.desired !== 'stopped' && (
    <Action
      label="Stop"
      look="danger"
      title={`Stop ${id}`}
      operation="stopRun"
      input={{ run: name }}
      stack={stack}
      changes={[
        {
          subject: `job-run/${name}`,
          action: 'update',
          differences: [{ path: 'desired', before: 'running', after: 'stopped' }],
        },
      ]}
      command={commandLine('stopRun', { run: id })}
    />
  );
  return (
    <Section title="Output" actions={stop}>
      <div className="card padded column">
        <div className="row">
          <strong className="grow">{id}</strong>
          <RunStatus run={run} />
        </div>
        {message && <Paragraph text={message} />}
        <Loaded query={outputs}>
          {(found) =>
            found.length === 0 ? (
              <p className="muted">{isActive ? 'No output yet.' : 'No output.'}</p>
            ) : (
              found.map(({ task, attempt = 1, node_id: node, cut, text }) => (
                <div key={task} className="field">
                  <small className="muted">
                    {tasks.length > 1 ? `Task ${task}, attempt` : 'Attempt'} {attempt} on {node}
                    {cut && ' · only the last lines'}
                  </small>
                  <Output label={`Output of task ${task}`} text={text} />
                </div>
              ))
            )
          }
        </Loaded>
      </div>
    </Section>
  );
}
