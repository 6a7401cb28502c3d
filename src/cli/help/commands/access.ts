// Help of the commands for logins, users and the audit log.
import type { CommandTexts } from './text.ts';

const user = { name: 'name of the user' };

export const accessTexts: CommandTexts = {
  login: {
    summary: 'log in to a cluster from this machine',
    text: 'Log in to the API of a cluster, and use it for all later commands. Without --user, the command asks for a token, or uses single sign-on (SSO). --context gives the login a name.\nFor the first login on a laptop, install the same package there, and use your invitation link: the command then asks for a new password. In a terminal, `install` prints the link of the first admin, and `sudo photoncloud-ctl user invite` on the first machine prints another one. `user invite` and `user token create` also print the whole login command.\nA CI pipeline needs no login: see `explain connection`.',
    args: { url: 'address of a controller, or several with commas; or an invitation link' },
    examples: {
      'Accept an invitation: paste its link when asked': 'login https://10.0.0.1:8443',
      'Log in with a password': 'login https://10.0.0.1:8443 --user anna',
      'Log in to a second cluster with a token': 'login https://10.0.1.1:8443 --context staging --token-file token.txt',
    },
    guides: ['install-cli'],
  },
  'user logout': {
    summary: 'log out, and delete the credential from this machine',
    text: 'End the session of the current context, and delete its credential from this machine. An API token stays valid until it is revoked.',
    examples: { 'Log out': 'user logout' },
  },
  'user context': { summary: 'switch between the clusters that you have logged in to', guides: ['install-cli'] },
  'user context list': {
    summary: 'list the logins, and show the current one',
    examples: { 'See which cluster commands use': 'user context list' },
  },
  'user context use': {
    summary: 'use this login from now on',
    args: { context: 'name of the login, or `direct` for the store of the configuration file' },
    examples: { 'Switch to another cluster': 'user context use staging' },
  },
  'user context delete': {
    summary: 'delete a login with its credential',
    examples: { 'Forget a cluster': 'user context delete staging' },
  },
  'cluster dashboard': {
    summary: 'open the web dashboard',
    text: 'Print and open a link that logs a browser in to the dashboard once, with your roles.',
    examples: { 'Get a link': 'cluster dashboard' },
    guides: ['dashboard'],
  },
  user: {
    summary: 'manage users and tokens, read the audit log, log out',
    text: 'Manage the users of the dashboard, the CLI and the API. A viewer reads, a deployer also changes services, an operator also nodes and grants, and an admin also users. For single sign-on, see `explain sso`.',
    guides: ['users'],
  },
  'user invite': {
    summary: 'create a user, and print the invitation link',
    text: 'Create a user, and print the link with which the user sets a passkey or a password: in a browser, or with `login`.',
    args: user,
    examples: {
      'Add a user with read-only access': 'user invite anna --role viewer',
      'Add a user that may deploy one stack': 'user invite bob --role deployer:shop',
      'Reset a lost password': 'user invite anna --reset',
    },
  },
  'user list': { summary: 'list the users with their roles', examples: { 'List them': 'user list' } },
  'user set-roles': {
    summary: "replace a user's roles, even in open sessions",
    args: user,
    examples: { 'Let a user read everything, and deploy one stack': 'user set-roles anna viewer deployer:shop' },
  },
  'user disable': {
    summary: "revoke a user's access",
    text: "End a user's login, sessions and personal tokens, and offer to revoke the access that it has created.",
    args: user,
    examples: {
      'Lock out a user that has left': 'user disable anna',
      'Also revoke the tokens that it has created': 'user disable anna --revoke-created',
    },
  },
  'user delete': {
    summary: 'delete a disabled user',
    args: user,
    examples: { 'Free the name of a user': 'user delete anna' },
  },
  'user token': { summary: 'create API tokens for CI pipelines and scripts', guides: ['ci'] },
  'user token create': {
    summary: 'create an API token, and print it once',
    text: 'Create an API token, and print it once, with the command that logs another machine in. `explain connection` shows how a pipeline uses it.',
    examples: {
      'Let a CI pipeline deploy one stack': 'user token create --role deployer --stack shop --name ci',
      'Stay logged in for 30 days, after `login --user`': 'user token create --personal --ttl 30d',
    },
  },
  'user token list': {
    summary: 'list your tokens; for an operator, all',
    examples: { 'See when tokens expire': 'user token list' },
  },
  'user token revoke': {
    summary: 'revoke a token, and the logins that came from it',
    args: { id: 'id or name of the token, from `user token list`' },
    examples: {
      'Revoke a leaked token': 'user token revoke 3f9a1c0e5b7d2a64',
      'Revoke the token named ci': 'user token revoke ci',
    },
  },
  'user session': { summary: 'list and revoke the sessions of users', guides: ['users'] },
  'user session list': {
    summary: 'list your sessions; for an operator, all',
    examples: { 'See which users are logged in': 'user session list' },
  },
  'user session revoke': {
    summary: 'revoke a session, and the logins that came from it',
    args: { id: 'id of the session, from `user session list`' },
    examples: { 'Log out a lost laptop': 'user session revoke 3f9a1c0e5b7d2a64' },
  },
  'user passkey': {
    summary: 'list and delete passkeys',
    text: 'List and delete passkeys. Users add them in the dashboard.',
    guides: ['users'],
  },
  'user passkey list': {
    summary: 'list your passkeys; for an operator, all',
    examples: { 'List them': 'user passkey list' },
  },
  'user passkey delete': {
    summary: 'delete a passkey, and the logins that came from it',
    args: { id: 'id of the passkey, from `user passkey list`' },
    examples: { 'Delete a lost key': 'user passkey delete 3f9a1c0e5b7d2a64' },
  },
  'user whoami': {
    summary: 'show your name in the audit log, and your roles',
    examples: { 'Check your login': 'user whoami' },
  },
  'user can-i': {
    summary: 'check whether your roles allow an operation',
    text: 'Check whether your roles allow an operation of the API. The exit code is 1 if they do not.',
    args: { operation: 'name of the operation, such as deploy-stack' },
    examples: { 'Check that a token may deploy a stack': 'user can-i deploy-stack --stack shop' },
  },
  'user audit': { summary: 'read the audit log: which user changed what', guides: ['audit-log'] },
  'user audit list': {
    summary: 'list the audit log, oldest first',
    text: 'List changes, logins, shells, reads of secrets and refused requests, oldest first. Reading logs or records leaves no record.\nAfter `secret_read`, the actor may know the value. With `secret_used`, the cluster used a git token or deploy key for the actor, and did not show it.',
    examples: {
      'See which user changed a service': 'user audit list --subject service/shop-web',
      'See what a user did in the last day': 'user audit list --actor anna --since 24h',
      'See which secrets the token bob has read': 'user audit list --actor pipeline/bob --action secret_read',
    },
  },
  'user audit verify': {
    summary: 'check that the audit log was not tampered with',
    text: 'Check that no record of the audit log was removed, changed or reordered. The exit code is 1 if one was.',
    examples: { 'Verify the audit log': 'user audit verify' },
  },
};
