// Help of the commands for the cluster's own backup, its certificates and its store.
import type { CommandTexts } from './text.ts';

const holder = 'service/NAME or node/ID';

export const clusterTexts: CommandTexts = {
  cluster: {
    summary: "back up the cluster's configuration, or seal it",
    text: 'Back up or seal the cluster, and reconnect its nodes after a restore. To change its settings, use `edit cluster`; `explain cluster` lists them.',
    guides: ['cluster-backup'],
  },
  'cluster backup': {
    summary: 'write the configuration and keys to an encrypted file',
    text: 'Write the store, the CA and the master key to one encrypted file, for `install --restore`. It has no data of volumes: see `backup`.',
    examples: { 'Write a backup now': 'cluster backup prod.age' },
    guides: ['cluster-backup', 'disaster-recovery'],
  },
  'cluster recovery-key': {
    summary: 'replace the key that decrypts new backups',
    text: 'Replace the recovery key, and print it once. Earlier backups need the previous key.',
    examples: { 'Replace a lost key': 'cluster recovery-key' },
  },
  'cluster reconnect': {
    summary: 'point all nodes at the first machine again',
    text: 'Point all nodes at the first machine over SSH, after a restore or a change of its address. After a restore, it prints the remaining steps. If your SSH key is on your laptop, log in with `ssh -A`. For a node that SSH does not reach, it prints a command to run there.',
    examples: {
      'Continue after install --restore': 'cluster reconnect --ssh-user root',
      'Move the cluster to a new address': 'cluster reconnect --ip 10.0.0.8',
    },
  },
  'cluster confirm-restore': {
    summary: 'continue with the restored state',
    text: 'Continue with the restored state, and stop the instances that the backup does not know. All volumes stay. It prints the remaining steps.',
    examples: { 'Finish a restore': 'cluster confirm-restore' },
    guides: ['disaster-recovery'],
  },
  'cluster seal': {
    summary: 'keep the master key off all disks',
    text: 'Replace the master key by one that is on no disk, and print its shares. After a restart of the controllers, secrets then need `cluster unseal`.',
    examples: { 'Seal the cluster': 'cluster seal' },
    guides: ['master-key'],
  },
  'cluster unseal': {
    summary: 'give shares of the master key to the controllers',
    text: 'Give shares of the master key to the controllers, at a prompt or on stdin.',
    examples: { 'Type your share': 'cluster unseal' },
    guides: ['master-key'],
  },
  cert: {
    summary: 'manage the internal certificates and the CA',
    text: 'Manage the certificates with which nodes and services know each other. For the certificates of domains, see `tls`.',
    guides: ['certificates', 'external-ca'],
  },
  'cert list': {
    summary: 'list certificates and CAs, with holder and expiry',
    args: { holder: `only those of ${holder}` },
    examples: { 'List those that expire within a month': 'cert list --expiring 30d' },
  },
  'cert show': {
    summary: 'show all details of certificates, previous ones included',
    args: { certificate: 'service/NAME, node/ID or a fingerprint' },
    examples: { 'Show those of a node': 'cert show node/node-2' },
  },
  'cert root': {
    summary: 'print the root certificate of the API and the dashboard',
    examples: { 'Save it for a browser or a CI pipeline': 'cert root > ca.pem' },
  },
  'cert renew': {
    summary: 'replace certificates now',
    text: 'Replace certificates, and revoke the old ones ten minutes later. For services, this undoes `cert revoke --no-reissue`.',
    args: { holder },
    examples: { 'Renew those of a service': 'cert renew service/shop-web' },
  },
  'cert revoke': {
    summary: 'revoke certificates; their owners get new ones',
    args: { holder },
    examples: { 'Revoke a leaked key': "cert revoke service/shop-web --node node-2 --reason 'key in a backup'" },
  },
  'cert verify': {
    summary: 'check a certificate as a peer would',
    text: 'Check a certificate with its chain as a peer would. The exit code is 1 if it is refused.',
    args: { file: 'PEM file with the certificate and its chain' },
    examples: { 'Check a file': 'cert verify web.pem' },
  },
  'cert rotate-ca': {
    summary: 'replace the CA without interrupting calls',
    examples: {
      'Start a rotation': 'cert rotate-ca',
      'Show its progress': 'cert rotate-ca --status',
      'Write a request for your own PKI': 'cert rotate-ca --ca-csr ca.csr',
      'Start a rotation with its answer': 'cert rotate-ca --signed-ca cluster-ca.crt company-root.crt',
      'Leave that PKI': 'cert rotate-ca --self-signed',
    },
    guides: ['certificates', 'external-ca'],
  },
  'cert init': {
    summary: 'create the CA of a cluster that has none',
    examples: { 'Create it in the default directory': 'cert init' },
  },
  store: {
    summary: 'secure, export and maintain the store',
    text: 'The store is the database with the configuration and the state of the cluster: the embedded one, or etcd. These commands connect to it directly, so run them on a node.',
    guides: ['store', 'embedded-store'],
  },
  'store status': {
    summary: 'show version, size and state of each endpoint',
    examples: { 'See how full the store is': 'store status' },
  },
  'store compact': {
    summary: 'delete the history of the store',
    text: 'Delete the history before a revision, by default all of it. The current records stay. It needs the role admin, or the CA directory.',
    examples: { 'Make room in a full store': 'store compact' },
  },
  'store defrag': {
    summary: 'return free space to the disk, one endpoint after another',
    text: 'Return free space to the disk, one endpoint after another. It needs the role admin, or the CA directory.',
    examples: { 'Shrink the file after `store compact`': 'store defrag' },
  },
  'store export': {
    summary: 'write all keys to a file or a directory',
    args: { path: 'a file, or a directory in which each record becomes a file' },
    examples: { 'Export the store': 'store export backup.jsonl' },
  },
  'store import': {
    summary: 'restore an export into an empty store',
    args: { path: 'the file or directory of `store export`' },
    examples: { 'Import an export': 'store import backup.jsonl' },
  },
  'store copy': {
    summary: 'copy all keys of a store into an empty one',
    examples: { 'Move to etcd': 'store copy --to https://10.0.0.5:2379' },
  },
  'store secure': {
    summary: 'require client certificates for the store',
    text: 'Require client certificates, and give each client only the rights that it needs. Run it again to repair them.',
    examples: { 'Show what would change': 'store secure --dry-run' },
  },
  'store credentials': {
    summary: 'give an operator direct access to the store',
    text: "Create or renew an operator's certificate for the store, and the configuration file that names it. Most users need `user invite` instead.",
    examples: { 'Write the files for an operator': 'store credentials --name anna --out anna' },
  },
};
