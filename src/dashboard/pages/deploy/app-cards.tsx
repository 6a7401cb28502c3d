// The apps of catalogs as cards, with a search and categories. The address keeps both, so that "back" returns to them.
import { useState } from 'react';
import { Link, useSearchParams } from 'wouter';
import { Empty } from '#dashboard/ui/layout.tsx';
import { count, printable, QuietButton } from '#dashboard/ui/text.tsx';
import { categoriesOf, findApps } from '#model/stacks/catalogs.ts';
import { type App, AppLogo } from './app-logo.tsx';

const step = 24;
const abbreviations = /\b(ai|api|cms|crm|llm|mcp)\b/g;

/** Formats a tag as words: `developer-tools` becomes `Developer tools`. */
function titleOf(tag: string): string {
  const words = tag.replaceAll('-', ' ').replaceAll(abbreviations, (word) => word.toUpperCase());
  return printable(words.charAt(0).toUpperCase() + words.slice(1));
}

/** Returns the first sentence of a description. The others often advertise the author of the catalog. */
export function summaryOf({ description }: App): string {
  return printable(description.split(/(?<=\.) (?=[A-Z])/)[0] ?? '');
}

/** Shows the apps that match the search and the category. `commits`: of the catalogs, by name. */
export function AppCards({ apps, commits }: { apps: readonly App[]; commits: ReadonlyMap<string, string> }) {
  const [parameters, setParameters] = useSearchParams();
  const [search, setSearch] = useState(parameters.get('search') ?? '');
  const category = parameters.get('category') ?? '';
  const [limit, setLimit] = useState(step);
  const choose = (choice: { search?: string; category?: string }): void => {
    const chosen = Object.entries({ from: 'catalog', search, category, ...choice });
    setParameters(new URLSearchParams(chosen.filter(([, value]) => value !== '')), { replace: true });
    setSearch(choice.search ?? search);
    setLimit(step);
  };

  const categories = categoriesOf(apps);
  const inCategory = apps.filter(({ tags }) => category === '' || tags.includes(category));
  const found = findApps(inCategory, search.split(' '));
  return (
    <>
      <input
        type="search"
        aria-label="Search apps"
        placeholder={`Search ${count(inCategory.length, 'app')}`}
        value={search}
        onChange={({ target }) => choose({ search: target.value })}
      />
      {(categories.length > 0 || category !== '') && (
        <div className="row categories" role="group" aria-label="Categories">
          {['', ...categories].map((tag) => (
            <button
              key={tag}
              type="button"
              className="quiet"
              aria-pressed={tag === category}
              onClick={() => choose({ category: tag })}
            >
              {titleOf(tag || 'all')}
            </button>
          ))}
        </div>
      )}
      {found.length === 0 && (
        <Empty title={category === '' ? 'No app matches the search' : 'No app of this category matches the search'} />
      )}
      <ul className="app-cards" aria-label="apps">
        {found.slice(0, limit).map((app) => (
          <li key={`${app.catalog}/${app.name}`} className="card padded">
            <AppLogo app={app} commit={commits.get(app.catalog)} />
            <div>
              <Link href={`/deploy?from=catalog&app=${app.catalog}/${app.name}`}>{printable(app.title)}</Link>
              {commits.size > 1 && <small className="muted">{app.catalog}</small>}
              <p className="muted">{summaryOf(app)}</p>
            </div>
          </li>
        ))}
      </ul>
      {found.length > limit && (
        <p className="row muted">
          <span className="grow">
            {limit} of {found.length.toLocaleString('en')}
          </span>
          <QuietButton onClick={() => setLimit(limit + 2 * step)}>Show more</QuietButton>
        </p>
      )}
    </>
  );
}
