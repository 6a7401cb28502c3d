// The user who has logged in, and what their roles allow. The controller decides; the dashboard only asks.
import { useQuery } from '@tanstack/react-query';
import { type BrowserSession, type LoginMethods, loginPaths } from '#api/user-protocol.ts';
import { call, post, send, sessionKey, statusOf } from './client.ts';
import { queries } from './queries.ts';
import type { OperationName, ResultOf } from './types.ts';

export type Roles = ResultOf<'whoAmI'>['roles'];

/** Formats roles, such as `deployer of shop, viewer`. */
export function describeRoles(roles: Readonly<Roles>): string {
  return roles.map(({ role, stack }) => (stack ? `${role} of ${stack}` : role)).join(', ');
}

/** Returns the query for the user who is logged in. Fails with the status 401 without a session. */
export function useCurrentUser() {
  return useQuery({
    queryKey: ['whoAmI'],
    queryFn: () => call('whoAmI', {}),
    meta: { watch: [] },
    refetchInterval: false,
  });
}

export function useLoginMethods() {
  return useQuery({
    queryKey: ['login'],
    queryFn: async () => (await (await send(loginPaths.methods)).json()) as LoginMethods,
    meta: { watch: [] },
  });
}

/**
 * Returns whether the user may call an operation. False until the answer has arrived. Without `stack`: for the cluster,
 * or for any stack of the user.
 */
export function useMay(operation: OperationName, stack?: string): boolean {
  const input = { operation, ...(stack !== undefined && { stack }) };
  // The response changes only with the roles.
  const { data } = useQuery({
    queryKey: ['canI', input, queries.getQueryData(['whoAmI'])],
    queryFn: () => call('canI', input),
    staleTime: 'static',
    refetchInterval: false,
    retry: (_count, error) => statusOf(error) === 0,
  });
  return data?.allowed === true;
}

/** Returns the first stack that the user deploys; undefined if the user may deploy to the whole cluster, or nowhere. */
export function useOwnStack(): string | undefined {
  const roles = useCurrentUser().data?.roles.filter(({ role }) => role !== 'viewer') ?? [];
  return roles.some(({ stack }) => stack === undefined) ? undefined : roles[0]?.stack;
}

/** Starts a session at one of the paths that return one. */
export async function logIn(path: string, body: unknown): Promise<void> {
  sessionKey.save((await post<BrowserSession>(path, body)).key);
}

/** Loads the page again, so that nothing of the session stays in its memory. */
export async function logOut(): Promise<void> {
  await post(loginPaths.logout).catch((error: unknown) => {
    if (statusOf(error) !== 401) throw error;
  });
  sessionKey.remove();
  location.assign('/login');
}
