// Makes the installing user the first admin.
// Guarantees: changes no user that exists. Prints a link only to a terminal: tools that install machines keep the
// output.
import type { InstallHost } from '#install/context.ts';
import { insist, runAsAdmin } from '#install/machine/admin.ts';
import { commandLine } from '#model/core/advice.ts';
import type { Invitation, UserSummary } from '#ops/access/users.ts';

/**
 * Invites `name` as an admin if the cluster has no user. Returns how to log in: the invitation's link, the command that
 * prints one, or the dashboard's URL. Retries for three minutes.
 */
export function firstLogin(host: InstallHost, name: string): Promise<string> {
  return insist(host.signal, 'the first admin', async () => {
    const users = await runAsAdmin<UserSummary[]>(host, ['user', 'list']);
    const howToGetInvitation = (who: string): string =>
      `to get the invitation of the first admin, run sudo ${commandLine('inviteUser', { name: who, reset: true })}`;
    if (users.length === 0) {
      const { login_command: login, url } = await runAsAdmin<Invitation>(host, [
        'user',
        'invite',
        name,
        '--role',
        'admin',
      ]);
      if (!host.terminal.interactive) return howToGetInvitation(name);
      const byCli = login === undefined ? '' : `\nOr run this on your laptop, and enter the link:\n  ${login}`;
      return `${url}\nOpen this link within 7 days, to set the login of the admin ${name}.${byCli}`;
    }
    const [only] = users;
    if (users.length === 1 && only && only.state !== 'active') return howToGetInvitation(only.name);
    const [controller] = await runAsAdmin<{ api: string[] }[]>(host, ['get', 'controller']);
    return controller?.api[0];
  });
}
