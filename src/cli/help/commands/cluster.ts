// Help of the commands for the cluster's own backup, its certificates and its store.
import type { CommandTexts } from './text.ts';

const holder = 'service/NAME or node/ID';

export const clusterTexts: CommandTexts = {
  cluster: {
    summary: 'open the dashboard; manage upgrades, registries, alerts',
    text: 'Manage what all apps of the cluster share. To change its settings, use `edit cluster`; `explain cluster` lists them.',
  },
  'cluster backup': {
    summary: 'write the configuration and keys to an encrypted file',
    text: 'Write the store, the CA and the master key to one encrypted file, for `install --restore`. It has no data of volumes: see `backup`.',
    examples: { 'Write a backup now': 'cluster backup prod.age' },
    guides: ['cluster-backup', 'disaster-recovery'],
  },
  'cluster check-recovery-key': {
    summary: 'check that your recovery key is the current one',
    text: 'Ask for the recovery key, or read it from stdin, and compare its public half with the one for which the controllers encrypt their backups. The key stays on your computer. The dashboard then shows this step as done.',
    examples: { 'Check the copy in your password manager': 'cluster check-recovery-key' },
    guides: ['cluster-backup'],
  },
  'cluster recovery-key': {
    summary: 'replace the key that decrypts new backups',
    text: 'Replace the recovery key, and print it once. Earlier backups need the previous key.',
    examples: { 'Replace a lost key': 'cluster recovery-key' },
    guides: ['cluster-backup'],
  },
  'cluster reconnect': {
    summary: 'point all nodes at the first machine again',
    text: 'Point all nodes at the first machine over SSH, after a restore or a change of its address. After a restore, it prints the remaining steps. If your SSH key is on your laptop, log in with `ssh -A`. For a node that SSH does not reach, it prints a command to run there.',
    examples: {
      'Continue after install --restore': 'cluster reconnect --ssh-user root',
      'Move the cluster to a new address': 'cluster reconnect --ip 10.0.0.8',
    },
    guides: ['cluster-backup'],
  },
  'cluster confirm-restore': {
    summary: 'continue with the restored state',
    text: 'Continue with the restored state, and stop the instances that the backup does not know. All volumes stay. It prints the remaining steps.',
    examples: { 'Finish a restore': 'cluster confirm-restore' },
    guides: ['disaster-recovery'],
  },
  'cluster seal': {
    summary: 'keep the master key off all disks',
    text: 'Replace the master key by one that is on no disk, and print its shares. After a restart of the controllers, secrets then need `cluster unseal`, or the login of an admin if the OIDC settings have `unseal`.',
    examples: { 'Seal the cluster': 'cluster seal' },
    guides: ['master-key'],
  },
  'cluster unseal': {
    summary: 'give shares of the master key to the controllers',
    text: 'Give shares of the master key to the controllers, at a prompt or on stdin. If you have set up unsealing with single sign-on, an admin can log in instead.',
    examples: { 'Type your share': 'cluster unseal' },
    guides: ['master-key'],
  },
  'cluster cert': {
    summary: 'manage the internal certificates and the CA',
    text: 'Manage the certificates with which nodes and services know each other. For the certificates of domains, see `domain list`.',
    guides: ['certificates'],
  },
  'cluster cert list': {
    summary: 'list certificates and CAs, with holder and expiry',
    args: { holder: `only those of ${holder}` },
    examples: { 'List those that expire within a month': 'cluster cert list --expiring 30d' },
  },
  'cluster cert show': {
    summary: 'show all details of certificates, previous ones included',
    args: { certificate: 'service/NAME, node/ID or a fingerprint' },
    examples: { 'Show those of a node': 'cluster cert show node/node-2' },
  },
  'cluster cert root': {
    summary: 'print the root certificate of the API and the dashboard',
    examples: { 'Save it for a browser or a CI pipeline': 'cluster cert root > ca.pem' },
  },
  'cluster cert renew': {
    summary: 'replace certificates now',
    text: 'Replace certificates, and revoke the old ones ten minutes later. For services, this undoes `cluster cert revoke --no-reissue`.',
    args: { holder },
    examples: { 'Renew those of a service': 'cluster cert renew service/shop-web' },
  },
  'cluster cert revoke': {
    summary: 'revoke certificates; their owners get new ones',
    args: { holder },
    examples: {
      'Revoke a leaked key': "cluster cert revoke service/shop-web --node node-2 --reason 'key in a backup'",
    },
  },
  'cluster cert verify': {
    summary: 'check a certificate as a peer would',
    text: 'Check a certificate with its chain as a peer would. The exit code is 1 if it is refused.',
    args: { file: 'PEM file with the certificate and its chain' },
    examples: { 'Check a file': 'cluster cert verify web.pem' },
  },
  'cluster cert rotate-ca': {
    summary: 'replace the CA without interrupting calls',
    examples: {
      'Start a rotation': 'cluster cert rotate-ca',
      'Show its progress': 'cluster cert rotate-ca --status',
      'Write a request for your own PKI': 'cluster cert rotate-ca --ca-csr ca.csr',
      'Start a rotation with its answer': 'cluster cert rotate-ca --signed-ca cluster-ca.crt company-root.crt',
      'Leave that PKI': 'cluster cert rotate-ca --self-signed',
    },
    guides: ['certificates'],
  },
  'cluster cert init': {
    summary: 'create the CA of a cluster that has none',
    examples: { 'Create it in the default directory': 'cluster cert init' },
  },
  'cluster store': {
    summary: 'secure, export and maintain the store',
    text: 'The store is the database with the configuration and the state of the cluster: the embedded one, or etcd. These commands connect to it directly, so run them on a node.',
    guides: ['store', 'embedded-store'],
  },
  'cluster store status': {
    summary: 'show version, size and state of each endpoint',
    examples: { 'See how full the store is': 'cluster store status' },
  },
  'cluster store compact': {
    summary: 'delete the history of the store',
    text: 'Delete the history before a revision, by default all of it. The current records stay. It needs the role admin, or the CA directory.',
    examples: { 'Make room in a full store': 'cluster store compact' },
  },
  'cluster store defrag': {
    summary: 'return free space to the disk, one endpoint after another',
    text: 'Return free space to the disk, one endpoint after another. It needs the role admin, or the CA directory.',
    examples: { 'Shrink the file after `cluster store compact`': 'cluster store defrag' },
  },
  'cluster store export': {
    summary: 'write all keys to a file or a directory',
    args: { path: 'a file, or a directory in which each record becomes a file' },
    examples: { 'Export the store': 'cluster store export backup.jsonl' },
  },
  'cluster store import': {
    summary: 'restore an export into an empty store',
    args: { path: 'the file or directory of `cluster store export`' },
    examples: { 'Import an export': 'cluster store import backup.jsonl' },
  },
  'cluster store copy': {
    summary: 'copy all keys of a store into an empty one',
    examples: { 'Move to etcd': 'cluster store copy --to https://10.0.0.5:2379' },
  },
  'cluster store secure': {
    summary: 'require client certificates for the store',
    text: 'Require client certificates, and give each client only the rights that it needs. Run it again to repair them.',
    examples: { 'Show what would change': 'cluster store secure --dry-run' },
  },
  'cluster store credentials': {
    summary: 'give an operator direct access to the store',
    text: "Create or renew an operator's certificate for the store, and the configuration file that names it. Most users need `user invite` instead.",
    examples: { 'Write the files for an operator': 'cluster store credentials --name anna --out anna' },
  },
};
