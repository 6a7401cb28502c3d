// The frame around every page: the login, the navigation, and the state of the connection.
import { useMutation } from '@tanstack/react-query';
import { Component, lazy, type ReactNode, Suspense, useEffect, useRef } from 'react';
import { Link, Route, Switch, useLocation } from 'wouter';
import { statusOf } from './api/client.ts';
import { noteChanges, useLiveUpdates } from './api/live.ts';
import { useHasFailed } from './api/queries.ts';
import { describeRoles, logOut, useMay, useCurrentUser } from './api/current-user.ts';
import { Login } from './pages/login.tsx';
import { type PageRoute, routes } from './routes.ts';
import { Empty, Failure, Loading, Notice, Page } from './ui/layout.tsx';
import { Logo } from './ui/logo.tsx';
import { Revocations } from './ui/revocations.tsx';
import { QuietButton, Status, wordsOf } from './ui/text.tsx';

const Invitation = lazy(async () => ({ default: (await import('./pages/users/invitation.tsx')).Invitation }));

export function App() {
  const { data: principal, error } = useCurrentUser();
  const [location] = useLocation();
  if (location === '/invitation')
    return (
      <Suspense>
        <Invitation />
      </Suspense>
    );
  if (location === '/login' || statusOf(error) === 401) return <Login />;
  // With other roles, each page asks again what it may offer.
  if (principal)
    return <Frame key={describeRoles(principal.roles)} name={principal.name} roles={describeRoles(principal.roles)} />;
  return <main className="alone">{error ? <Failure error={error} /> : <Loading />}</main>;
}

/** Renders the navigation and the current page for a user who is logged in. */
function Frame({ name, roles }: { name: string; roles: string }) {
  const connection = useLiveUpdates();
  const [location] = useLocation();
  const logout = useMutation({ mutationFn: logOut });
  const main = useRef<HTMLElement>(null);
  // The path without a tab, such as `/services/web`.
  const subject = location.split('/').slice(0, 3).join('/');
  const shown = useRef(subject);
  // As after loading a page: the keyboard and a screen reader continue at its start.
  useEffect(() => {
    if (shown.current === subject) return;
    shown.current = subject;
    main.current?.focus({ preventScroll: true });
    scrollTo(0, 0);
  }, [subject]);
  return (
    <div className="frame">
      <a className="skip" href="#content">
        Skip to the content
      </a>
      <header className="side">
        <Link href="/">
          <Logo />
        </Link>
        <nav aria-label="Pages">{routes.map((route) => route.label && <PageLink key={route.path} {...route} />)}</nav>
        <div className="connection" role="status">
          <Status tone={({ connecting: 'idle', live: 'good', disconnected: 'warn' } as const)[connection]}>
            {wordsOf(connection)}
          </Status>
        </div>
        <div className="user">
          <div className="grow">
            <strong>{name}</strong>
            <small className="muted">{roles}</small>
          </div>
          <QuietButton onClick={() => logout.mutate()}>Log out</QuietButton>
        </div>
      </header>
      <main id="content" ref={main} tabIndex={-1}>
        {connection === 'disconnected' && (
          <div className="banner">
            <Notice tone="warn" title="No connection to the controller">
              <p>This page may be outdated. It reconnects by itself.</p>
            </Notice>
          </div>
        )}
        {connection === 'live' && <Incomplete />}
        <Revocations />
        {logout.error && <Notice tone="bad" title={`Could not log out: ${logout.error.message}`} />}
        <Guard key={subject}>
          <Suspense fallback={<Loading />}>
            <Switch>
              {routes.map(({ page: Content, path }) => (
                <Route key={path} path={path}>
                  <Content />
                </Route>
              ))}
              <Page title="Not found">
                <Empty title="There is no page at this address">
                  <Link href="/">Go to the overview</Link>
                </Empty>
              </Page>
            </Switch>
          </Suspense>
        </Guard>
      </main>
    </div>
  );
}

/** Shows a warning if a query of the page has failed: some parts have no place for an error, and would look empty. */
function Incomplete() {
  return (
    useHasFailed() && (
      <div className="banner">
        <Notice tone="warn" title="A part of this page could not be loaded">
          <p>
            What you see may be incomplete or outdated.{' '}
            <QuietButton onClick={() => noteChanges()}>Try again</QuietButton>
          </p>
        </Notice>
      </div>
    )
  );
}

/** Shows a link of the navigation, unless the user may not call the operation that its page `needs`. */
function PageLink({ label, needs = 'whoAmI', path }: PageRoute) {
  const [location] = useLocation();
  const href = path.replace(/\/:.*/, '');
  const isCurrent =
    href === '/'
      ? /^\/($|stacks\/|services\/|checks|events$|advice$)/.test(location)
      : `${location}/`.startsWith(`${href}/`);
  return (
    useMay(needs) && (
      <Link href={href} aria-current={isCurrent ? 'page' : undefined}>
        {label}
      </Link>
    )
  );
}

/** A page can fail to load after an upgrade of the controller, whose files have other names. */
class Guard extends Component<{ children: ReactNode }, { error?: Error }> {
  override state: { error?: Error } = {};

  static getDerivedStateFromError(error: Error) {
    return { error };
  }

  override render() {
    if (!this.state.error) return this.props.children;
    return (
      <Notice tone="bad" title={`Could not show this page: ${this.state.error.message}`}>
        <a href={location.href.replace(/#.*/, '')}>Load it again</a>
      </Notice>
    );
  }
}
