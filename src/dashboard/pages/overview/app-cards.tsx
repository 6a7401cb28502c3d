// One card for each app: a stack, or a service outside of any.
import { useState } from 'react';
import { Link } from 'wouter';
import { useOperation } from '#dashboard/api/queries.ts';
import {
  AppStatus,
  type AppSummary,
  appStateOf,
  BackupStatus,
  DeploymentStatus,
  hasFailure,
  urlsOf,
  useApps,
} from '#dashboard/pages/apps.tsx';
import {
  type Problem,
  serviceKinds,
  type ServiceSummary,
  urgency,
  Urls,
  withProblems,
} from '#dashboard/pages/subjects.tsx';
import { Empty, Loaded, Section } from '#dashboard/ui/layout.tsx';
import { QuietButton, Time } from '#dashboard/ui/text.tsx';
import { unknown } from '#dashboard/ui/usage.tsx';

interface App extends AppSummary {
  services: readonly ServiceSummary[];
}

const firstApps = 12;
const moreApps = 60;

/** Gives each app its services, and sorts the apps so that those that need attention come first. */
function withServices(summaries: readonly AppSummary[], services: readonly ServiceSummary[]): App[] {
  const byApp = Map.groupBy(services, ({ service, stack }) => (stack ? `stack/${stack}` : `service/${service}`));
  const ranked = summaries.map((summary) => {
    const own = byApp.get(`${summary.kind}/${summary.name}`) ?? [];
    const rank = urgency.indexOf(appStateOf({ ...summary, services: own }).tone);
    return { ...summary, services: own, rank: hasFailure(summary) ? Math.min(rank, urgency.indexOf('warn')) : rank };
  });
  return ranked.sort((a, b) => a.rank - b.rank);
}

/** Returns the text in which a search finds an app. */
function textOf({ deployment, name, services }: App): string {
  const parts = services.flatMap(({ image, service, urls = [] }) => [service, image, ...urls]);
  return [name, appStateOf({ deployment, services }).label, ...parts].join(' ').toLowerCase();
}

export function AppCards({ problems, mayDeploy }: { problems: readonly Problem[] | undefined; mayDeploy: boolean }) {
  const summaries = useApps();
  const services = useOperation('listServices', {}, { watch: serviceKinds });
  const [search, setSearch] = useState('');
  const total = summaries.data?.length ?? 0;
  const searchField = (total > firstApps || search !== '') && (
    <input
      type="search"
      aria-label="Search apps"
      placeholder="Search apps"
      value={search}
      onChange={({ target }) => setSearch(target.value)}
    />
  );
  const empty = (
    <Empty title="No apps yet">
      {mayDeploy && <Link href="/deploy">Deploy a repository, a compose file, or an app of a catalog</Link>}
    </Empty>
  );
  const cards = (found: readonly AppSummary[]) => (
    <Loaded query={services}>
      {(states) => <Cards apps={withServices(found, withProblems(states, problems))} search={search} />}
    </Loaded>
  );
  return (
    <Section title="Apps" note={total || undefined} actions={searchField}>
      <Loaded query={summaries}>{(found) => (found.length === 0 ? empty : cards(found))}</Loaded>
    </Section>
  );
}

function Cards({ apps, search }: { apps: readonly App[]; search: string }) {
  const [limit, setLimit] = useState(firstApps);
  const text = search.trim().toLowerCase();
  const found = text === '' ? apps : apps.filter((app) => textOf(app).includes(text));
  if (found.length === 0) return <Empty title="No app matches the search" />;
  return (
    <>
      <ul className="deployed">
        {found.slice(0, limit).map((app) => (
          <Card key={`${app.kind}/${app.name}`} app={app} />
        ))}
      </ul>
      {found.length > limit && (
        <p className="row muted">
          {limit} of {found.length.toLocaleString('en')}
          <QuietButton onClick={() => setLimit(limit + moreApps)}>Show more</QuietButton>
        </p>
      )}
    </>
  );
}

function Card({ app: { backup, deployment, kind, name, services } }: { app: App }) {
  const urls = urlsOf(services);
  return (
    <li className="card padded column" aria-label={name}>
      <div className="field">
        <div className="row">
          <Link href={`/${kind}s/${name}`} className="grow title">
            {name}
          </Link>
          <AppStatus services={services} deployment={deployment} />
        </div>
        {urls.length > 0 ? <Urls urls={urls} most={1} /> : <span className="muted">No domain</span>}
      </div>
      <dl className="pairs">
        <dt>Deployment</dt>
        <dd>
          {deployment ? <DeploymentStatus state={deployment.state} /> : unknown}{' '}
          <span className="muted">{deployment?.at && <Time at={deployment.at} />}</span>
        </dd>
        <dt>Backup</dt>
        <dd>
          <BackupStatus backup={backup} />
        </dd>
      </dl>
    </li>
  );
}
